import type { BackupTarget } from '../../../shared/backups/backup-target.ts';
import type { FileHeader } from '../../../shared/backups/format.ts';
import type { StoredFile } from '../../../shared/backups/names.ts';
import { ShoalError } from '../../../shared/errors.ts';

/** A storage location for backup files. */
export interface BackupStore {
  /** Set if the store is only a place for files, so that a marker file has to identify it. */
  readonly needsMarker?: true;
  /**
   * Creates a file atomically, and resolves with its size. Throws `alreadyStored()` instead of replacing a file, and a
   * TargetFullError if there is no space.
   */
  put(name: string, parts: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<number>;
  /** Like `put`, for a file of any size. It is never held whole in memory or in a temporary copy. */
  putStream(name: string, parts: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<number>;
  /** Returns the files whose names have the prefix `start`. */
  list(start: string, signal: AbortSignal): Promise<StoredFile[]>;
  /** Streams a file. Ending the iteration early closes it. */
  read(name: string, signal: AbortSignal): Promise<AsyncIterable<Uint8Array>>;
  /** Deletes a file. Resolves with `locked` if the store refuses that, as under a retention lock. */
  remove(name: string, signal: AbortSignal): Promise<'removed' | 'locked'>;
  /** Set if the store defers removals to the end of a run. Resolves with `locked` if a later run has to repeat them. */
  finish?(signal: AbortSignal): Promise<'removed' | 'locked'>;
  /**
   * Set if the store encrypts and deduplicates files itself. It then holds a volume as a plain tar archive (see
   * `shared/backups/io/volume-tar.ts`), into which this function converts the messages of the backup.
   */
  encodeVolume?(
    header: Omit<FileHeader, 'kdf'>,
    messages: AsyncGenerator<Uint8Array>,
  ): AsyncIterable<Uint8Array>;
}

/** Names of cluster secrets, which are looked up on each use. */
export type StoreSecrets = Readonly<{
  passphraseSecret: string;
  credentialsSecret: string;
  credentialsProfile: string;
  caSecret: string;
}>;

export type OpenBackupStore = (target: BackupTarget, secrets: StoreSecrets) => BackupStore;

export class TargetFullError extends ShoalError {
  constructor(message: string, options?: ErrorOptions) {
    super('resource-exhausted', message, options);
  }
}

export function alreadyStored(name: string): ShoalError {
  return new ShoalError(
    'already-exists',
    `backup ${name} already exists and was kept: check whether another cluster writes to the same target`,
  );
}
