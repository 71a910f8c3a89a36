import type { BackupTarget } from '../model/backup-target.ts';

/** Where backup files lie. */
export interface BackupStore {
  /** Replaces a file of the same name, once all of it is there. Resolves with its length. */
  put(name: string, parts: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<number>;
  /** Names that begin with `start`. */
  list(start: string, signal: AbortSignal): Promise<string[]>;
  /** Resolves with `locked` if a retention lock of the store still protects the file. */
  remove(name: string, signal: AbortSignal): Promise<'removed' | 'locked'>;
}

/** Names of the cluster's secrets, which are looked up at each use. */
export type StoreSecrets = Readonly<{
  credentialsSecret: string;
  credentialsProfile?: string;
  caSecret: string;
}>;

export type OpenBackupStore = (target: BackupTarget, secrets: StoreSecrets) => BackupStore;
