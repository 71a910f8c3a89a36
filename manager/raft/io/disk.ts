/**
 * A flat directory that stores the log and snapshots. Methods throw system errors (`code` ENOSPC, EIO and so on) and
 * block unless their name ends in `Soon`. `directory-disk.ts` has the real implementation.
 */
export interface Disk {
  /** The directory's path, for error messages. */
  readonly path: string;
  /** Returns the file names in no particular order. */
  list(): string[];
  /** Creates a file that only its owner can read. Fails if the file exists. */
  create(name: string): DiskFile;
  /** Opens a file for reading and writing, or returns undefined if it does not exist. */
  open(name: string): DiskFile | undefined;
  rename(from: string, to: string): void;
  /** Removes a file if it exists. */
  remove(name: string): void;
  /** Syncs the directory, so that file creations and removals survive a crash. */
  syncDirectory(): void;
}

export interface DiskFile {
  size(): number;
  /** Reads into `into` from offset `at` and returns the number of bytes read. */
  read(into: Uint8Array, at: number): number;
  /** Writes all of `bytes` at offset `at`. */
  write(bytes: Uint8Array, at: number): void;
  /** Makes earlier writes durable. After a failure, the content on disk is unknown. */
  sync(): void;
  /** Asynchronous versions of `write` and `sync`. */
  writeSoon(bytes: Uint8Array, at: number): Promise<void>;
  syncSoon(): Promise<void>;
  truncate(size: number): void;
  close(): void;
}

/** Reports whether the error means that space or quota ran out, which is the only recoverable disk error. */
export function isDiskFull(error: unknown): boolean {
  const { code } = (error ?? {}) as { code?: unknown };
  return code === 'ENOSPC' || code === 'EDQUOT';
}

/** Reads a whole small file, or returns undefined if it does not exist. */
export function readWhole(disk: Disk, name: string): Uint8Array | undefined {
  const file = disk.open(name);
  if (file === undefined) return undefined;
  try {
    const bytes = new Uint8Array(file.size());
    return bytes.subarray(0, file.read(bytes, 0));
  } finally {
    file.close();
  }
}

/** Atomically and durably replaces a small file. */
export function replaceWhole(disk: Disk, name: string, bytes: Uint8Array): void {
  const temporary = `${name}.tmp`;
  disk.remove(temporary);
  const file = disk.create(temporary);
  try {
    file.write(bytes, 0);
    file.sync();
  } catch (error) {
    disk.remove(temporary);
    throw error;
  } finally {
    file.close();
  }
  disk.rename(temporary, name);
  disk.syncDirectory();
}
