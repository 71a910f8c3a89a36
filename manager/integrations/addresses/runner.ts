import type { AddressStatus } from '../../../shared/gen/shoal/v1/address.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { type LoopBody, type Round, runLeaderLoop } from '../../model/loop/loop.ts';
import { WakeSignal } from '../../model/loop/wake-signal.ts';
import {
  activeAddresses,
  addressStatusOf,
  standingsOf,
} from '../../model/routes/floating-addresses.ts';
import { updateAction } from '../../store/tables.ts';
import type { ChangeBatch } from '../../store/types.ts';
import { Routing, type RoutingDeps } from './routing.ts';
import { step } from './step.ts';

export type AddressDeps = RoutingDeps;

const POLL_MS = 500;

/** Runs the leader loop that keeps each floating address on one node, until `signal` aborts. */
export async function runAddresses(deps: AddressDeps, signal: AbortSignal): Promise<void> {
  const loop = new AddressLoop(deps);
  await Promise.all([runLeaderLoop(deps, loop, signal), loop.callProviders(signal)]);
}

class AddressLoop implements LoopBody {
  readonly name = 'addresses';
  readonly #deps: AddressDeps;
  readonly #routing: Routing;
  readonly #providersDue = new WakeSignal();
  #wake: () => void = () => undefined;
  /** When each wait of the last round began. */
  #waits = new Map<string, number>();
  #moves: AddressStatus[] = [];

  constructor(deps: AddressDeps) {
    this.#deps = deps;
    this.#routing = new Routing(deps, () => this.#wake());
  }

  start(wake: () => void): void {
    this.#wake = wake;
  }

  onCommit({ changes }: ChangeBatch): boolean {
    const cluster = this.#deps.store.cluster();
    if (!cluster?.spec?.floating?.addresses.length && !cluster?.floating.length) return false;
    return changes.some(({ table }) => table === 'cluster' || table === 'node');
  }

  decide(): Round {
    const { store, clock } = this.#deps;
    const cluster = store.cluster();
    if (cluster === undefined) return { units: [] };
    const [nowMs, earlier] = [clock.monotonicMs(), this.#waits];
    this.#waits = new Map();
    const floating = activeAddresses(store).map((spec) =>
      step(addressStatusOf(cluster, spec.address), {
        standings: standingsOf(store, spec.address),
        generation: store.index + 1,
        route: spec.provider === '' ? undefined : this.#routing.routeOf(spec),
        elapsedMs: (name) => {
          const key = `${spec.address} ${name}`;
          const sinceMs = earlier.get(key) ?? nowMs;
          this.#waits.set(key, sinceMs);
          return nowMs - sinceMs;
        },
      }),
    );
    this.#moves = floating.filter(
      ({ address, holderId }) => holderId !== addressStatusOf(cluster, address).holderId,
    );
    const isSame = sameValue(floating, cluster.floating);
    return {
      units: isSame ? [] : [[updateAction('cluster', { ...cluster, floating })]],
      wakeInMs: this.#waits.size > 0 ? POLL_MS : undefined,
    };
  }

  committed(): boolean {
    for (const { address, holderId } of this.#moves)
      this.#deps.log.info('floating address assigned', { address, node: holderId });
    this.#providersDue.notify();
    return false;
  }

  failed(): void {
    // The next round computes everything again.
  }

  /** Runs beside the rounds, so that a slow provider delays no decision. */
  async callProviders(signal: AbortSignal): Promise<void> {
    const { clock } = this.#deps;
    while (!signal.aborted) {
      const dueAtMs = await this.#routing.pass(signal).catch((error: unknown) => {
        if (!signal.aborted) throw error;
        return Infinity;
      });
      const delayMs = Math.max(0, dueAtMs - clock.monotonicMs());
      const timer =
        delayMs === Infinity ? undefined : clock.after(delayMs, () => this.#providersDue.notify());
      await this.#providersDue.wait(signal);
      timer?.cancel();
    }
  }
}
