import { chmodSync, chownSync, existsSync, mkdirSync, rmSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { Limiter } from '../../../../shared/limiter.ts';
import { sha256 } from '../../../image/io/digest.ts';
import type { RunMount } from '../../plan-types.ts';
import type { KeptResult } from '../cache-table.ts';
import type { StepCache } from '../step-cache.ts';

type CacheMount = Extract<RunMount, { kind: 'cache' }>;
type Taken = Readonly<{ folder: string; release: () => Promise<void> }>;

/** Manages the directories of `RUN --mount=type=cache`, which persist across commands. */
export class CacheFolders {
  readonly #folder: string;
  readonly #cache: StepCache;
  /** Number of commands currently using each directory, keyed by its name. */
  readonly #users = new Map<string, number>();
  readonly #turns = new Map<string, Limiter>();

  constructor(folder: string, cache: StepCache) {
    this.#folder = folder;
    this.#cache = cache;
    mkdirSync(folder, { recursive: true, mode: 0o711 });
  }

  /** Acquires a cache directory according to the mount's sharing mode. Calls `fill` to initialize a new directory. */
  async take(
    mount: CacheMount,
    fill: (folder: string) => Promise<void>,
    signal: AbortSignal,
  ): Promise<Taken> {
    const name = nameOf(mount);
    if (mount.sharing === 'shared') return this.#use(name, mount, fill);
    if (mount.sharing === 'private') {
      for (let copy = 0; ; copy += 1) {
        const own = copy === 0 ? name : `${name}-${copy}`;
        if (!this.#users.has(own)) return this.#use(own, mount, fill);
      }
    }
    const turn = this.#turns.get(name) ?? new Limiter(1);
    this.#turns.set(name, turn);
    const taken = Promise.withResolvers<Taken>();
    const over = Promise.withResolvers<void>();
    turn
      .run(async () => {
        const used = await this.#use(name, mount, fill);
        taken.resolve({
          folder: used.folder,
          release: async () => {
            await used.release();
            over.resolve();
          },
        });
        await over.promise;
      }, signal)
      .catch(taken.reject)
      .finally(() => {
        if (!turn.busy) this.#turns.delete(name);
      });
    return taken.promise;
  }

  isInUse({ key }: KeptResult): boolean {
    return this.#users.has(key);
  }

  async remove({ key }: KeptResult): Promise<void> {
    await rm(join(this.#folder, key), { recursive: true, force: true });
  }

  async #use(
    name: string,
    mount: CacheMount,
    fill: (folder: string) => Promise<void>,
  ): Promise<Taken> {
    const folder = join(this.#folder, name);
    this.#users.set(name, (this.#users.get(name) ?? 0) + 1);
    const release = async () => {
      const left = (this.#users.get(name) ?? 1) - 1;
      if (left > 0) this.#users.set(name, left);
      else this.#users.delete(name);
      this.#cache.touchFolder(name, mount.target);
    };
    try {
      if (!existsSync(folder)) {
        mkdirSync(folder, { mode: 0o700 });
        await fill(folder);
        chownSync(folder, mount.uid, mount.gid);
        chmodSync(folder, mount.mode);
      }
      return { folder, release };
    } catch (error) {
      rmSync(folder, { recursive: true, force: true });
      await release();
      throw error;
    }
  }
}

function nameOf({ id }: CacheMount): string {
  return `folder-${sha256(id).slice('sha256:'.length)}`;
}
