import type { TrafficMeter } from '../../network/model/types.ts';
import { KnockWatch } from './knock-watch.ts';
import { Sampler, type SamplerDeps } from './sampler.ts';

/** Reports the load on this host's tasks to the managers. */
export class Signals {
  readonly #sampler: Sampler;
  readonly #knocks: KnockWatch;

  constructor(deps: SamplerDeps & Readonly<{ meter: TrafficMeter }>) {
    this.#sampler = new Sampler(deps);
    this.#knocks = new KnockWatch(deps);
  }

  /** Call this when the assignments change, and again after the data plane has applied them. */
  refresh(): void {
    this.#sampler.refresh();
    this.#knocks.refresh();
  }

  async close(): Promise<void> {
    await Promise.all([this.#sampler.close(), this.#knocks.close()]);
  }
}
