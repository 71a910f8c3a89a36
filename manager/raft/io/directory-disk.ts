import {
  closeSync,
  fdatasync,
  fdatasyncSync,
  fstatSync,
  fsyncSync,
  ftruncateSync,
  mkdirSync,
  openSync,
  readdirSync,
  readSync,
  renameSync,
  rmSync,
  write,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { DIRECTORY_LOCK, lockDirectory } from '../../../shared/io/directory-lock.ts';
import type { Disk, DiskFile } from './disk.ts';

const fdatasyncAsync = promisify(fdatasync);
const writeAsync = promisify(write);

/** A `Disk` backed by a real directory, which is created if necessary. Only one process may use it at a time. */
export class DirectoryDisk implements Disk {
  readonly path: string;
  constructor(path: string) {
    this.path = path;
    mkdirSync(path, { recursive: true, mode: 0o700 });
  }

  /** Locks the directory and returns the unlock function. Throws `failed-precondition` if another process holds it. */
  lock(): () => void {
    const inUse = `the Raft log in ${this.path} is in use: is another manager running on it?`;
    return lockDirectory(this.path, inUse);
  }

  list(): string[] {
    return readdirSync(this.path).filter((name) => name !== DIRECTORY_LOCK);
  }
  create(name: string): DiskFile {
    return new DirectoryFile(openSync(join(this.path, name), 'wx+', 0o600));
  }
  open(name: string): DiskFile | undefined {
    try {
      return new DirectoryFile(openSync(join(this.path, name), 'r+'));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
      throw error;
    }
  }
  rename(from: string, to: string): void {
    renameSync(join(this.path, from), join(this.path, to));
  }
  remove(name: string): void {
    rmSync(join(this.path, name), { force: true });
  }
  syncDirectory(): void {
    const fd = openSync(this.path, 'r');
    try {
      fsyncSync(fd);
    } finally {
      closeSync(fd);
    }
  }
}

class DirectoryFile implements DiskFile {
  readonly #fd: number;
  constructor(fd: number) {
    this.#fd = fd;
  }
  size(): number {
    return fstatSync(this.#fd).size;
  }
  read(into: Uint8Array, at: number): number {
    let done = 0;
    while (done < into.length) {
      const bytesRead = readSync(this.#fd, into, done, into.length - done, at + done);
      if (bytesRead === 0) break;
      done += bytesRead;
    }
    return done;
  }
  write(bytes: Uint8Array, at: number): void {
    for (let done = 0; done < bytes.length; ) {
      done += writeSync(this.#fd, bytes, done, bytes.length - done, at + done);
    }
  }
  sync(): void {
    fdatasyncSync(this.#fd);
  }
  async writeSoon(bytes: Uint8Array, at: number): Promise<void> {
    for (let done = 0; done < bytes.length; ) {
      const rest = bytes.length - done;
      done += (await writeAsync(this.#fd, bytes, done, rest, at + done)).bytesWritten;
    }
  }
  syncSoon(): Promise<void> {
    return fdatasyncAsync(this.#fd);
  }
  truncate(size: number): void {
    ftruncateSync(this.#fd, size);
  }
  close(): void {
    closeSync(this.#fd);
  }
}
