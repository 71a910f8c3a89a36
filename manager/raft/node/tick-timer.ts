import type { Clock, Timer } from '../../../shared/clock.ts';

/**
 * A tick that is late by more than this fraction of a tick counts as a stall and invalidates the leader lease. The
 * lease has a safety margin of only two ticks, one for members whose ticks are out of phase and one for clock drift.
 */
const LATE_TICK = 0.25;

export type TickEvents = Readonly<{
  tick: () => void;
  /** Called when time passed without ticks because the process was paused or the thread was busy. */
  stalled: () => void;
  /** Returns the number of ticks until the next one that triggers an action. */
  dueTick: () => number;
}>;

/**
 * Generates Raft ticks from a real clock and detects stalls. The thread sleeps until a tick can trigger an action. The
 * skipped ticks are delivered then, or earlier when input arrives, so the result is the same as with a periodic timer.
 * A wake-up costs 0.1 to 0.5 ms of CPU, ten times as much as a tick.
 */
export class TickTimer {
  readonly #clock: Clock;
  readonly #tickMs: number;
  readonly #events: TickEvents;
  /** Maximum number of ticks delivered after a pause. */
  readonly #maxLate: number;
  #timer: Timer | undefined;
  /** Scheduled times of the last delivered tick and of the tick that the timer is waiting for. */
  #lastMs = Number.POSITIVE_INFINITY;
  #dueMs = Number.POSITIVE_INFINITY;
  #isDelivering = false;

  /** Set `maxLate` to the heartbeat interval in ticks, so that a leader sends a heartbeat right after a pause. */
  constructor(clock: Clock, tickMs: number, maxLate: number, events: TickEvents) {
    this.#clock = clock;
    this.#tickMs = tickMs;
    this.#maxLate = maxLate;
    this.#events = events;
  }

  start(): void {
    this.#lastMs = this.#clock.monotonicMs();
    this.#arm();
  }

  stop(): void {
    this.#timer?.cancel();
    this.#dueMs = Number.POSITIVE_INFINITY;
  }

  /**
   * Delivers skipped ticks or reports a stall. Call it before processing input, so that the input sees the current
   * time. In particular, a read must not use a lease that expired during a pause.
   */
  catchUp(): void {
    if (this.#isDelivering || this.#dueMs === Number.POSITIVE_INFINITY) return;
    const nowMs = this.#clock.monotonicMs();
    if (this.#isLate(nowMs)) {
      this.#events.stalled();
      return;
    }
    // Do not deliver the tick that triggers an action. The timer delivers it later, because this input may prevent the
    // timeout that the tick would cause.
    const untilMs = Math.min(nowMs, this.#dueMs - this.#tickMs);
    this.#deliver(Math.floor((untilMs - this.#lastMs) / this.#tickMs + ROUNDING));
  }

  /** Reschedules the timer. Call it after anything that may have changed the next due tick. */
  settle(): void {
    if (this.#isDelivering || this.#dueMs === Number.POSITIVE_INFINITY) return;
    const laterMs = this.#nextDueMs() - this.#dueMs;
    // Keep the timer if its deadline moved only slightly later. Under load, every message moves the deadline.
    const isNear = laterMs < this.#tickMs * (this.#maxLate - ROUNDING);
    if (laterMs >= -this.#tickMs * ROUNDING && isNear) return;
    this.#timer?.cancel();
    this.#arm();
  }

  #arm(): void {
    this.#dueMs = this.#nextDueMs();
    const delayMs = Math.max(0, this.#dueMs - this.#clock.monotonicMs());
    this.#timer = this.#clock.after(delayMs, () => this.#fire());
  }

  #nextDueMs(): number {
    return this.#lastMs + this.#events.dueTick() * this.#tickMs;
  }

  #fire(): void {
    const nowMs = this.#clock.monotonicMs();
    if (this.#isLate(nowMs)) this.#events.stalled();
    const ticks = Math.round((this.#dueMs - this.#lastMs) / this.#tickMs);
    // Ticks follow a fixed schedule so that they do not drift. Ticks missed during a pause are dropped, because time in
    // which this node could not receive must not count as silence from its peers.
    const hasPaused = nowMs - this.#dueMs >= this.#tickMs;
    this.#deliver(hasPaused ? Math.min(ticks, this.#maxLate) : ticks);
    if (hasPaused) this.#lastMs = nowMs;
    if (this.#dueMs !== Number.POSITIVE_INFINITY) this.#arm();
  }

  #deliver(ticks: number): void {
    this.#isDelivering = true;
    for (let i = 0; i < ticks; i++) {
      this.#lastMs += this.#tickMs;
      this.#events.tick();
    }
    this.#isDelivering = false;
  }

  #isLate(nowMs: number): boolean {
    return nowMs - this.#dueMs > this.#tickMs * LATE_TICK;
  }
}

/** Tolerance for floating-point errors, as a fraction of a tick. */
const ROUNDING = 1e-6;
