import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import { removeDurably } from '../../../shared/io/disk-sync.ts';
import { replaceFile } from '../../../shared/io/replace-file.ts';
import type { BackupStore } from '../backup-store.ts';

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
      for (const left of await this.list(`${name}.`)) await this.remove(left);
      let length = 0;
      await replaceFile(join(this.#path, name), async (file) => {
        for await (const part of parts) {
          signal.throwIfAborted();
          await file.writeFile(part);
          length += part.length;
        }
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

  async list(start: string): Promise<string[]> {
    return await this.#withPathInError(async () =>
      (await readdir(this.#path)).filter((name) => name.startsWith(start)),
    );
  }

  async remove(name: string): Promise<'removed'> {
    await this.#withPathInError(() => removeDurably(join(this.#path, name)));
    return 'removed';
  }

  async #withPathInError<T>(work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      const code = error instanceof Error && 'code' in error ? error.code : undefined;
      const why =
        code === 'ENOENT' ? 'does not exist: create or mount it on each manager' : messageOf(error);
      throw new ShoalError('unavailable', `directory ${this.#path}: ${why}`, { cause: error });
    }
  }
}
