import { backupTarget } from '../../../shared/backups/backup-target.ts';
import { backupsOf, parseBackupName, volumeStem } from '../../../shared/backups/names.ts';
import { precondition } from '../../model/errors.ts';
import type { ReadView } from '../../store/types.ts';
import type { OpenBackupStore } from './backup-store.ts';
import { checkIdentity } from './identity.ts';

/** This many names fit into one message. */
const MAX_LISTED = 10_000;

/** Returns the names of the cluster's newest backups in the schedule's target, or only those of one volume. */
export async function listBackups(
  { store, openStore }: Readonly<{ store: ReadView; openStore: OpenBackupStore }>,
  volume: string,
  signal: AbortSignal,
): Promise<string[]> {
  const { id = '', spec, backupStatus } = store.cluster() ?? {};
  const schedule = spec?.backupSchedule;
  if (!schedule?.target) throw precondition('no backups are scheduled');
  const files = openStore(backupTarget(schedule), schedule);
  const ofState = volume === '' ? await files.list(backupsOf(id), signal) : [];
  // The empty mount point of a share must not pass for a target without backups.
  if (volume === '')
    checkIdentity({ id, files: ofState }, schedule, backupStatus, 'they cannot be listed');
  const stored = [...ofState, ...(await files.list(`shoal-${volumeStem(id, volume)}`, signal))];
  return stored
    .flatMap(({ name }) => parseBackupName(name) ?? [])
    .filter((one) => volume === '' || one.volume === volume)
    .sort((a, b) => b.atMs - a.atMs)
    .slice(0, MAX_LISTED)
    .map(({ name }) => name);
}
