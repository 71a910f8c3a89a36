import { doubledMs } from '../../../shared/async/backoff.ts';
import { type Clock, sleep, type Timer } from '../../../shared/clock.ts';
import { isShoalError } from '../../../shared/errors.ts';

/**
 * Delay before slow preparation steps, such as an image pull, are reported. Most tasks are prepared within this time.
 */
const SHOWN_AFTER_MS = 5_000;

/** Reports the reason why a step has to be retried. */
export type Note = (why: string) => void;

/**
 * Reports the steps that are delaying a task's start. A step that is being retried is reported immediately, and other
 * steps once they are slow. Otherwise an operator would only see "preparing".
 */
export class Preparation {
  readonly #clock: Clock;
  readonly #report: (steps: string) => void;
  /** Maps each active step to its last error, or '' if it has not failed. */
  readonly #steps = new Map<string, string>();
  #timer: Timer | undefined;
  #isShown = false;

  constructor(clock: Clock, report: (steps: string) => void) {
    this.#clock = clock;
    this.#report = report;
  }

  /** Runs `work` as a step. `step` describes it, as in "pulling image web:1". */
  async during<T>(step: string, work: (note: Note) => Promise<T>): Promise<T> {
    this.#steps.set(step, '');
    this.#timer ??= this.#clock.after(SHOWN_AFTER_MS, () => this.#reportProgress());
    try {
      return await work((why) => {
        if (this.#steps.get(step) === why) return;
        this.#steps.set(step, why);
        this.#reportProgress();
      });
    } finally {
      this.#steps.delete(step);
      if (this.#isShown) this.#reportProgress();
    }
  }

  end(): void {
    this.#timer?.cancel();
    this.#steps.clear();
  }

  #reportProgress(): void {
    if (this.#steps.size === 0) return;
    this.#isShown = true;
    this.#report([...this.#steps].map(([step, why]) => step + (why && `: ${why}`)).join('; '));
  }
}

export const RETRY_DELAYS = { firstMs: 200, lastMs: 10_000 };

/**
 * Retries `attempt` on `unavailable` errors, such as a missing network or a containerd outage, until it succeeds or
 * `signal` aborts.
 */
export async function whileUnavailable<T>(
  clock: Clock,
  attempt: () => Promise<T>,
  note: Note | undefined,
  signal: AbortSignal,
): Promise<T> {
  for (let failures = 1; ; failures += 1) {
    signal.throwIfAborted();
    try {
      return await attempt();
    } catch (error) {
      if (!isShoalError(error, 'unavailable')) throw error;
      note?.(error.message);
      await sleep(clock, doubledMs(failures, RETRY_DELAYS), signal);
    }
  }
}
