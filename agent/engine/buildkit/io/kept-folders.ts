import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, readdir, rename, rm, stat, statfs, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock } from '../../../../shared/clock.ts';
import type { CacheRecord } from '../../../build/types.ts';
import { hasIndex } from './received-tree.ts';

/** Of the disk, for contexts that wait for their next build. */
const MOST_SHARE = 0.1;
const MOST_FOLDERS = 32;

type Kept = Readonly<{
  /** `KEY.BYTES.NUMBER`. */
  name: string;
  key: string;
  bytes: number;
  lastUsedMs: number;
}>;

/**
 * Contexts of earlier builds, so that the next build of the same folder fetches only what has changed. A folder belongs to one build
 * at a time. The names say all, and a folder that a crash left half done has no index: both survive a restart.
 */
export class KeptFolders {
  readonly #root: string;
  readonly #clock: Clock;
  readonly #bootMarker: string | undefined;
  #idle: Promise<Map<string, Kept>> | undefined;
  #number = 0;

  /**
   * Nothing else may lie in `root`. `bootMarker` is a path on a tmpfs. Contexts are not synced, so after a power loss their files can
   * be empty although the index lists them. If the marker is missing, the host has rebooted, and all contexts are discarded.
   */
  constructor(root: string, clock: Clock, bootMarker?: string) {
    this.#bootMarker = bootMarker;
    this.#root = root;
    this.#clock = clock;
  }

  /** Removes the contexts of builds that a crash ended. */
  async sweep(): Promise<void> {
    await this.#open();
  }

  /** The folder that had this key last, or an empty one. */
  async take(key: string): Promise<string> {
    const idle = await this.#open();
    const hash = createHash('sha256').update(key).digest('hex').slice(0, 32);
    const path = join(this.#root, this.#name(hash, 0));
    const kept = [...idle.values()].find((each) => each.key === hash);
    if (kept === undefined) await mkdir(path, { mode: 0o700 });
    else {
      idle.delete(kept.name);
      // Of a build that a crash ends nothing may look complete.
      await rename(join(this.#root, kept.name), path);
    }
    return path;
  }

  /** Back for the next build; `bytes` is what its files take. One that is not whole is removed. */
  async giveBack(path: string, bytes: number, isWhole: boolean): Promise<void> {
    const idle = await this.#open();
    const [hash = ''] = (path.split('/').at(-1) ?? '').split('.');
    if (!isWhole) {
      await removeTree(path);
      return;
    }
    const kept = { name: this.#name(hash, bytes), key: hash, bytes, lastUsedMs: this.#clock.now() };
    await rename(path, join(this.#root, kept.name));
    await utimes(join(this.#root, kept.name), new Date(kept.lastUsedMs), new Date(kept.lastUsedMs));
    idle.set(kept.name, kept);
    const older = [...idle.values()].filter((each) => each.key === hash && each !== kept);
    for (const each of older) await this.#remove(each);
    await this.#trim();
  }

  async usage(): Promise<readonly CacheRecord[]> {
    return [...(await this.#open()).values()].map(recordOf);
  }

  async remove(ids: readonly string[]): Promise<void> {
    const idle = await this.#open();
    for (const kept of [...idle.values()]) {
      if (ids.includes(recordOf(kept).id)) await this.#remove(kept);
    }
  }

  async diskFreeBytes(): Promise<number> {
    await this.#open();
    const { bavail, bsize } = await statfs(this.#root);
    return bavail * bsize;
  }

  async #remove(kept: Kept): Promise<void> {
    (await this.#open()).delete(kept.name);
    await removeTree(join(this.#root, kept.name));
  }

  async #trim(): Promise<void> {
    const idle = await this.#open();
    const { blocks, bsize } = await statfs(this.#root);
    const all = [...idle.values()].sort((a, b) => b.lastUsedMs - a.lastUsedMs);
    let left = blocks * bsize * MOST_SHARE;
    for (const [i, kept] of all.entries()) {
      left -= kept.bytes;
      if (left < 0 || i >= MOST_FOLDERS) await this.#remove(kept);
    }
  }

  #name(key: string, bytes: number): string {
    this.#number += 1;
    return `${key}.${bytes}.${this.#clock.now()}-${this.#number}`;
  }

  #open(): Promise<Map<string, Kept>> {
    this.#idle ??= this.#read().catch((error: unknown) => {
      this.#idle = undefined;
      throw error;
    });
    return this.#idle;
  }

  async #read(): Promise<Map<string, Kept>> {
    await mkdir(this.#root, { recursive: true, mode: 0o700 });
    const found = new Map<string, Kept>();
    const hasRebooted = this.#bootMarker !== undefined && !existsSync(this.#bootMarker);
    for (const name of await readdir(this.#root)) {
      const path = join(this.#root, name);
      const [key = '', bytes = ''] = name.split('.');
      const { mtimeMs } = await stat(path);
      // Those that a build had when the daemon ended say 0 bytes.
      if (!hasRebooted && Number(bytes) > 0 && hasIndex(path)) {
        found.set(name, { name, key, bytes: Number(bytes), lastUsedMs: mtimeMs });
      } else await removeTree(path);
    }
    if (this.#bootMarker !== undefined) await writeFile(this.#bootMarker, '');
    return found;
  }
}

function recordOf({ name, bytes, lastUsedMs }: Kept): CacheRecord {
  return {
    id: name.replaceAll(/[^0-9a-z]/g, ''),
    parents: [],
    kind: 'source.local',
    description: 'build context that waits for the next build',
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
