import { messageOf } from '../../../../shared/errors.ts';
import type { Log } from '../../../../shared/log.ts';
import type { CgroupFiles } from '../cgroups/io/cgroup-files.ts';
import type { ContainerExit } from '../types.ts';
import type { ContainerStore } from './io/container-store.ts';

export type OutageWatcherDeps = Readonly<{
  store: ContainerStore;
  cgroups: CgroupFiles;
  /** Returns a container's cgroup path, relative to the root of each hierarchy. */
  cgroupOf: (id: string) => string;
  log: Log;
}>;

/**
 * Collects container exits directly from the shims while containerd is down. When containerd 1.7 or later starts, it
 * deletes tasks that exited in the meantime, and their exit codes would be lost.
 */
export class OutageWatcher {
  readonly #deps: OutageWatcherDeps;
  readonly #exits = new Map<string, ContainerExit>();
  #abort: AbortController | undefined;

  constructor(deps: OutageWatcherDeps) {
    this.#deps = deps;
  }

  /** Starts waiting on the shims. Call this after containerd has stopped and before it can restart. */
  start(): void {
    if (this.#abort !== undefined) return;
    const { store, log } = this.#deps;
    this.#abort = new AbortController();
    const { signal } = this.#abort;
    try {
      for (const bundle of store.bundles()) {
        store.waitViaShim(bundle, signal).then(
          (end) => this.#record(bundle.id, end),
          (error) => {
            if (signal.aborted) return;
            log.debug('failed to get container exit status from the shim', {
              id: bundle.id,
              error: messageOf(error),
            });
          },
        );
      }
    } catch (error) {
      log.warn('cannot monitor containers while containerd is unavailable', {
        error: messageOf(error),
      });
    }
  }

  exitOf(id: string): ContainerExit | undefined {
    return this.#exits.get(id);
  }

  /**
   * Stops waiting and discards the collected exits. Call this after containerd is back and the exits have been
   * recorded.
   */
  stop(): void {
    this.#abort?.abort();
    this.#abort = undefined;
    this.#exits.clear();
  }

  /** Records an exit. The OOM kill count is read now because containerd removes the cgroup when it restarts. */
  #record(id: string, end: Readonly<{ exitCode: number; atMs: number }>): void {
    const { cgroups, cgroupOf } = this.#deps;
    this.#exits.set(id, { ...end, oomKilled: cgroups.oomKills(cgroupOf(id)) > 0 });
  }
}
