// Chooses the addresses to publish, and tracks when the withdrawn ones have left the caches.

import type { Clock } from '../../../shared/clock.ts';
import type { DnsStatus } from '../../../shared/gen/shoal/v1/dns.ts';
import { isPublic } from '../../../shared/model/network/public-address.ts';
import {
  addressesOfNode,
  recordAddresses,
  servingNodes,
  workingNodes,
} from '../../model/routes/dns.ts';
import type { ReadView } from '../../store/types.ts';

/** A node that has returned needs a moment to start its proxy, and can fail again. */
const SETTLE_MS = 10_000;
/** Each further failure multiplies that wait, because a flapping node would use up the provider's rate limit. */
const SETTLE_FACTOR = 4;
const MAX_SETTLE_MS = 900_000;
const FAILURE_MEMORY_MS = 3_600_000;
/** Time for a change to reach the zone's other name servers. */
const PROPAGATION_MS = 5_000;

export type Addresses = Pick<DnsStatus, 'published' | 'withdrawn'>;

/** Returns the addresses that belong to the cluster, in whatever name they are found. */
export function ownAddresses(view: ReadView, { published, withdrawn }: Addresses): string[] {
  const nodes = [...view.all('node')];
  const advertised = nodes.map(({ status }) => status?.address ?? '').filter(isPublic);
  const floating = view.cluster()?.spec?.floating?.addresses.map(({ address }) => address) ?? [];
  return [
    ...published,
    ...withdrawn,
    ...floating,
    ...nodes.flatMap(addressesOfNode),
    ...advertised,
  ];
}

/** The times are in memory, so a new leader starts every wait again. */
export class AddressBook {
  readonly #clock: Clock;
  /** When each serving address can be published. */
  #settledAtMs = new Map<string, number>();
  /** How often a published address has failed, without a pause of FAILURE_MEMORY_MS. */
  readonly #failures = new Map<string, Readonly<{ count: number; atMs: number }>>();
  readonly #expiresAtMs = new Map<string, number>();
  /** The longest TTL that this leader has used. */
  #ttlMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The time at which `next` can return another result without a change in the cluster. */
  get changesAtMs(): number {
    const nowMs = this.#clock.monotonicMs();
    const settled = [...this.#settledAtMs.values()];
    return Math.min(...settled.filter((atMs) => atMs > nowMs), ...this.#expiresAtMs.values());
  }

  /** Returns the addresses to store. While no node serves, the earlier ones stay. */
  next(view: ReadView, { published, withdrawn }: Addresses): Addresses {
    const nowMs = this.#clock.monotonicMs();
    const working = workingNodes(view);
    const serving = [...new Set(recordAddresses(view, servingNodes(view, working)))].sort();
    const settledAtMs = (address: string) =>
      this.#settledAtMs.get(address) ?? nowMs + this.#settleMs(address);
    this.#countFailures([...serving, ...working.flatMap(addressesOfNode)], published);
    this.#settledAtMs = new Map(serving.map((address) => [address, settledAtMs(address)]));
    const settled = serving.filter(
      (address) => published.includes(address) || nowMs >= settledAtMs(address),
    );
    const wanted = [settled, serving].find(({ length }) => length > 0) ?? published;
    const isCached = (address: string) => (this.#expiresAtMs.get(address) ?? Infinity) > nowMs;
    const gone = [...published, ...withdrawn.filter(isCached)].filter(
      (one) => !wanted.includes(one),
    );
    for (const address of this.#expiresAtMs.keys())
      if (!gone.includes(address)) this.#expiresAtMs.delete(address);
    return { published: wanted, withdrawn: [...new Set(gone)].sort() };
  }

  /** Counts the published addresses that have stopped working since the last call. A planned stop is not a failure. */
  #countFailures(working: readonly string[], published: readonly string[]): void {
    const nowMs = this.#clock.monotonicMs();
    for (const [address, { atMs }] of this.#failures)
      if (nowMs - atMs >= FAILURE_MEMORY_MS) this.#failures.delete(address);
    for (const address of published) {
      if (working.includes(address) || !this.#settledAtMs.has(address)) continue;
      const count = (this.#failures.get(address)?.count ?? 0) + 1;
      this.#failures.set(address, { count, atMs: nowMs });
    }
  }

  #settleMs(address: string): number {
    const count = this.#failures.get(address)?.count ?? 1;
    return Math.min(MAX_SETTLE_MS, SETTLE_MS * SETTLE_FACTOR ** (count - 1));
  }

  /** Notes that no record has the withdrawn addresses any more. */
  removed({ withdrawn }: Addresses, ttlSeconds: number): void {
    this.#ttlMs = Math.max(this.#ttlMs, 1_000 * ttlSeconds);
    const atMs = this.#clock.monotonicMs() + this.#ttlMs + PROPAGATION_MS;
    for (const address of withdrawn)
      if (!this.#expiresAtMs.has(address)) this.#expiresAtMs.set(address, atMs);
  }

  /** Notes that a record or a DNS server has these addresses. */
  seen(addresses: readonly string[]): void {
    for (const address of addresses) this.#expiresAtMs.delete(address);
  }
}
