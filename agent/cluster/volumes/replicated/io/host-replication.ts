import { existsSync } from 'node:fs';
import { sleepOrAbort } from '../../../../../shared/clock.ts';
import { messageOf } from '../../../../../shared/errors.ts';
import type { ReplicationSupport } from '../../../../../shared/gen/shoal/v1/replication.ts';
import { sameValue } from '../../../../../shared/model/equal.ts';
import { REPLICATED_DRIVER } from '../../../../../shared/model/volume/cluster-mounts.ts';
import { namesIn } from '../../../../host/process/io/processes.ts';
import type { BackendLoader } from '../../backend.ts';
import { METADATA_BYTES } from '../names.ts';
import type { StandbyImages } from '../standby-images.ts';
import type { ReplicationDeps } from './replication-deps.ts';
import { canEncrypt, hostProblem } from './support.ts';

const REFRESH_MS = 60_000;
const UNPREPARED_MS = 10_000;

/** Reports whether this host can hold copies of replicated volumes, and loads the backend when it gets one. */
export class HostReplication {
  readonly #deps: ReplicationDeps;
  #support: ReplicationSupport;
  #standby: StandbyImages | undefined;
  #refresh = new AbortController();

  constructor(deps: ReplicationDeps) {
    this.#deps = deps;
    const problem =
      hostProblem(deps.settings, deps.paths) || 'the backing store has not been checked yet';
    this.#support = { problem, freeBytes: 0, wireguard: false, reportsCopies: true };
  }

  get support(): ReplicationSupport {
    return this.#support;
  }

  /** The images of the tasks that would fail over to this node. */
  get standbyImages(): readonly string[] {
    return this.#standby?.references ?? [];
  }

  get loader(): BackendLoader {
    return {
      handles: (driver) => driver === REPLICATED_DRIVER,
      hasLeftovers: () => namesIn(this.#deps.paths.replicatedRun).length > 0,
      open: async (onChange) => {
        const { openCopies } = await import('./open-copies.ts');
        const { copies, standby } = openCopies(
          this.#deps,
          onChange,
          () => this.#refresh.abort(),
          () => this.#support,
        );
        this.#standby = standby;
        return copies;
      },
    };
  }

  /** Keeps `support` up to date until the signal aborts. A host without a backing store only waits for one. */
  async follow(onChange: () => void, signal: AbortSignal): Promise<void> {
    const { settings, clock } = this.#deps;
    while (settings.isDefault && !existsSync(settings.directory) && !signal.aborted)
      await sleepOrAbort(clock, UNPREPARED_MS, signal);
    while (!signal.aborted) {
      this.#refresh = new AbortController();
      const support = await this.#check();
      if (!sameValue(support, this.#support)) {
        this.#support = support;
        onChange();
      }
      const wake = AbortSignal.any([signal, this.#refresh.signal]);
      await sleepOrAbort(clock, REFRESH_MS, wake);
    }
  }

  async #check(): Promise<ReplicationSupport> {
    const { settings, paths } = this.#deps;
    const support = {
      problem: hostProblem(settings, paths),
      freeBytes: 0,
      wireguard: canEncrypt(),
      reportsCopies: true,
    };
    if (support.problem !== '') return support;
    try {
      const space = await (await import('./open-copies.ts')).freeSpace(this.#deps);
      return { ...support, ...space, freeBytes: Math.max(0, space.freeBytes - METADATA_BYTES) };
    } catch (error) {
      return { ...support, problem: `the backing store is not available: ${messageOf(error)}` };
    }
  }
}
