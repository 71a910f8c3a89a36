// Watches the directories of volumes with inotify.
import { type FSWatcher, watch } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { isWithin } from '../../../../shared/model/volume/bind-paths.ts';

export type WatchLimits = Readonly<{ maxWatches: number; maxQueuedEvents: number }>;

export type TreeWatch = Readonly<{
  /** Watches a directory of the tree, instead of the one that had its path before. Throws if no watch is available. */
  add(path: string, opened: string): void;
  /** Stops watching a directory and those below it. */
  remove(path: string): void;
  clear(): void;
}>;

/** Containers that run as root share the kernel's limit with shoald, which uses at most this part of it. */
const WATCH_SHARE = 0.25;

export async function kernelWatchLimits(): Promise<WatchLimits> {
  const read = async (name: string) =>
    Number(await readFile(`/proc/sys/fs/inotify/${name}`, 'utf8').catch(() => '8192'));
  return {
    maxWatches: Math.floor((await read('max_user_watches')) * WATCH_SHARE),
    maxQueuedEvents: await read('max_queued_events'),
  };
}

/** Shares a limited number of watches among several trees. */
export class DirectoryWatches {
  readonly #limits: WatchLimits;
  readonly #onOverflow: () => void;
  #count = 0;
  /** The number of events in this turn of the event loop. */
  #events = 0;

  /** `onOverflow` is called if events of any tree can have been lost. */
  constructor(limits: WatchLimits, onOverflow: () => void) {
    this.#limits = limits;
    this.#onOverflow = onOverflow;
  }

  /** Returns an empty tree. `onChange` receives the path of a changed entry, which is empty if the path is unknown. */
  tree(onChange: (path: string) => void): TreeWatch {
    const watchers = new Map<string, FSWatcher>();
    const close = (path: string) => {
      watchers.get(path)?.close();
      if (watchers.delete(path)) this.#count -= 1;
    };
    return {
      add: (path, opened) => {
        if (!watchers.has(path) && this.#count >= this.#limits.maxWatches)
          throw new Error(`more than ${this.#limits.maxWatches} directories need a watch`);
        // The new watch starts before the old one ends, so that no event is lost.
        const watcher = watch(opened, { persistent: false }, (_event, name) => {
          this.#countEvent();
          onChange(name ? join(path, name) : '');
        }).on('error', () => onChange(''));
        close(path);
        watchers.set(path, watcher);
        this.#count += 1;
      },
      remove(path) {
        if (!watchers.has(path)) return;
        for (const other of watchers.keys()) if (isWithin(path, other)) close(other);
      },
      clear() {
        for (const path of watchers.keys()) close(path);
      },
    };
  }

  /** Node.js does not report that the kernel's queue has overflowed, but it delivers a full queue in one turn. */
  #countEvent(): void {
    if (this.#events === 0)
      setImmediate(() => {
        const wasFull = this.#events >= this.#limits.maxQueuedEvents / 2;
        this.#events = 0;
        if (wasFull) this.#onOverflow();
      });
    this.#events += 1;
  }
}
