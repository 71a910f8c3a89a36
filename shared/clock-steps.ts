import type { Clock } from './clock.ts';

/** Smaller differences between wall times are ordinary skew, and are not corrected. */
export const CLOCK_TOLERANCE_MS = 1_000;
/** Maximum number of remembered steps. */
const MAX_STEPS = 32;

/** Converts a recorded wall time to the current clock. See `ClockSteps.adjust`. */
export type AdjustTime = (atMs: number) => number;

/** Reports whether a recorded time lies in the future, so that a different or since corrected clock must have recorded it. */
export function isFuture(atMs: number, nowMs: number): boolean {
  return atMs > nowMs + CLOCK_TOLERANCE_MS;
}

/** Converts a deadline to the current clock. `setAtMs` is the recorded time at which the deadline was computed. */
export function adjustDeadline(adjust: AdjustTime, deadlineMs: number, setAtMs: number): number {
  return deadlineMs + adjust(setAtMs) - setAtMs;
}

/** A period without a step. `offsetMs` is wall time minus monotonic time, and the bounds are wall times. */
type Period = Readonly<{ offsetMs: number; fromMs: number; untilMs: number }>;

/**
 * Detects steps of the wall clock by comparing it with the monotonic clock, and converts wall times from before a step.
 * It knows only the steps since its creation, and needs no timer. A suspend of the host counts as a forward step.
 */
export class ClockSteps {
  readonly #clock: Clock;
  /** Monotonic times of the creation and of the latest sample. */
  readonly #createdMs: number;
  #sampledMs: number;
  #offsetMs: number;
  #takenOffsetMs: number;
  #fromMs = Number.NEGATIVE_INFINITY;
  /** The periods before the current one, newest first. */
  #earlier: readonly Period[] = [];

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#createdMs = clock.monotonicMs();
    this.#sampledMs = this.#createdMs;
    this.#offsetMs = Math.round(clock.now() - this.#createdMs);
    this.#takenOffsetMs = this.#offsetMs;
  }

  /** When this object was created, on the current clock. */
  get createdAtMs(): number {
    return Math.floor(this.#createdMs) + this.#offsetMs;
  }

  /** Returns the sum of the steps since the previous call. It is negative if the clock was set back. */
  take(): number {
    this.#sample();
    const byMs = this.#offsetMs - this.#takenOffsetMs;
    this.#takenOffsetMs = this.#offsetMs;
    return byMs;
  }

  /**
   * Converts the recorded time of a past event to the current clock, so that its distance from now is the time that has
   * really passed. If the clock has shown that time twice, the later occurrence counts. A time that this clock has never
   * reached counts as the creation of this object, so a wait that starts at that time still ends.
   */
  readonly adjust: AdjustTime = (atMs) => {
    const nowMs = this.#sample();
    const isPast = !isFuture(atMs, nowMs);
    if (isPast && atMs >= this.#fromMs) return atMs;
    const period = this.#earlier.find(({ fromMs, untilMs }) => fromMs <= atMs && atMs <= untilMs);
    if (period !== undefined) return atMs + this.#offsetMs - period.offsetMs;
    return isPast ? atMs : this.createdAtMs;
  };

  /** Returns the wall time. */
  #sample(): number {
    const beforeMs = this.#clock.monotonicMs();
    const nowMs = this.#clock.now();
    if (Math.abs(nowMs - beforeMs - this.#offsetMs) > CLOCK_TOLERANCE_MS) {
      // A thread that was descheduled between the two readings would see a step that did not happen.
      if (this.#clock.monotonicMs() - beforeMs > CLOCK_TOLERANCE_MS / 10) return nowMs;
      // The step happened at some time since the previous sample, so both periods include that whole interval.
      const untilMs = Math.ceil(beforeMs) + this.#offsetMs + 1;
      const ended = { offsetMs: this.#offsetMs, fromMs: this.#fromMs, untilMs };
      this.#earlier = [ended, ...this.#earlier].slice(0, MAX_STEPS);
      this.#offsetMs = Math.round(nowMs - beforeMs);
      this.#fromMs = Math.floor(this.#sampledMs) + this.#offsetMs - 1;
    }
    this.#sampledMs = beforeMs;
    return nowMs;
  }
}
