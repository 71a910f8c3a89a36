import type { Clock, Timer } from '../../../shared/clock.ts';

const POLL_MS = 1_000;
const QUIET_MS = 30_000;
const MAX_WAIT_MS = 600_000;
/** Fraction of one CPU above which a process counts as working. A process that is only waiting uses about 1%. */
const WORKING_SHARE = 0.2;

/**
 * A timeout for a starting process. A slow or busy host may need minutes for work that takes a second elsewhere. The
 * short timeout therefore runs only while the process is idle, which suggests that it is stuck waiting.
 */
export class StartLimit {
  readonly #late = new AbortController();
  readonly #clock: Clock;
  readonly #demandMs: () => number;
  #timer: Timer;
  #quietMs = 0;

  /** `demandMs` returns the total CPU time that the process has used or waited for. */
  constructor(clock: Clock, demandMs: () => number) {
    this.#clock = clock;
    this.#demandMs = demandMs;
    this.#timer = this.#poll(clock.monotonicMs(), clock.monotonicMs(), demandMs());
  }

  /** Aborts when the timeout expires. */
  get signal(): AbortSignal {
    return this.#late.signal;
  }

  end(): void {
    this.#timer.cancel();
  }

  #poll(startMs: number, lastMs: number, lastDemandMs: number): Timer {
    return this.#clock.after(POLL_MS, () => {
      const nowMs = this.#clock.monotonicMs();
      const demandMs = this.#demandMs();
      const isWorking = demandMs - lastDemandMs >= (nowMs - lastMs) * WORKING_SHARE;
      this.#quietMs = isWorking ? 0 : this.#quietMs + nowMs - lastMs;
      const waitedMs = nowMs - startMs;
      if (this.#quietMs >= QUIET_MS || waitedMs >= MAX_WAIT_MS) {
        this.#late.abort(new Error(`not ready after ${Math.round(waitedMs / 1_000)} s`));
      } else this.#timer = this.#poll(startMs, nowMs, demandMs);
    });
  }
}
