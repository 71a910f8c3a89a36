import type { Clock } from '../../../../shared/clock.ts';
import { Dialer, dialerDeps } from '../../../integrations/outbound/io/dialer.ts';
import type { ReadView } from '../../../store/types.ts';
import type { OpenBackupStore } from '../backup-store.ts';
import { DirectoryStore } from './directory-store.ts';
import { S3Store } from './s3-store.ts';

/** Returns a factory for backup stores. */
export function backupStoreOpener(
  store: Pick<ReadView, 'get' | 'all' | 'byName' | 'cluster'>,
  clock: Clock,
  partial: string,
): OpenBackupStore {
  const deps = dialerDeps(store, clock);
  const dialer = new Dialer(deps);
  return (target, secrets) =>
    target.kind === 'directory'
      ? new DirectoryStore(target.path)
      : new S3Store(target, secrets, { dialer, secret: deps.secret, clock, partial });
}
