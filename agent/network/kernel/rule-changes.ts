import type { Clock, Timer } from '../../../shared/clock.ts';

/** `changed` means that another tool's rules changed. `lost` means that Shoal's own rules were deleted. */
export type RuleChange = 'changed' | 'lost';

/** Debounce delay, because loading a firewall takes several transactions. */
const DEBOUNCE_MS = 100;
/**
 * Minimum interval between notifications. Some tools change rules constantly, and each check costs tens of
 * milliseconds.
 */
const MIN_INTERVAL_MS = 2_000;

/** Debounces and rate-limits firewall change notifications, so that listeners can check the kernel after each one. */
export class RuleChanges {
  readonly #clock: Clock;
  readonly #listeners = new Set<(change: RuleChange) => void>();
  #pending: RuleChange | undefined;
  #timer: Timer | undefined;
  #lastMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Adds a listener and returns a function that removes it. */
  listen(listener: (change: RuleChange) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  notice(change: RuleChange): void {
    this.#pending = this.#pending === 'lost' ? 'lost' : change;
    if (this.#timer !== undefined) return;
    const now = this.#clock.monotonicMs();
    const delayMs = Math.max(DEBOUNCE_MS, this.#lastMs + MIN_INTERVAL_MS - now);
    this.#timer = this.#clock.after(delayMs, () => {
      const what = this.#pending;
      this.#timer = undefined;
      this.#pending = undefined;
      this.#lastMs = this.#clock.monotonicMs();
      if (what !== undefined) for (const listener of this.#listeners) listener(what);
    });
  }

  close(): void {
    this.#timer?.cancel();
    this.#listeners.clear();
  }
}
