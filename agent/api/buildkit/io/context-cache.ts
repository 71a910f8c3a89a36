import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, readdir, rename, rm, stat, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock } from '../../../../shared/clock.ts';
import type { CacheRecord } from '../../../builder/types.ts';
import type { FreeSpace } from '../../../host/disk/free-space.ts';
import { hasIndex } from './received-tree.ts';

const MAX_DIRECTORIES = 32;

type CacheEntry = Readonly<{
  /** Directory name, in the format `KEY.BYTES.NUMBER`. */
  name: string;
  key: string;
  bytes: number;
  lastUsedMs: number;
}>;

/**
 * Caches the contexts of earlier builds, so that the next build of the same directory fetches only what changed. One
 * build at a time owns a cached directory. The cache survives a restart, because its metadata is in the directory names
 * and a directory that a crash left incomplete has no index.
 */
export class ContextCache {
  readonly #root: string;
  readonly #clock: Clock;
  readonly #space: FreeSpace;
  readonly #bootMarker: string | undefined;
  #idle: Promise<Map<string, CacheEntry>> | undefined;
  #number = 0;

  /**
   * `root` must contain only cached contexts. `bootMarker` is a path on a tmpfs, so a missing marker means that the
   * host has rebooted. All contexts are then discarded, because they are not synced to disk and a power loss can leave
   * their files empty.
   */
  constructor(root: string, clock: Clock, space: FreeSpace, bootMarker?: string) {
    this.#space = space;
    this.#bootMarker = bootMarker;
    this.#root = root;
    this.#clock = clock;
  }

  /** Removes the contexts of builds that a crash interrupted. */
  async sweep(): Promise<void> {
    await this.#open();
  }

  /** Takes ownership of the cached directory for this key, or creates an empty one. Returns its path. */
  async take(key: string): Promise<string> {
    const idle = await this.#open();
    const hash = createHash('sha256').update(key).digest('hex').slice(0, 32);
    const path = join(this.#root, this.#name(hash, 0));
    const entry = [...idle.values()].find((each) => each.key === hash);
    if (entry === undefined) await mkdir(path, { mode: 0o700 });
    else {
      idle.delete(entry.name);
      // Rename the directory so that its name records a size of 0. It then does not look complete if the daemon crashes
      // during the build.
      await rename(join(this.#root, entry.name), path);
    }
    return path;
  }

  /** Returns a directory to the cache, or removes it if it is incomplete. `bytes` is the total size of its files. */
  async release(path: string, bytes: number, isComplete: boolean): Promise<void> {
    const idle = await this.#open();
    const [hash = ''] = (path.split('/').at(-1) ?? '').split('.');
    if (!isComplete) {
      await removeTree(path);
      return;
    }
    const entry = {
      name: this.#name(hash, bytes),
      key: hash,
      bytes,
      lastUsedMs: this.#clock.now(),
    };
    await rename(path, join(this.#root, entry.name));
    await utimes(
      join(this.#root, entry.name),
      new Date(entry.lastUsedMs),
      new Date(entry.lastUsedMs),
    );
    idle.set(entry.name, entry);
    const older = [...idle.values()].filter((each) => each.key === hash && each !== entry);
    for (const each of older) await this.#remove(each);
    await this.#trim();
  }

  async usage(): Promise<readonly CacheRecord[]> {
    return [...(await this.#open()).values()].map(recordOf);
  }

  async remove(ids: readonly string[]): Promise<void> {
    const idle = await this.#open();
    for (const entry of [...idle.values()]) {
      if (ids.includes(recordOf(entry).id)) await this.#remove(entry);
    }
  }

  async diskFreeBytes(): Promise<number> {
    return this.#space.of(this.#root).freeBytes;
  }

  /** Runs a transfer into a directory of this cache, and aborts it before the disk becomes too full. */
  whileSpaceIsFree<T>(signal: AbortSignal, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    return this.#space.watch(this.#root, 'the build context', signal, work);
  }

  /** Removes the contexts that no build is using. */
  async removeIdle(): Promise<void> {
    await this.remove((await this.usage()).map(({ id }) => id));
  }

  async #remove(entry: CacheEntry): Promise<void> {
    (await this.#open()).delete(entry.name);
    await removeTree(join(this.#root, entry.name));
  }

  async #trim(): Promise<void> {
    const idle = await this.#open();
    const all = [...idle.values()].sort((a, b) => b.lastUsedMs - a.lastUsedMs);
    let left = this.#space.limitBytes('buildx-contexts', this.#root);
    for (const [i, entry] of all.entries()) {
      left -= entry.bytes;
      if (left < 0 || i >= MAX_DIRECTORIES) await this.#remove(entry);
    }
  }

  #name(key: string, bytes: number): string {
    this.#number += 1;
    return `${key}.${bytes}.${this.#clock.now()}-${this.#number}`;
  }

  #open(): Promise<Map<string, CacheEntry>> {
    this.#idle ??= this.#read().catch((error: unknown) => {
      this.#idle = undefined;
      throw error;
    });
    return this.#idle;
  }

  async #read(): Promise<Map<string, CacheEntry>> {
    await mkdir(this.#root, { recursive: true, mode: 0o700 });
    const found = new Map<string, CacheEntry>();
    const hasRebooted = this.#bootMarker !== undefined && !existsSync(this.#bootMarker);
    for (const name of await readdir(this.#root)) {
      const path = join(this.#root, name);
      const [key = '', bytes = ''] = name.split('.');
      const { mtimeMs } = await stat(path);
      // A size of 0 in the name means that a build was using the directory when the daemon stopped.
      if (!hasRebooted && Number(bytes) > 0 && hasIndex(path)) {
        found.set(name, { name, key, bytes: Number(bytes), lastUsedMs: mtimeMs });
      } else await removeTree(path);
    }
    if (this.#bootMarker !== undefined) await writeFile(this.#bootMarker, '');
    return found;
  }
}

function recordOf({ name, bytes, lastUsedMs }: CacheEntry): CacheRecord {
  return {
    id: name.replaceAll(/[^0-9a-z]/g, ''),
    parents: [],
    kind: 'source.local',
    description: 'cached build context',
    isInUse: false,
    isShared: false,
    sizeBytes: bytes,
    createdMs: lastUsedMs,
    lastUsedMs,
    useCount: 1,
  };
}

async function removeTree(path: string): Promise<void> {
  await rm(path, { recursive: true, force: true, maxRetries: 3 });
}
