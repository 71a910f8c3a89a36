import type { TaskReading } from './types.ts';

/** A task keeps this much work as its backlog, so that it is never idle while requests wait in the proxy. */
const TARGET = { seconds: 0.4, requests: 2 } as const;
/** A limit begins if the backlog exceeds the target by more than this many requests. Smaller backlogs form by chance. */
const CHANCE = 4;
/** A limit ends after this time without a backlog, or without a waiting request. */
const RELEASE_S = 2;

/** The maximum number of requests that one proxy sends to one task at once. */
export class TaskLimit {
  /** Infinite while the task has no limit. */
  limit: number;
  /** Whether the task has a limit and a backlog. */
  isFull = false;
  /** Whether the task's responses measure its capacity. */
  isSaturated = false;
  /** Whether a large backlog drains whose clients have left, so that the task serves nobody. */
  isBuried = false;
  /** Recent requests per second. Those that the task takes from its backlog omit quick responses, which can have bypassed it. */
  readonly #rates = { responses: 0, taken: 0 };
  /** The last increase of the limit. */
  #step = 0;
  /** Whether a large backlog drains that quick responses have overtaken, as static files do in nginx. */
  #isOvertaken = false;
  /** The seconds since the last backlog, waiting request and slow request. */
  readonly #since = { backlog: 0, waiting: 0, slow: Infinity };

  constructor(limit: number) {
    this.limit = limit;
  }

  /** Whether the task's node is asked for the backlog. A task that answers quickly causes no queries. */
  get isWatched(): boolean {
    return this.limit < Infinity || this.#since.slow < RELEASE_S;
  }

  update(reading: TaskReading, seconds: number, isWaiting: boolean): void {
    const { active, sent, responses, slow, abandoned, backlog } = reading;
    const excess = backlog - this.#target(reading, seconds);
    const since = this.#since;
    since.backlog = backlog > 0 ? 0 : since.backlog + seconds;
    since.waiting = isWaiting || excess > CHANCE ? 0 : since.waiting + seconds;
    since.slow = active > sent || slow + abandoned > 0 ? 0 : since.slow + seconds;

    const isLimited = this.limit < Infinity;
    const step = backlog === 0 ? Math.max(1, 2 * this.#step) : Math.floor(this.#step / 2);
    this.#step = isLimited && isWaiting && excess <= 0 ? step : 0;
    if (Math.max(since.backlog, since.waiting) >= RELEASE_S) this.limit = Infinity;
    else if (excess > (isLimited ? 0 : CHANCE))
      this.limit = Math.max(1, active - Math.ceil(excess / 2));
    else this.limit = Math.max(this.limit, active) + this.#step;

    this.isFull = this.limit < Infinity && backlog > 0;
    // Overtaking responses are first too many, and then missing while the task gets no new requests.
    this.#isOvertaken = excess > CHANCE && (this.#isOvertaken || responses > 2 * slow + 1);
    this.isBuried = excess > CHANCE && (this.isBuried || abandoned > 0);
    this.isSaturated = this.isFull && (excess > 0 || isWaiting) && !this.#isOvertaken;
  }

  /** Updates the rates, and returns the target backlog. */
  #target({ responses, slow }: TaskReading, seconds: number): number {
    const [rates, weight] = [this.#rates, Math.min(1, seconds / RELEASE_S)];
    rates.responses += weight * (responses / seconds - rates.responses);
    rates.taken += weight * ((slow + this.#step) / seconds - rates.taken);
    // The short backlog of a quick task causes no slow response, but must still cover the random variation.
    const variation = Math.sqrt(TARGET.seconds * rates.responses);
    return Math.max(TARGET.requests, TARGET.seconds * rates.taken, variation);
  }
}
