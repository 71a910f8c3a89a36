import type { Clock } from '../../../shared/clock.ts';
import { lruCache } from '../../../shared/lru-cache.ts';
import type { MessageInfo } from './wire.ts';

/** Maximum time that a response is cached. This limits how long a container can see an outdated DNS record. */
const MAX_TTL_SECONDS = 60;
/** TTL for NXDOMAIN and NODATA responses that do not specify one. */
const NEGATIVE_TTL_SECONDS = 5;
const MAX_ENTRIES = 2_000;
/** Maximum size of a key plus its response. */
const MAX_ENTRY_BYTES = 4096;

export type CachedMessage = Readonly<{ bytes: Uint8Array; facts: MessageInfo }>;

/** Caches upstream responses for their TTL. When the cache is full, the least recently used entry is evicted. */
export class MessageCache {
  readonly #clock: Clock;
  readonly #entries = lruCache<CachedMessage & { storedMs: number; untilMs: number }>(MAX_ENTRIES);

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get(key: string): (CachedMessage & { ageSeconds: number }) | undefined {
    const entry = this.#entries.get(key);
    if (entry === undefined) return undefined;
    const nowMs = this.#clock.monotonicMs();
    if (nowMs >= entry.untilMs) {
      this.#entries.delete(key);
      return undefined;
    }
    const ageSeconds = Math.floor((nowMs - entry.storedMs) / 1000);
    return { bytes: entry.bytes, facts: entry.facts, ageSeconds };
  }

  /** Caches a NOERROR or NXDOMAIN response. Failures and truncated responses are not cached. */
  put(key: string, message: CachedMessage): void {
    const { bytes, facts } = message;
    if (key.length + bytes.length > MAX_ENTRY_BYTES) return;
    if (facts.truncated || (facts.code !== 0 && facts.code !== 3)) return;
    const ttl = Math.min(facts.ttlSeconds ?? NEGATIVE_TTL_SECONDS, MAX_TTL_SECONDS);
    if (ttl <= 0) return;
    const storedMs = this.#clock.monotonicMs();
    this.#entries.set(key, { ...message, storedMs, untilMs: storedMs + ttl * 1000 });
  }
}
