import { DirectoryDisk } from './directory-disk.ts';
import { LogKeys } from './log-keys.ts';
import { WalLog } from './wal-log.ts';

/**
 * Opens or creates the log in `directory`. `kek` is the key encryption key, which is needed only with autolock. Throws
 * `failed-precondition` if the log is in use or `kek` does not unlock it.
 */
export function openLog(directory: string, kek?: Uint8Array): WalLog {
  const disk = new DirectoryDisk(directory);
  const unlock = disk.lock();
  try {
    return new OwnedLog(disk, new LogKeys(disk, kek), unlock);
  } catch (error) {
    unlock();
    throw error;
  }
}

class OwnedLog extends WalLog {
  readonly #unlock: () => void;
  constructor(disk: DirectoryDisk, keys: LogKeys, unlock: () => void) {
    super(disk, keys);
    this.#unlock = unlock;
  }
  override close(): void {
    super.close();
    this.#unlock();
  }
}
