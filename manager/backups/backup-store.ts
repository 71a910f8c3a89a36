import type { BackupTarget } from '../../shared/backups/backup-target.ts';

/** A storage location for backup files. */
export interface BackupStore {
  /** Writes a file, atomically replacing any file with the same name. Resolves with its size. */
  put(name: string, parts: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<number>;
  /** Like `put`, for a file of any size. It is never held whole in memory or in a temporary copy. */
  putStream(name: string, parts: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<number>;
  /** Returns the file names that have the prefix `start`. */
  list(start: string, signal: AbortSignal): Promise<string[]>;
  /** Deletes a file. Resolves with `locked` if the store's retention lock still protects it. */
  remove(name: string, signal: AbortSignal): Promise<'removed' | 'locked'>;
}

/** Names of cluster secrets, which are looked up on each use. */
export type StoreSecrets = Readonly<{
  credentialsSecret: string;
  credentialsProfile?: string;
  caSecret: string;
}>;

export type OpenBackupStore = (target: BackupTarget, secrets: StoreSecrets) => BackupStore;
