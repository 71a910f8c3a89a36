import { backupTarget } from '../../../shared/backups/backup-target.ts';
import { backupsOf, parseBackupName, volumeStem } from '../../../shared/backups/names.ts';
import { precondition } from '../../model/errors.ts';
import type { ReadView } from '../../store/types.ts';
import type { OpenBackupStore } from './backup-store.ts';

/** This many names fit into one message. */
const MAX_LISTED = 10_000;

/** Returns the names of the cluster's newest backups in the schedule's target, or only those of one volume. */
export async function listBackups(
  { store, openStore }: Readonly<{ store: ReadView; openStore: OpenBackupStore }>,
  volume: string,
  signal: AbortSignal,
): Promise<string[]> {
  const { id = '', spec } = store.cluster() ?? {};
  const schedule = spec?.backupSchedule;
  if (!schedule?.target) throw precondition('no backups are scheduled');
  const files = openStore(backupTarget(schedule), schedule);
  const stored = [
    ...(volume === '' ? await files.list(backupsOf(id), signal) : []),
    ...(await files.list(`shoal-${volumeStem(id, volume)}`, signal)),
  ];
  return stored
    .flatMap(({ name }) => parseBackupName(name) ?? [])
    .filter((one) => volume === '' || one.volume === volume)
    .sort((a, b) => b.atMs - a.atMs)
    .slice(0, MAX_LISTED)
    .map(({ name }) => name);
}
