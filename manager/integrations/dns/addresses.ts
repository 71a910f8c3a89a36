// Chooses the addresses to publish, and tracks when the withdrawn ones have left the caches.

import type { Clock } from '../../../shared/clock.ts';
import type { DnsStatus } from '../../../shared/gen/shoal/v1/dns.ts';
import { publicAddressesOf } from '../../../shared/model/node/public-addresses.ts';
import { servingNodes } from '../../model/routes/dns.ts';
import type { ReadView } from '../../store/types.ts';

/** A node that has returned needs a moment to start its proxy, and can fail again. */
const SETTLE_MS = 10_000;
/** Time for a change to reach the zone's other name servers. */
const PROPAGATION_MS = 5_000;

export type Addresses = Pick<DnsStatus, 'published' | 'withdrawn'>;

/** The times are in memory, so a new leader starts every wait again. */
export class AddressBook {
  readonly #clock: Clock;
  #servingSinceMs = new Map<string, number>();
  readonly #expiresAtMs = new Map<string, number>();
  /** The longest TTL that this leader has used. */
  #ttlMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The time at which `next` can return another result without a change in the cluster. */
  get changesAtMs(): number {
    const nowMs = this.#clock.monotonicMs();
    const settled = [...this.#servingSinceMs.values()].map((sinceMs) => sinceMs + SETTLE_MS);
    return Math.min(...settled.filter((atMs) => atMs > nowMs), ...this.#expiresAtMs.values());
  }

  /** Returns the addresses to store. While no node serves, the earlier ones stay. */
  next(view: ReadView, { published, withdrawn }: Addresses): Addresses {
    const nowMs = this.#clock.monotonicMs();
    const serving = [...new Set(servingNodes(view).flatMap(publicAddressesOf))].sort();
    const sinceOf = (address: string) => this.#servingSinceMs.get(address) ?? nowMs;
    this.#servingSinceMs = new Map(serving.map((address) => [address, sinceOf(address)]));
    const settled = serving.filter(
      (address) => published.includes(address) || nowMs - sinceOf(address) >= SETTLE_MS,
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

  /** Notes that no record has the withdrawn addresses any more. */
  removed({ withdrawn }: Addresses, ttlSeconds: number): void {
    this.#ttlMs = Math.max(this.#ttlMs, 1_000 * ttlSeconds);
    const atMs = this.#clock.monotonicMs() + this.#ttlMs + PROPAGATION_MS;
    for (const address of withdrawn)
      if (!this.#expiresAtMs.has(address)) this.#expiresAtMs.set(address, atMs);
  }

  /** Notes that a record has these addresses. */
  seen(addresses: readonly string[]): void {
    for (const address of addresses) this.#expiresAtMs.delete(address);
  }
}
