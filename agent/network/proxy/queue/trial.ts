import { BUDGET_FACTOR } from './baseline.ts';
import { LATELY_S, type Tick, type Traffic } from './traffic.ts';

/** The tasks get as many pages as they serve in a window of `factor` latencies, which adds a backlog of at most `backlogS`, or half of it to a probable backlog. */
const WINDOW = { factor: 4, backlogS: 8, failedShare: 0.75, proofS: 5, excess: 1.5 } as const;

/**
 * Tests whether the limit lowers what is served, by giving the tasks slots in proportion to the pages that they serve. Behind
 * a slow dependency, the slots multiply with each round trip until nothing waits. In full tasks, the latency rises instead.
 */
export class Trial {
  /** True once the tasks have served twice as much as before, at about the same latency. */
  hasHelped = false;
  readonly budget: number;
  readonly #start: Readonly<{ latency: number; pages: number; capacity: number; streams: number }>;
  #age = 0;

  /** The tasks serve `pages` in `LATELY_S` with `latency`, and have served `capacity`, which must show within `proofS`. `streams` are no backlog. */
  constructor(latency: number, pages: number, capacity: number, streams: number) {
    this.budget = BUDGET_FACTOR * latency;
    this.#start = { latency, pages, capacity: Math.max(pages, capacity), streams };
  }

  /** Returns the slots of all tasks together, or undefined once the tasks are full. */
  slots(tick: Tick, { lately }: Traffic): number | undefined {
    const { seconds, active, used, arrived, waiting } = tick;
    const { latency, pages, capacity, streams } = this.#start;
    const backlogS = streams < Infinity ? WINDOW.backlogS / 2 : WINDOW.backlogS;
    const window = Math.min(WINDOW.factor * latency, latency + backlogS);
    this.#age += seconds;
    const servesMore = Math.sqrt(lately.pages) > Math.sqrt(2 * pages) + 1 / 2;
    this.hasHelped ||= servesMore && lately.latency < this.budget;
    // At first, clients also leave because they have spent their patience in the queue.
    const isSettled = lately.patience > 2 * latency || this.#age > 2 * latency + LATELY_S;
    const isAbandoned = isSettled && lately.givenUp > lately.pages + 2;
    // A timely page at the start shows that the latency came from a backlog, which the task has just worked off.
    const isQuick = this.#age < 1 && tick.outcomes.timely > 0;
    if (isAbandoned || isQuick || lately.latency > WINDOW.failedShare * window) return undefined;
    const isRefuted = this.#age > Math.min(latency + 1, WINDOW.proofS) && lately.pages < pages;
    const backlog = lately.patience > latency ? 2 * lately.givenUp : 0;
    const slots =
      (Math.max(isRefuted ? pages : capacity, lately.pages) / LATELY_S) * window - backlog;
    // Slow requests lose their slots, but are still backlog. New slots should not go to requests that are about to expire.
    const room = WINDOW.excess * slots - Math.max(0, active - used - streams);
    return Math.min(slots, room, waiting > 0 ? used + arrived : Infinity);
  }
}
