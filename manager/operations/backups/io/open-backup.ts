import { backupTarget } from '../../../../shared/backups/backup-target.ts';
import { openStoredVolume } from '../../../../shared/backups/io/volume-backup.ts';
import { parseBackupName } from '../../../../shared/backups/names.ts';
import { messageOf } from '../../../../shared/errors.ts';
import { invalid, precondition } from '../../../model/errors.ts';
import type { ReadView } from '../../../store/types.ts';
import type { OpenBackupStore } from '../backup-store.ts';
import { passphraseOf } from '../loop.ts';

type Deps = Readonly<{ store: ReadView; openStore: OpenBackupStore }>;

/** Opens the backup of a volume in the schedule's target. The file stays open until `signal` aborts. */
export async function openBackup({ store, openStore }: Deps, name: string, signal: AbortSignal) {
  const schedule = store.cluster()?.spec?.backupSchedule;
  if (!schedule?.target) throw new Error('no backups are scheduled');
  const files = openStore(backupTarget(schedule), schedule);
  if (!(await files.list(name, signal)).some((file) => file.name === name))
    throw new Error(`${schedule.target} does not have it: see "shoal backup ls"`);
  const chunks = (await files.read(name, signal))[Symbol.asyncIterator]();
  signal.addEventListener('abort', () => void Promise.allSettled([chunks.return?.()]));
  return openStoredVolume(chunks, {
    volume: parseBackupName(name)?.volume ?? '',
    passphrase: passphraseOf({ store }, schedule.passphraseSecret),
    holdsTar: files.encodeVolume !== undefined,
  });
}

/** Returns the time at which a backup has copied its volume. The backup's name only has the start of the run. */
export async function copyTimeOf(deps: Deps, name: string, signal: AbortSignal): Promise<number> {
  if (name.includes('/') || !parseBackupName(name)?.volume)
    throw invalid(`${JSON.stringify(name)} is not the name of a volume's backup`);
  const done = new AbortController();
  try {
    const { header } = await openBackup(deps, name, AbortSignal.any([signal, done.signal]));
    return Date.parse(header.createdAt);
  } catch (error) {
    signal.throwIfAborted();
    throw precondition(`cannot read ${name}: ${messageOf(error)}`);
  } finally {
    done.abort();
  }
}
