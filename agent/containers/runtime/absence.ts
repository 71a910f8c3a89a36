import { messageOf } from '../../../shared/errors.ts';
import type { Log } from '../../../shared/log.ts';
import type { CgroupFiles } from './io/cgroup-files.ts';
import type { ContainerStore } from './io/container-store.ts';
import type { ContainerEnd } from './types.ts';

export type AbsenceDeps = Readonly<{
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
export class Absence {
  readonly #deps: AbsenceDeps;
  readonly #ends = new Map<string, ContainerEnd>();
  #stop: AbortController | undefined;

  constructor(deps: AbsenceDeps) {
    this.#deps = deps;
  }

  /** Starts waiting on the shims. Call this after containerd has stopped and before it can restart. */
  begin(): void {
    if (this.#stop !== undefined) return;
    const { store, log } = this.#deps;
    this.#stop = new AbortController();
    const { signal } = this.#stop;
    try {
      for (const bundle of store.bundles()) {
        store.endOfTask(bundle, signal).then(
          (end) => this.#note(bundle.id, end),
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

  endOf(id: string): ContainerEnd | undefined {
    return this.#ends.get(id);
  }

  /**
   * Stops waiting and discards the collected exits. Call this after containerd is back and the exits have been
   * recorded.
   */
  end(): void {
    this.#stop?.abort();
    this.#stop = undefined;
    this.#ends.clear();
  }

  /** Records an exit. The OOM kill count is read now because containerd removes the cgroup when it restarts. */
  #note(id: string, end: Readonly<{ exitCode: number; atMs: number }>): void {
    const { cgroups, cgroupOf } = this.#deps;
    this.#ends.set(id, { ...end, oomKilled: cgroups.oomKills(cgroupOf(id)) > 0 });
  }
}
