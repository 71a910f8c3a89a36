import type { Baseline } from './baseline.ts';
import { LATELY_S, type Tick, type Traffic } from './traffic.ts';
import { Trial } from './trial.ts';

/** Multiples of the usual latency. A few proxies explain the first, or the second below `MIN_PAGES` in `LATELY_S`. */
const SLOWDOWN = { explained: 4, explainedIfRare: 9, extreme: 12 } as const;
const MIN_PAGES = 8;
/** Pages must stay slow for this long, because the tasks can have a backlog from other proxies. */
const STILL_SLOW_S = { usual: 5, extreme: 2.5 } as const;
/** A quick page shows for this long that the limit works. The time grows with a lasting overload. */
const TRUST_S = { first: 20, max: 120 } as const;
/** A task with at most this many requests from a proxy has hardly any. */
const FEW_SLOTS = 2;

/** Watches whether a limit relieves the tasks. If pages stay slow with few requests, the latency can have another cause. */
export class Relief {
  /** The highest numbers of pages and of slow pages in `LATELY_S`, and of the slots in use. */
  readonly #peak = { pages: 0, slow: 0, used: 0 };
  #tasks = 0;
  /** The estimated number of abandoned requests that the tasks still work on. */
  #backlog = 0;
  /** The time for which pages have been slow, although the tasks have had few requests. */
  #stillSlow = 0;
  /** The time for which the last quick page still shows that the limit works. */
  #trusted = 0;
  /** True once the limit has made pages quick, or a trial has filled the tasks. Slow requests are then probably a backlog. */
  #canFill = false;

  /** `age` is the time since the limit began. */
  add({ seconds, tasks, used, outcomes }: Tick, { lately }: Traffic, usual: Baseline, age: number) {
    const peak = this.#peak;
    peak.pages ||= usual.pages * LATELY_S;
    // A removed task takes its share of the peaks along, and can leave a backlog in a shared database.
    const kept = tasks < this.#tasks ? tasks / this.#tasks : 1;
    this.#tasks = tasks;
    peak.pages = Math.max(kept * peak.pages, lately.pages);
    peak.slow = Math.max(kept * peak.slow, lately.slow);
    peak.used = Math.max(kept * peak.used, used);
    const spare = Math.max(0, (peak.pages * seconds) / LATELY_S - outcomes.pages);
    this.#backlog = Math.max(0, this.#backlog - spare) + outcomes.abandoned;
    const factor = SLOWDOWN[lately.pages < MIN_PAGES ? 'explainedIfRare' : 'explained'];
    const servesLess = this.#isBelow(0.6, lately.pages) && lately.givenUp < lately.pages / 2;
    const isExplained = !servesLess && outcomes.slowLatency < factor * usual.latency;
    const isQuick = outcomes.timely > outcomes.slow || (outcomes.slow > 0 && isExplained);
    const trusted = Math.min(2 * age, Math.max(TRUST_S.first, age - TRUST_S.first), TRUST_S.max);
    this.#trusted = isQuick ? trusted : this.#trusted - seconds;
    this.#canFill ||= age > STILL_SLOW_S.usual && lately.timely > lately.slow + 1;
    const isFew = used + this.#backlog < Math.max(peak.used / 2, FEW_SLOTS * tasks);
    this.#stillSlow = isFew && kept === 1 && !isQuick ? this.#stillSlow + seconds : 0;
  }

  /** Returns a trial if this tick's pages were slow although they found the tasks relieved. */
  trial({ outcomes, active, used, tasks }: Tick, { lately }: Traffic, usual: Baseline) {
    const latency = outcomes.slowLatency;
    const kind = lately.latency > SLOWDOWN.extreme * usual.latency ? 'extreme' : 'usual';
    if (latency === 0 || this.#stillSlow <= Math.max(latency + 1, STILL_SLOW_S[kind]))
      return undefined;
    if (this.#trusted > (this.#isBelow(0.2, lately.pages) ? TRUST_S.first : 0)) return undefined;
    // The tasks can still be working off the requests from before the limit, and their latency then falls.
    const isBusy = used > FEW_SLOTS * tasks && !this.#isBelow(0.6, lately.pages);
    if (isBusy || latency < 0.8 * lately.latency) return undefined;
    // A moderate latency can come from other proxies, which then have the rest of the peak.
    const capacity = latency > SLOWDOWN.explained * usual.latency ? this.#peak.slow : 0;
    return new Trial(latency, lately.pages, capacity, this.#canFill ? active - used : Infinity);
  }

  /** Discards the evidence for a trial, after one has filled the tasks. */
  reset(): void {
    [this.#peak.slow, this.#stillSlow, this.#canFill] = [0, 0, true];
  }

  /** The square root of a count has a standard deviation of 0.5. */
  #isBelow(shareOfPeak: number, pages: number): boolean {
    return Math.sqrt(pages) < Math.sqrt(shareOfPeak * this.#peak.pages) - 1 / 2;
  }
}
