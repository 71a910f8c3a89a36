import { join } from 'node:path';
import { isSameOrEarlierBackup, type StoredFile } from '../../../../shared/backups/names.ts';
import { keepingSpace } from '../../../../shared/disk/keeping-space.ts';
import { isShoalError, messageOf, ShoalError } from '../../../../shared/errors.ts';
import { SYNC_DIRECTORIES } from '../../../../shared/io/coreutils.ts';
import { temporaryPath } from '../../../../shared/io/replace-file.ts';
import {
  runCheckedOnPath,
  runOnPath,
  streamOnPath,
  UnresponsivePathError,
} from '../../../../shared/io/run-on-path.ts';
import { ProgramError } from '../../../../shared/io/run-program.ts';
import {
  errorCodeOf,
  lookUpPath,
  PROBE_TIMEOUT_MS,
  requireResponding,
} from '../../../../shared/io/user-paths.ts';
import { alreadyStored, type BackupStore, TargetFullError } from '../backup-store.ts';
import { type MeasureDisk, measureDisk } from './measure-disk.ts';

/** How long a transfer may make no progress. It allows for flushing gigabytes of cached writes to a slow server. */
const STALL_MS = 600_000;
const MISSING = 'does not exist: create or mount it on each manager';
const CHILDREN = ['-ignore_readdir_race', '-mindepth', '1', '-maxdepth', '1'];
const TEMPORARY = ['(', '-name', '*.tmp', '-o', '-name', '*.new', ')'];
const EXISTS = 17;
const REFUSED = ['EPERM', 'EACCES'];
const FULL = ['ENOSPC', 'EDQUOT'];
/** Writes stdin to the new file `$1`. Without `fullblock`, uutils ignores a short write to a full disk. */
const WRITE = 'umask 077; exec dd of="$1" bs=1M iflag=fullblock conv=excl,fsync status=none';
/** The block of `dd`, and the buffers on the way to it. */
const BUFFERED_BYTES = 2 * 1024 ** 2;
/** Renames `$1` to `$2` unless that exists. Without hard links, the check and the rename are two steps. */
const PUBLISH = `if ln -T -- "$1" "$2" 2>/dev/null; then rm -f -- "$1"; exit 0; fi
if [ -e "$2" ] || [ -L "$2" ]; then exit ${EXISTS}; fi
exec mv -T -- "$1" "$2"`;

/**
 * Stores backups in a directory on the leader's host. The directory is never created, because a missing one suggests an
 * unmounted file system and the backups would fill the host's own disk. Only child processes access the directory,
 * because it is usually on a network file system.
 */
export class DirectoryStore implements BackupStore {
  readonly needsMarker = true;
  readonly #path: string;
  readonly #measure: MeasureDisk;

  constructor(path: string, measure = measureDisk) {
    this.#path = path;
    this.#measure = measure;
  }

  async put(name: string, parts: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<number> {
    return await this.#withPathInError(async () => {
      const found = await lookUpPath(this.#path, { signal });
      if (found === undefined) throw new Error(MISSING);
      if (!found.isDirectory) throw new Error('not a directory');
      // Remove temporary files left by an earlier attempt that crashed.
      for (const { name: left } of await this.#files(TEMPORARY, signal)) {
        // The name of an earlier backup has another length if its volume has moved since.
        const intended = /^.+\.backup(?=\.)/.exec(left)?.[0] ?? left.slice(0, name.length);
        if (isSameOrEarlierBackup(intended, name)) await this.#remove(left, signal);
      }
      const path = join(this.#path, name);
      const temporary = temporaryPath(path);
      try {
        const length = await this.#write(temporary, parts, signal);
        const args = ['-c', PUBLISH, 'sh', temporary, path];
        const result = await runOnPath(this.#path, 'sh', args, { killsGroup: true });
        if (result.status === EXISTS) throw alreadyStored(name);
        if (result.status !== 0) throw new ProgramError('mv', result);
        await this.#sync();
        return length;
      } catch (error) {
        // Report the first error. If the temporary file remains, the next backup removes it.
        const options = { timeoutMs: PROBE_TIMEOUT_MS };
        await Promise.allSettled([runOnPath(this.#path, 'rm', ['-f', '--', temporary], options)]);
        throw error;
      }
    });
  }

  async putStream(
    name: string,
    parts: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ): Promise<number> {
    // An error of the source is not an error of the directory.
    let failure: unknown;
    async function* source(): AsyncGenerator<Uint8Array> {
      try {
        yield* parts;
      } catch (error) {
        failure = error;
        throw error;
      }
    }
    return await this.put(name, source(), signal).catch((error: unknown) => {
      throw failure ?? error;
    });
  }

  list(start: string, signal?: AbortSignal): Promise<StoredFile[]> {
    const pattern = `${start.replace(/[\\*?[]/g, '\\$&')}*`;
    return this.#withPathInError(() => this.#files(['-name', pattern], signal));
  }

  async read(name: string, signal: AbortSignal): Promise<AsyncIterable<Uint8Array>> {
    await requireResponding(this.#path, { signal });
    const path = join(this.#path, name);
    return streamOnPath(path, 'cat', ['--', path], { stallMs: STALL_MS, signal });
  }

  remove(name: string, signal?: AbortSignal): Promise<'removed' | 'locked'> {
    return this.#withPathInError(() => this.#remove(name, signal));
  }

  /** Returns the files that match a test of `find`, which then requests the sizes of only those files. */
  async #files(test: readonly string[], signal: AbortSignal | undefined): Promise<StoredFile[]> {
    const args = ['-L', `${this.#path}/`, ...CHILDREN, ...test, '-printf', '%s %f\\0'];
    await requireResponding(this.#path, { signal });
    const output = await runCheckedOnPath(this.#path, 'find', args, {
      timeoutMs: STALL_MS,
      signal,
    });
    return output
      .split('\0')
      .slice(0, -1)
      .map((line) => ({
        name: line.slice(line.indexOf(' ') + 1),
        bytes: Number.parseInt(line, 10),
      }));
  }

  async #write(
    path: string,
    parts: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ): Promise<number> {
    let length = 0;
    async function* input(): AsyncGenerator<Uint8Array> {
      for await (const part of parts) {
        length += part.length;
        yield part;
      }
    }
    const guarded = keepingSpace(input(), {
      measure: () => this.#measure(this.#path, signal),
      bufferedBytes: BUFFERED_BYTES,
      refusal: (why) => new TargetFullError(`directory ${this.#path}: ${why}`),
    });
    const options = { input: guarded, stallMs: STALL_MS, signal };
    await Array.fromAsync(streamOnPath(this.#path, 'sh', ['-c', WRITE, 'sh', path], options));
    return length;
  }

  async #remove(name: string, signal: AbortSignal | undefined): Promise<'removed' | 'locked'> {
    await requireResponding(this.#path, { signal });
    const args = ['-rf', '--', join(this.#path, name)];
    const result = await runOnPath(this.#path, 'rm', args, { timeoutMs: STALL_MS, signal });
    if (REFUSED.includes(errorCodeOf(result) ?? '')) return 'locked';
    if (result.status !== 0) throw new ProgramError('rm', result);
    await this.#sync();
    return 'removed';
  }

  async #sync(): Promise<void> {
    const args = ['-c', `${SYNC_DIRECTORIES}\nsync_directories "$1"`, 'sh', this.#path];
    const result = await runOnPath(this.#path, 'sh', args, {
      timeoutMs: STALL_MS,
      killsGroup: true,
    });
    // Some network and FUSE file systems cannot sync a directory.
    if (result.status !== 0 && !['EINVAL', 'ENOTSUP'].includes(errorCodeOf(result) ?? ''))
      throw new ProgramError('sync', result);
  }

  async #withPathInError<T>(work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      if (isShoalError(error, 'already-exists') || error instanceof TargetFullError) throw error;
      if (error instanceof UnresponsivePathError)
        throw new ShoalError('unavailable', error.message, { cause: error });
      const code = (error instanceof ProgramError && errorCodeOf(error.result)) || '';
      const message = `directory ${this.#path}: ${code === 'ENOENT' ? MISSING : messageOf(error)}`;
      if (FULL.includes(code)) throw new TargetFullError(message, { cause: error });
      throw new ShoalError('unavailable', message, { cause: error });
    }
  }
}
