import { join } from 'node:path';
import { ResticRepository } from '../../../../shared/backups/io/restic-repository.ts';
import { resticAccess, resticSecrets } from '../../../../shared/backups/restic-access.ts';
import type { Clock } from '../../../../shared/clock.ts';
import type { PressureSettings } from '../../../../shared/disk/pressure.ts';
import { Dialer, dialerDeps } from '../../../integrations/outbound/io/dialer.ts';
import type { ReadView } from '../../../store/types.ts';
import type { OpenBackupStore } from '../backup-store.ts';
import { DirectoryStore } from './directory-store.ts';
import { withHostThresholds } from './measure-disk.ts';
import { ResticStore } from './restic-store.ts';
import { S3Store } from './s3-store.ts';

/** Returns a factory for backup stores. They keep their temporary files and caches in `stateDir`. */
export function backupStoreOpener(
  store: Pick<ReadView, 'get' | 'all' | 'byName' | 'cluster'>,
  clock: Clock,
  stateDir: string,
  pressure?: PressureSettings,
): OpenBackupStore {
  const deps = dialerDeps(store, clock);
  const dialer = new Dialer(deps);
  const partial = join(stateDir, 'backup.partial');
  const measure = withHostThresholds(stateDir, pressure);
  return (target, secrets) => {
    if (target.kind === 'directory') return new DirectoryStore(target.path, measure);
    if (target.kind === 's3')
      return new S3Store(target, secrets, { dialer, secret: deps.secret, clock, partial, measure });
    const env = {
      PATH: process.env.PATH,
      // The cache holds only files of the repository, which are encrypted.
      RESTIC_CACHE_DIR: join(stateDir, 'restic-cache'),
      // restic would otherwise use all cores of the leader, and memory for each.
      GOMAXPROCS: '2',
    };
    const access = resticAccess(target, resticSecrets(secrets, deps.secret));
    return new ResticStore(new ResticRepository(access, env), target.location, measure);
  };
}
