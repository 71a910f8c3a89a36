import type { Clock } from '../../../shared/clock.ts';
import { Access, accessDeps } from '../../outbound/io/dialer.ts';
import type { ReadView } from '../../store/types.ts';
import type { OpenBackupStore } from '../backup-store.ts';
import { FolderStore } from './folder-store.ts';
import { S3Store } from './s3-store.ts';

/** Returns a factory for backup stores. Addresses and secrets are resolved as for the autoscaler's external metrics. */
export function backupStoreOpener(
  store: Pick<ReadView, 'get' | 'all' | 'byName'>,
  clock: Clock,
  partial: string,
): OpenBackupStore {
  const reach = accessDeps(store, clock);
  const access = new Access(reach, '');
  return (target, secrets) =>
    target.kind === 'folder'
      ? new FolderStore(target.path)
      : new S3Store(target, secrets, { access, secret: reach.secret, clock, partial });
}
