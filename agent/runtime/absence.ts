import { messageOf } from '../../shared/errors.ts';
import type { Log } from '../../shared/log.ts';
import type { CgroupFiles } from './io/cgroup-files.ts';
import type { ContainerStore } from './io/container-store.ts';
import type { ContainerEnd } from './types.ts';

export type AbsenceDeps = Readonly<{
  store: ContainerStore;
  cgroups: CgroupFiles;
  /** Of a container, relative to each hierarchy. */
  cgroupOf: (id: string) => string;
  log: Log;
}>;

/**
 * Ends of containers while containerd is away, as their shims tell them. From 1.7 on containerd deletes at its start
 * what has ended meanwhile, and its exit code is lost with it.
 */
export class Absence {
  readonly #deps: AbsenceDeps;
  readonly #ends = new Map<string, ContainerEnd>();
  #stop: AbortController | undefined;

  constructor(deps: AbsenceDeps) {
    this.#deps = deps;
  }

  /** To be called when containerd has gone, before it can be back. */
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
            log.debug('container: its shim does not tell its end', {
              id: bundle.id,
              error: messageOf(error),
            });
          },
        );
      }
    } catch (error) {
      log.warn('runtime: cannot follow containers while containerd is away', {
        error: messageOf(error),
      });
    }
  }

  endOf(id: string): ContainerEnd | undefined {
    return this.#ends.get(id);
  }

  /** containerd is back, and what ended without it is known. */
  end(): void {
    this.#stop?.abort();
    this.#stop = undefined;
    this.#ends.clear();
  }

  /** The kernel's count goes with the cgroup, which containerd removes when it is back. */
  #note(id: string, end: Readonly<{ exitCode: number; atMs: number }>): void {
    const { cgroups, cgroupOf } = this.#deps;
    this.#ends.set(id, { ...end, oomKilled: cgroups.oomKills(cgroupOf(id)) > 0 });
  }
}
