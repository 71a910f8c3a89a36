import type { Clock, Timer } from './clock.ts';

/** Interval at which the clock samples the time while it is in use. A late sample means that the thread was stalled. */
const SAMPLE_INTERVAL_MS = 500;
/** Maximum time by which this clock advances between two samples of the underlying clock. */
const STRIDE_MS = 750;
/** A timer that fires this late may be running ahead of messages that arrived during a stall and are still unread. */
const LATE_MS = 50;
/**
 * Grace period after the thread was stalled, for reading pending messages and receiving responses to earlier requests.
 */
const SETTLE_MS = 250;

/**
 * A clock that counts only the time in which this thread was able to run. Use it for failure detectors. A thread that
 * is descheduled, stopped or blocked reads no messages, so with a normal clock all of its peers would appear to have
 * timed out.
 *
 * - A stall of any length counts as at most `STRIDE_MS`. A 3 s timeout therefore expires after at most five samples,
 *   even on a machine that is always busy.
 * - After a stall, a timer is postponed so that pending messages are read first. Each timer is postponed at most once.
 *
 * Its monotonic times are comparable only with each other, and not with those of the underlying clock.
 */
class StallAwareClock implements Clock {
  readonly #clock: Clock;
  #ownMs: number;
  #sampledMs: number;
  #stalledMs = Number.NEGATIVE_INFINITY;
  #sampleTimer: Timer | undefined;
  #waiting = 0;
  #wasRead = false;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#sampledMs = clock.monotonicMs();
    this.#ownMs = this.#sampledMs;
  }

  now(): number {
    return this.#clock.now();
  }

  monotonicMs(): number {
    this.#advance();
    this.#wasRead = true;
    this.#sampleTimer ??= this.#nextSample();
    return this.#ownMs;
  }

  after(delayMs: number, fn: () => void): Timer {
    const dueMs = this.monotonicMs() + delayMs;
    let hasSettled = false;
    let timer: Timer;
    const arm = (waitMs: number) => {
      const wakeMs = this.#clock.monotonicMs() + waitMs;
      timer = this.#clock.after(waitMs, () => {
        const leftMs = dueMs - this.monotonicMs();
        if (leftMs > 0) {
          arm(Math.max(1, leftMs));
          return;
        }
        if (!hasSettled && this.#hasPaused(wakeMs)) {
          hasSettled = true;
          arm(SETTLE_MS);
          return;
        }
        end();
        fn();
      });
    };
    let isOver = false;
    const end = () => {
      if (!isOver) this.#waiting--;
      isOver = true;
    };
    this.#waiting++;
    arm(delayMs);
    return {
      cancel: () => {
        timer.cancel();
        end();
        if (this.#waiting > 0) return;
        this.#advance();
        this.#sampleTimer?.cancel();
        this.#sampleTimer = undefined;
      },
    };
  }

  #hasPaused(wakeMs: number): boolean {
    const nowMs = this.#clock.monotonicMs();
    return nowMs - wakeMs > LATE_MS || nowMs - this.#stalledMs < SETTLE_MS;
  }

  #advance(): void {
    const nowMs = this.#clock.monotonicMs();
    const passedMs = nowMs - this.#sampledMs;
    this.#sampledMs = nowMs;
    // A stall can be detected only while sampling is active.
    const isStall = this.#sampleTimer !== undefined && passedMs > STRIDE_MS;
    if (isStall) this.#stalledMs = nowMs;
    this.#ownMs += isStall ? STRIDE_MS : passedMs;
  }

  #nextSample(): Timer {
    return this.#clock.after(SAMPLE_INTERVAL_MS, () => {
      this.#advance();
      const isUsed = this.#waiting > 0 || this.#wasRead;
      this.#wasRead = false;
      this.#sampleTimer = isUsed ? this.#nextSample() : undefined;
    });
  }
}

const known = new WeakMap<Clock, Clock>();

/** Returns the stall-aware clock for the thread in which the timers of `clock` fire. All callers share one instance. */
export function stallAwareClock(clock: Clock): Clock {
  const present = known.get(clock);
  if (present !== undefined) return present;
  const created = new StallAwareClock(clock);
  known.set(clock, created);
  known.set(created, created);
  return created;
}
