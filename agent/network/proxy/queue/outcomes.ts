import type { QueueReading, TaskReading } from './types.ts';

/** Quicker responses are mostly static files, so they count less towards the latency of pages. */
const STATIC_S = 0.05;
/** A response that takes less than this fraction of the usual latency is no page. */
const PAGE_SHARE = 1 / 3;
/** A task is always allowed this latency. A client that leaves it sooner has waited elsewhere, or was not interested. */
export const MIN_BUDGET_S = 0.5;

/** How responses are classified and weighted. The latencies are in seconds. */
export type Scale = Readonly<{
  weight: QueueReading['weight'];
  /** The usual latency of a page. */
  usual: number;
  /** The latency that a task is allowed to have. */
  budget: number;
  /** A longer request is a long poll. The value rises with the latency of pages, so that a backlog stays visible. */
  poll: number;
  /** True while pages are slow or abandoned. Timely static files then prove nothing, because they can have their own workers. */
  ignoresFiles: boolean;
}>;

/** Sums over the requests that have ended in a period. Times are in seconds. */
export class Outcomes {
  responses = 0;
  /** The pages within the budget, and those beyond it. Static files and long polls are neither. */
  timely = 0;
  slow = 0;
  #slowSeconds = 0;
  /** The sum of the fractions by which pages were quicker than the budget. A slow page subtracts at most 2. */
  margin = 0;
  abandoned = 0;
  /** The abandoned requests that were no long polls, and the sum of their waits. */
  givenUp = 0;
  waited = 0;
  /** Those among them that have waited for something else than their task's capacity. `TaskLimit` decides that. */
  excused = 0;
  /** The weights of the responses, and the weighted logarithms of their latencies. */
  weight = 0;
  #logarithms = 0;

  static of(reading: TaskReading, scale: Scale): Outcomes {
    const { weight, usual, budget, poll, ignoresFiles } = scale;
    const sums = new Outcomes();
    sums.responses = reading.responses;
    const filesMs = reading.filesMs.filter((ms) => !ignoresFiles || ms > 1000 * budget);
    for (const ms of reading.latenciesMs.concat(filesMs)) {
      if (ms >= 1000 * poll) continue;
      const latency = Math.max(ms, 1) / 1000;
      const share = weight * Math.min(1, latency / STATIC_S) ** 2;
      sums.weight += share;
      sums.#logarithms += share * Math.log(latency);
      if (latency < PAGE_SHARE * Math.min(usual, budget)) continue;
      sums[latency > budget ? 'slow' : 'timely'] += weight;
      if (latency > budget) sums.#slowSeconds += weight * latency;
      sums.margin +=
        weight * Math.min(1, latency / (2 * STATIC_S)) ** 2 * Math.max(-2, 1 - latency / budget);
    }
    sums.abandoned = reading.abandonedMs.length;
    for (const ms of reading.abandonedMs) {
      if (ms >= 1000 * poll || ms < 1000 * MIN_BUDGET_S) continue;
      sums.givenUp += 1;
      sums.waited += ms / 1000;
    }
    return sums;
  }

  get pages(): number {
    return this.timely + this.slow;
  }

  /** The typical latency of a page, or 0. It is a geometric mean, so that a few very slow responses hardly change it. */
  get latency(): number {
    return this.weight > 0 ? Math.exp(this.#logarithms / this.weight) : 0;
  }

  /** The mean latency of the slow pages, or 0. */
  get slowLatency(): number {
    return this.slow > 0 ? this.#slowSeconds / this.slow : 0;
  }

  /** The mean time after which clients gave up, or 0. */
  get patience(): number {
    return this.givenUp > 0 ? this.waited / this.givenUp : 0;
  }

  /** Multiplies the sums by `kept`, and adds `other`. */
  add(other: Outcomes, kept = 1): this {
    this.responses = kept * this.responses + other.responses;
    this.timely = kept * this.timely + other.timely;
    this.slow = kept * this.slow + other.slow;
    this.#slowSeconds = kept * this.#slowSeconds + other.#slowSeconds;
    this.margin = kept * this.margin + other.margin;
    this.abandoned = kept * this.abandoned + other.abandoned;
    this.givenUp = kept * this.givenUp + other.givenUp;
    this.waited = kept * this.waited + other.waited;
    this.excused = kept * this.excused + other.excused;
    this.weight = kept * this.weight + other.weight;
    this.#logarithms = kept * this.#logarithms + other.#logarithms;
    return this;
  }
}
