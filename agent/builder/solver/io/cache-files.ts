import { mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { Limiter } from '../../../../shared/async/limiter.ts';
import { messageOf } from '../../../../shared/errors.ts';
import { removeDurably } from '../../../../shared/io/disk-sync.ts';
import { isTemporaryFile, replaceFile } from '../../../../shared/io/replace-file.ts';
import { parseJson } from '../../../../shared/json/fields.ts';
import { isNumber, isString, objectWith, optional } from '../../../../shared/json/shape.ts';
import type { Log } from '../../../../shared/log.ts';
import type { CacheEntry } from '../cache-table.ts';

const RESULT = objectWith({
  key: isString,
  id: isString,
  base: isString,
  kind: isString,
  snapshot: isString,
  inputs: optional(isString),
  description: isString,
  createdMs: isNumber,
  lastUsedMs: isNumber,
  useCount: isNumber,
  sizeBytes: optional(isNumber),
  layer: optional(objectWith({ diffId: isString, digest: isString, sizeBytes: isNumber })),
});

/**
 * Stores the build cache's entries, each in one small file. The files are written in the background, so that no step
 * waits for them.
 */
export class CacheFiles {
  readonly #directory: string;
  readonly #log: Log;
  readonly #writes = new Limiter(1);
  /** The latest unwritten cache entry for each key. Undefined means that the entry's file must be removed. */
  readonly #pending = new Map<string, CacheEntry | undefined>();

  constructor(directory: string, log: Log) {
    this.#directory = directory;
    this.#log = log;
    mkdirSync(directory, { recursive: true, mode: 0o700 });
  }

  /** Returns all stored cache entries. Corrupt entries are deleted, so their build steps run again. */
  read(): readonly CacheEntry[] {
    return readdirSync(this.#directory).flatMap((name) => {
      const path = join(this.#directory, name);
      const result = isTemporaryFile(name) ? undefined : parseJson(readFileSync(path, 'utf8'));
      if (RESULT(result)) return [result as CacheEntry];
      rmSync(path, { force: true });
      return [];
    });
  }

  write(result: CacheEntry): void {
    this.#queue(result.key, result);
  }

  remove(key: string): void {
    this.#queue(key, undefined);
  }

  /** Resolves when all earlier changes are on disk. A failed write is logged, and only costs a cache miss. */
  flush(): Promise<void> {
    return this.#writes.run(async () => undefined);
  }

  #queue(key: string, result: CacheEntry | undefined): void {
    const isQueued = this.#pending.has(key);
    this.#pending.set(key, result);
    if (isQueued) return;
    const path = join(this.#directory, key.replace(/^sha256:/, ''));
    this.#writes
      .run(() => {
        const latest = this.#pending.get(key);
        this.#pending.delete(key);
        return latest === undefined
          ? removeDurably(path)
          : replaceFile(path, JSON.stringify(latest));
      })
      .catch((error: unknown) => {
        this.#log.warn('failed to save a build cache record', {
          path,
          error: messageOf(error),
        });
      });
  }
}
