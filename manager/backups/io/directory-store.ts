import { createReadStream } from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { isSameOrEarlierBackup, type StoredFile } from '../../../shared/backups/names.ts';
import { isShoalError, messageOf, ShoalError } from '../../../shared/errors.ts';
import { removeDurably } from '../../../shared/io/disk-sync.ts';
import { createFile, isTemporaryFile } from '../../../shared/io/replace-file.ts';
import { alreadyStored, type BackupStore } from '../backup-store.ts';

const READ_BYTES = 1 << 20;

/**
 * Stores backups in a directory on the leader's host. The directory is never created, because a missing one suggests an
 * unmounted file system and the backups would fill the host's own disk.
 */
export class DirectoryStore implements BackupStore {
  readonly #path: string;

  constructor(path: string) {
    this.#path = path;
  }

  async put(name: string, parts: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<number> {
    return await this.#withPathInError(async () => {
      if (!(await stat(this.#path)).isDirectory()) throw new Error('not a directory');
      // Remove temporary files left by an earlier attempt that crashed.
      for (const left of (await readdir(this.#path)).filter(isTemporaryFile)) {
        if (isSameOrEarlierBackup(left.slice(0, name.length), name)) await this.remove(left);
      }
      let length = 0;
      await createFile(join(this.#path, name), async (file) => {
        for await (const part of parts) {
          signal.throwIfAborted();
          await file.writeFile(part);
          length += part.length;
        }
      }).catch((error: NodeJS.ErrnoException) => {
        throw error.code === 'EEXIST' ? alreadyStored(name) : error;
      });
      return length;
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

  async list(start: string): Promise<StoredFile[]> {
    return await this.#withPathInError(async () => {
      const files: StoredFile[] = [];
      for (const name of (await readdir(this.#path)).filter((one) => one.startsWith(start))) {
        const found = await stat(join(this.#path, name)).catch((error: NodeJS.ErrnoException) => {
          if (error.code !== 'ENOENT') throw error;
        });
        if (found !== undefined) files.push({ name, bytes: found.size });
      }
      return files;
    });
  }

  async read(name: string, signal: AbortSignal): Promise<AsyncIterable<Uint8Array>> {
    return createReadStream(join(this.#path, name), { signal, highWaterMark: READ_BYTES });
  }

  async remove(name: string): Promise<'removed'> {
    await this.#withPathInError(() => removeDurably(join(this.#path, name)));
    return 'removed';
  }

  async #withPathInError<T>(work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      if (isShoalError(error, 'already-exists')) throw error;
      const code = error instanceof Error && 'code' in error ? error.code : undefined;
      const why =
        code === 'ENOENT' ? 'does not exist: create or mount it on each manager' : messageOf(error);
      throw new ShoalError('unavailable', `directory ${this.#path}: ${why}`, { cause: error });
    }
  }
}
