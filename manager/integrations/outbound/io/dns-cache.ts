import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import type { Clock } from '../../../../shared/clock.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { lruCache } from '../../../../shared/lru-cache.ts';

const TTL_MS = 10_000;
/** Maximum concurrent lookups. Each occupies one of the four libuv threads, which file I/O also needs. */
const MAX_CONCURRENT_LOOKUPS = 2;
const MAX_NAMES = 1_000;

type Entry = { address: string; expiresMs: number };

/**
 * A DNS cache on top of the system resolver, so that the hosts file applies. Concurrent lookups of a name are merged.
 * Results are cached for ten seconds, or longer if refreshing fails, so that a DNS outage does not fail a working
 * source.
 */
export class DnsCache {
  readonly #clock: Clock;
  readonly #entries = lruCache<Entry>(MAX_NAMES);
  readonly #pending = new Map<string, Promise<string>>();
  #freeSlots = MAX_CONCURRENT_LOOKUPS;
  readonly #waiting: (() => void)[] = [];

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Resolves a host name, preferring IPv4. Rejects with ShoalError `unavailable`. */
  async addressOf(host: string): Promise<string> {
    if (isIP(host) !== 0) return host;
    const cached = this.#entries.get(host);
    if (cached !== undefined && cached.expiresMs > this.#clock.monotonicMs()) return cached.address;
    const pending = this.#pending.get(host) ?? this.#startLookup(host);
    if (cached === undefined) return await pending;
    // Return the stale address and refresh it in the background.
    pending.catch(() => undefined);
    return cached.address;
  }

  #startLookup(host: string): Promise<string> {
    const pending = this.#lookUp(host).finally(() => this.#pending.delete(host));
    this.#pending.set(host, pending);
    return pending;
  }

  async #lookUp(host: string): Promise<string> {
    if (this.#freeSlots > 0) this.#freeSlots -= 1;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    try {
      const { address } = await lookup(host, { order: 'ipv4first' });
      this.#store(host, address);
      return address;
    } catch (error) {
      const code = error instanceof Error && 'code' in error ? String(error.code) : 'no response';
      throw new ShoalError('unavailable', `cannot resolve host name ${host} (${code})`, {
        cause: error,
      });
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) this.#freeSlots += 1;
      else next();
    }
  }

  #store(host: string, address: string): void {
    this.#entries.set(host, { address, expiresMs: this.#clock.monotonicMs() + TTL_MS });
  }
}
