/** A heartbeat gap above this number of periods counts as late. Shorter gaps are normal timer and network jitter. */
const LATE_PERIODS = 1.5;
/** Milliseconds added to the timeout for each millisecond by which heartbeats were recently late. */
const MARGIN_PER_LATE_MS = 2;
/** Maximum failure timeout, as a multiple of the timeout for a sender whose heartbeats are on time. */
const MAX_FACTOR = 2;
/** The half-life of the longest recorded gap, in heartbeat periods. */
const HALF_LIFE_PERIODS = 10;
/**
 * A gap above this number of periods is an outage. It is ignored, because it does not reflect the sender's normal
 * jitter.
 */
const ABSENT_PERIODS = 8;

/**
 * Tracks the regularity of one sender's heartbeats, to compute an adaptive failure timeout. On a busy host the gaps
 * grow long while the sender is still alive, so they indicate how much silence to tolerate. The longest gap is used
 * instead of the mean and deviation, because CPU starvation comes in bursts that a mean would hide.
 */
export class AdaptiveTimeout {
  #lastHeartbeatMs: number | undefined;
  #longestMs = 0;

  /** Records a heartbeat. Duplicate and out-of-order heartbeats have no effect. */
  heard(atMs: number, periodMs: number): void {
    const gapMs = this.#lastHeartbeatMs === undefined ? 0 : atMs - this.#lastHeartbeatMs;
    if (gapMs < 0) return;
    this.#lastHeartbeatMs = atMs;
    if (gapMs > ABSENT_PERIODS * periodMs) return;
    const decayed = this.#longestMs * 0.5 ** (gapMs / (HALF_LIFE_PERIODS * periodMs));
    this.#longestMs = Math.max(gapMs, decayed);
  }

  /** Records that all heartbeats up to `atMs` were on time, when their exact times are unknown. */
  punctualUntil(atMs: number, periodMs: number): void {
    const passedMs = atMs - (this.#lastHeartbeatMs ?? atMs);
    if (passedMs < 0) return;
    this.#lastHeartbeatMs = atMs;
    this.#longestMs *= 0.5 ** (passedMs / (HALF_LIFE_PERIODS * periodMs));
  }

  /** Returns the failure timeout, which is `minMs` for a regular sender and at most twice that. */
  timeoutMs(minMs: number, periodMs: number): number {
    const lateMs = Math.max(0, this.#longestMs - LATE_PERIODS * periodMs);
    return Math.min(MAX_FACTOR * minMs, minMs + Math.round(MARGIN_PER_LATE_MS * lateMs));
  }
}
