import { existsSync, mkdirSync, readFileSync, rmdirSync, symlinkSync, unlinkSync } from 'node:fs';
import { join } from 'node:path';
import { hasMountAt } from '../../../../../shared/linux/mountinfo.ts';
import { tool } from './tool.ts';

const DRBD_MAJOR = 147;
const untimed = { untimed: true };

/**
 * The ext4 file system of a copy. Every access to its files runs in a child process, because an access blocks while I/O
 * is frozen, and only shoald can end the freeze.
 */
export class FileSystem {
  readonly #helper: string;
  readonly #mountpoint: string;
  /** A symbolic link to the mount point that exists only while new containers are allowed to mount the volume. */
  readonly #link: string;

  constructor(directory: string, helper: string) {
    this.#helper = helper;
    this.#mountpoint = join(directory, 'fs');
    this.#link = join(directory, 'current');
  }

  get isMounted(): boolean {
    return hasMountAt(readFileSync('/proc/self/mountinfo', 'utf8'), this.#mountpoint);
  }

  async format(minor: number): Promise<void> {
    const device = `/dev/drbd${minor}`;
    // blkid exits with 2 if it finds no signature.
    const type = await tool('blkid', ['-p', '-o', 'value', '-s', 'TYPE', device], {
      ...untimed,
      allowed: [2],
    });
    if (type.trim() !== '') return;
    // A volume of small files is twice as large as its data, so it needs an inode for every two blocks.
    const options = ['-q', '-T', 'default', '-b', 4096, '-i', 8192, '-m', 0];
    // The device is zeroed, so the journal needs no initialization. A discard would undo the preallocation of a file.
    const extended = 'nodiscard,lazy_journal_init=1';
    const run = (list: string) => tool('mkfs.ext4', [...options, '-E', list, device], untimed);
    // e2fsprogs rejects this option before 1.47. The kernel then zeroes the inode tables in the background.
    await run(`${extended},assume_storage_prezeroed=1`).catch(() => run(extended));
  }

  async mount(minor: number): Promise<void> {
    mkdirSync(this.#mountpoint, { recursive: true, mode: 0o700 });
    await tool(
      'mount',
      ['-t', 'ext4', '-o', 'errors=remount-ro', `/dev/drbd${minor}`, this.#mountpoint],
      untimed,
    );
  }

  /** Returns the directory for tasks. It is a subdirectory, because some databases reject one that contains lost+found. */
  async expose(): Promise<string> {
    await tool(
      'sh',
      ['-c', '[ -d "$0" ] || mkdir -m 755 "$0"', join(this.#mountpoint, 'data')],
      untimed,
    );
    try {
      symlinkSync('fs', this.#link);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
    }
    return join(this.#link, 'data');
  }

  async unmount(): Promise<void> {
    this.#hide();
    await tool('umount', [this.#mountpoint], untimed);
    this.removeMountpoint();
  }

  /** Removes the mount point, which also detaches the copies of the mount in other mount namespaces. */
  removeMountpoint(): void {
    if (existsSync(this.#mountpoint)) rmdirSync(this.#mountpoint);
  }

  async grow(minor: number, sizeBytes: number): Promise<void> {
    await tool('resize2fs', [`/dev/drbd${minor}`, `${sizeBytes / 1024}K`], untimed);
  }

  /** Reports whether a process that has not been sent SIGKILL uses the file system. */
  async isInUse(minor: number): Promise<boolean> {
    return (
      (await tool(this.#helper, [
        'users',
        `${DRBD_MAJOR}:${minor}`,
        this.#mountpoint,
        process.pid,
      ])) !== ''
    );
  }

  async killUsers(minor: number): Promise<void> {
    this.#hide();
    await tool(this.#helper, ['kill', `${DRBD_MAJOR}:${minor}`, this.#mountpoint, process.pid]);
  }

  #hide(): void {
    try {
      unlinkSync(this.#link);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    }
  }
}
