import type { TrafficMeter } from '../../network/model/types.ts';
import { HeldConnectionWatcher } from './held-connections.ts';
import { Sampler, type SamplerDeps } from './sampler.ts';

/** Reports the load on this host's tasks to the managers. */
export class LoadReporter {
  readonly #sampler: Sampler;
  readonly #heldConnections: HeldConnectionWatcher;

  constructor(deps: SamplerDeps & Readonly<{ meter: TrafficMeter }>) {
    this.#sampler = new Sampler(deps);
    this.#heldConnections = new HeldConnectionWatcher(deps);
  }

  /** Call this when the assignments change, and again after the data plane has applied them. */
  refresh(): void {
    this.#sampler.refresh();
    this.#heldConnections.refresh();
  }

  async close(): Promise<void> {
    await Promise.all([this.#sampler.close(), this.#heldConnections.close()]);
  }
}
