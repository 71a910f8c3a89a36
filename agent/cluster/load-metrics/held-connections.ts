import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { Knock, TaskSamples } from '../../../shared/gen/shoal/v1/autoscale.ts';
import type { Log } from '../../../shared/log.ts';
import type { HeldConnections, TrafficMeter } from '../../network/model/types.ts';

/**
 * Poll interval. A client retransmits its SYN after one second, so its connection attempt must be reported early in
 * that second for a task to be ready for the retransmission.
 */
const POLL_MS = 200;

export type HeldConnectionWatcherDeps = Readonly<{
  meter: Pick<TrafficMeter, 'isHolding' | 'heldConnections'>;
  send(samples: TaskSamples): void;
  clock: Clock;
  log: Log;
}>;

/**
 * Reports connection attempts to services that have no tasks, so that the managers can wake them up. It polls only
 * while connections to some service are being held. Each poll costs 0.3 ms (idle machine) to 1.4 ms (busy machine) of
 * CPU time for the host and for each network with such a service.
 */
export class HeldConnectionWatcher {
  readonly #deps: HeldConnectionWatcherDeps;
  readonly #shutdown = new AbortController();
  #totals: ReadonlyMap<string, number> = new Map();
  #loop: Promise<void> | undefined;

  constructor(deps: HeldConnectionWatcherDeps) {
    this.#deps = deps;
  }

  /** Starts polling if necessary. Call it when the set of held services may have changed. */
  refresh(): void {
    if (this.#loop !== undefined || this.#shutdown.signal.aborted) return;
    if (!this.#deps.meter.isHolding) return;
    this.#loop = this.#run().finally(() => {
      this.#loop = undefined;
    });
  }

  async close(): Promise<void> {
    this.#shutdown.abort();
    await this.#loop;
  }

  async #run(): Promise<void> {
    const { clock, log, meter, send } = this.#deps;
    const { signal } = this.#shutdown;
    while (meter.isHolding && !signal.aborted) {
      try {
        const found = newConnections(this.#totals, await meter.heldConnections());
        this.#totals = found.totals;
        if (found.knocks.length > 0) send({ samples: [], knocks: found.knocks });
      } catch (error) {
        log.warn('failed to check for connections to services that are scaled to zero', {
          error: messageOf(error),
        });
      }
      await sleepOrAbort(clock, POLL_MS, signal);
    }
    this.#totals = new Map();
  }
}

/**
 * Returns the connection attempts per service since the last poll. A counter that is new or has decreased (because it
 * was recreated) counts in full.
 */
export function newConnections(
  before: ReadonlyMap<string, number>,
  now: readonly HeldConnections[],
): { totals: Map<string, number>; knocks: Knock[] } {
  const totals = new Map<string, number>();
  const services = new Map<string, number>();
  for (const { key, serviceId, total } of now) {
    totals.set(key, total);
    const last = before.get(key) ?? 0;
    const more = total >= last ? total - last : total;
    if (more > 0) services.set(serviceId, (services.get(serviceId) ?? 0) + more);
  }
  const held = [...services].map(([serviceId, connections]) => ({ serviceId, connections }));
  return { totals, knocks: held };
}
