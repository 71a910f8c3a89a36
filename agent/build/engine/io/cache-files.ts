import { mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { isDiskFault } from '../../../../shared/disk-errors.ts';
import { isTemporaryFile, replaceFileSync } from '../../../../shared/io/replace-file.ts';
import type { KeptResult } from '../cache-table.ts';

/** Records of the cache, one small file each: a crash loses none but the one that is being written. */
export class CacheFiles {
  readonly #folder: string;

  constructor(folder: string) {
    this.#folder = folder;
    mkdirSync(folder, { recursive: true, mode: 0o700 });
  }

  read(): readonly KeptResult[] {
    return readdirSync(this.#folder).flatMap((name) => {
      const path = join(this.#folder, name);
      try {
        if (!isTemporaryFile(name)) return [JSON.parse(readFileSync(path, 'utf8')) as KeptResult];
      } catch {
        // Cut off with the machine's power: its step is done anew.
      }
      rmSync(path, { force: true });
      return [];
    });
  }

  write(result: KeptResult): void {
    try {
      replaceFileSync(this.#path(result.key), JSON.stringify(result));
    } catch (error) {
      // The record stays in memory, so its files can still be pruned. The next start releases them otherwise.
      if (!isDiskFault(error)) throw error;
    }
  }

  remove(key: string): void {
    rmSync(this.#path(key), { force: true });
  }

  #path(key: string): string {
    return join(this.#folder, key.replace(/^sha256:/, ''));
  }
}
