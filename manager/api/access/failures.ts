import { doubledMs } from '../../../shared/async/backoff.ts';
import type { Clock } from '../../../shared/clock.ts';

const LOCKOUT = { firstMs: 1_000, lastMs: 60_000 };
const ENTRY_TTL_MS = 15 * 60_000;
const MAX_KEYS = 10_000;

type Entry = { failures: number; lastMs: number };

/**
 * Throttles password guessing. After `freeTries` failures, each further attempt must wait twice as long as the previous
 * one. The counters are kept only in the leader's memory, so a new leader starts from zero.
 */
export class SignInThrottle {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #entries = new Map<string, Entry>();

  readonly #freeAttempts: number;

  constructor(clock: Pick<Clock, 'monotonicMs'>, freeTries: number) {
    this.#clock = clock;
    this.#freeAttempts = freeTries;
  }

  /**
   * Returns how long the next sign-in attempt for `key`, a user name or client address, must wait, or 0 if it can
   * proceed.
   */
  waitMs(key: string): number {
    const entry = this.#entries.get(key);
    if (entry === undefined || entry.failures < this.#freeAttempts) return 0;
    const pause = doubledMs(entry.failures - this.#freeAttempts + 1, LOCKOUT);
    return Math.max(0, entry.lastMs + pause - this.#clock.monotonicMs());
  }

  failed(key: string): void {
    const now = this.#clock.monotonicMs();
    const before = this.#entries.get(key);
    const isRecent = before !== undefined && now - before.lastMs < ENTRY_TTL_MS;
    this.#entries.delete(key); // Move the key to the end of the map's eviction order.
    this.#entries.set(key, { failures: isRecent ? before.failures + 1 : 1, lastMs: now });
    for (const [oldest] of this.#entries) {
      if (this.#entries.size <= MAX_KEYS) break;
      this.#entries.delete(oldest);
    }
  }

  succeeded(key: string): void {
    this.#entries.delete(key);
  }
}
