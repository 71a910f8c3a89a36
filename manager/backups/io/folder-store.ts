import { open, readdir, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import type { BackupStore } from '../backup-store.ts';

/**
 * A folder of the leader's host. It is never made here: one that is missing is a file system that is not mounted, and
 * backups would fill the host's own.
 */
export class FolderStore implements BackupStore {
  readonly #path: string;

  constructor(path: string) {
    this.#path = path;
  }

  async put(name: string, parts: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<number> {
    return await this.#told(async () => {
      if (!(await stat(this.#path)).isDirectory()) throw new Error('it is not a folder');
      const path = join(this.#path, name);
      const partial = `${path}.partial`;
      await rm(partial, { force: true });
      const file = await open(partial, 'wx', 0o600);
      let length = 0;
      try {
        for await (const part of parts) {
          signal.throwIfAborted();
          await file.writeFile(part);
          length += part.length;
        }
        await file.sync();
        await file.close();
        await rename(partial, path);
      } catch (error) {
        await file.close();
        await rm(partial, { force: true });
        throw error;
      }
      const folder = await open(this.#path, 'r');
      await folder.sync().finally(() => folder.close());
      return length;
    });
  }

  async list(start: string): Promise<string[]> {
    return await this.#told(async () =>
      (await readdir(this.#path)).filter((name) => name.startsWith(start)),
    );
  }

  async remove(name: string): Promise<'removed'> {
    await this.#told(() => rm(join(this.#path, name), { force: true }));
    return 'removed';
  }

  async #told<T>(work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      const code = error instanceof Error && 'code' in error ? error.code : undefined;
      const why =
        code === 'ENOENT'
          ? 'it is not there: create or mount it on each manager'
          : messageOf(error);
      throw new ShoalError('unavailable', `folder ${this.#path}: ${why}`, { cause: error });
    }
  }
}
