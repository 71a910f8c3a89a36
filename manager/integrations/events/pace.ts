// The rules for when an alert sink gets its next message.

/**
 * After a burst, a sink gets one message per interval. Messages without a critical alert can use only the first half of
 * the burst, so they never delay one. In the same way, messages with only deployments leave some of that half to the
 * warnings. That is at most 250 messages per day, which is the limit of ntfy.sh.
 */
const BURST = { deployment: 7, ordinary: 10, critical: 20 };
const INTERVAL_MS = 380_000;
const REPEAT_MS = 86_400_000;

/** A token bucket for the messages of one sink. Its times are monotonic. */
export class MessageBudget {
  /** When the whole burst is available again. */
  #fullAtMs = Number.NEGATIVE_INFINITY;

  /** Returns the time until the next message is allowed, which is zero or negative if it is allowed now. */
  waitMs(urgency: keyof typeof BURST, nowMs: number): number {
    return this.#fullAtMs - (BURST[urgency] - 1) * INTERVAL_MS - nowMs;
  }

  spend(nowMs: number): void {
    this.#fullAtMs = Math.max(this.#fullAtMs, nowMs) + INTERVAL_MS;
  }
}

/**
 * Returns the time until the critical alerts are repeated, or infinity if there are none. All of them share one message
 * per day. `beganAtMs` has the time of each alert's first message, and `repeatedAtMs` that of the last repetition.
 */
export function repeatInMs(
  beganAtMs: readonly number[],
  repeatedAtMs: number,
  nowMs: number,
): number {
  // A time in the far future was stored before the clock was corrected. It must not suppress the repetition.
  const plausible = (atMs: number) => (atMs > nowMs + REPEAT_MS ? 0 : atMs);
  const oldestMs = beganAtMs.reduce(
    (oldest, atMs) => Math.min(oldest, plausible(atMs)),
    Number.POSITIVE_INFINITY,
  );
  return Math.max(oldestMs, plausible(repeatedAtMs)) + REPEAT_MS - nowMs;
}
