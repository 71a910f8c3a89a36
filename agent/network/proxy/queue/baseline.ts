import { MIN_BUDGET_S, Outcomes } from './outcomes.ts';
import type { Tick, Traffic } from './traffic.ts';

/** A task is allowed this multiple of its usual latency. */
export const BUDGET_FACTOR = 1.5;
/** The times over which the usual rates and the usual latency are averaged, and for which a new backend counts as idle. */
const MEMORY_S = { rates: 30, latency: 4, idle: 2 } as const;
/** A surge exceeds `factor` times the usual rate by `excess` requests. A quiet site with pages above `slowS` needs half. */
const SURGE = { factor: 1.25, excess: 10, slowS: 0.3 } as const;
/** Arrivals are no surge if the tasks have had as many before, and have kept their latency for this long afterwards. */
const PROOF_S = 2;
/** The usual latency is that of at least this many pages. */
const MIN_PAGES = 8;

/** Learns a backend's usual traffic, and recognizes a surge of arrivals. */
export class Baseline {
  /** The usual latency of a page, in seconds. */
  latency = 0;
  /** The usual numbers of requests and of pages per second, and of the slots in use. */
  rate = 0;
  pages = 0;
  used = 0;
  isSurge = false;
  /** The number of pages that the usual traffic would have had since pages stopped. */
  missingPages = 0;
  /** The recent pages per second, also during a limit. */
  #served = 0;
  #seconds = 0;
  readonly #latest = new Outcomes();
  #variance = 0;
  #lastRate = 0;
  #excess = 0;
  /** The highest value of `Traffic.arrivedLately` that the tasks have kept up with, and the values that still await that proof. */
  #proven = 0;
  #unproven: { arrived: number; atS: number }[] = [];
  #clock = 0;

  /** The latency that a task is allowed to have. */
  get budget(): number {
    return Math.max(MIN_BUDGET_S, BUDGET_FACTOR * this.latency);
  }

  /** True until the memory is full. The traffic may then have been overloaded from the start. */
  get isNew(): boolean {
    return this.#seconds < MEMORY_S.rates;
  }

  /** Takes a surge as the usual rate, because it has turned out to be no overload. */
  acceptRate(rate: number): void {
    this.rate = Math.max(this.rate, rate);
    this.#excess = 0;
  }

  /** The traffic of an overload must not become the usual one, so `isLimited` suspends the learning. */
  add(tick: Tick, traffic: Traffic, isLimited: boolean): void {
    const { seconds, arrived, used, active, outcomes } = tick;
    // Without earlier requests in progress, the backend has been idle, and its first traffic is a surge.
    if (this.#seconds === 0 && active <= arrived) this.#seconds = MEMORY_S.idle;
    const expected = this.#seconds >= 1 ? this.rate * seconds : arrived;
    const dispersion = Math.max(1, this.#variance / (this.rate || 1));
    const isSmall = this.latency > SURGE.slowS && this.used < 1;
    const threshold = (SURGE.excess * dispersion) / (isSmall ? 2 : 1);
    const proven = this.#prove(seconds, traffic, isLimited);
    const chance = 2 * Math.sqrt(dispersion * proven);
    const isUnproven = traffic.arrivedLately > SURGE.factor * proven + chance;
    const excess = this.#excess + arrived - SURGE.factor * expected;
    this.#excess = Math.max(0, Math.min(2 * threshold, excess));
    this.isSurge = this.#excess > threshold && isUnproven;
    this.#served += (outcomes.pages - seconds * this.#served) / Math.max(seconds, MEMORY_S.rates);
    const missing = Math.max(this.pages, this.#served) * seconds;
    this.missingPages = outcomes.pages > 0 ? 0 : this.missingPages + missing;
    const isUsual = !isLimited && (this.#excess < threshold / 2 || !isUnproven);
    const fading = this.#latest.weight > MIN_PAGES ? Math.min(1, seconds) / MEMORY_S.latency : 0;
    if (isUsual || this.#latest.weight < MIN_PAGES / 2)
      this.latency = this.#latest.add(outcomes, Math.exp(-fading)).latency;
    // A latency that was learned from a backlog is so high that the responses of relieved tasks count as static files.
    const { weight, pages, latency } = traffic.lately;
    if (isLimited && this.latency > MIN_BUDGET_S && weight > MIN_PAGES / 2 && pages < weight / 4)
      this.latency = Math.min(this.latency, latency);
    if (isLimited) return;
    this.#seconds = Math.min(MEMORY_S.rates, this.#seconds + seconds);
    const share = Math.min(1, seconds / this.#seconds);
    const averaged = (mean: number, value: number) => mean + share * (value - mean);
    // The difference between two ticks measures the noise without a surge, apart from its start.
    const difference = arrived - this.#lastRate * seconds;
    this.#lastRate = arrived / seconds;
    const deviation = Math.min(difference ** 2 / 2, 9 * dispersion * (expected + 1));
    this.#variance = averaged(this.#variance, deviation / seconds);
    this.rate = averaged(this.rate, arrived / seconds);
    this.pages = averaged(this.pages, outcomes.pages / seconds);
    this.used = averaged(this.used, used);
  }

  /** Returns the arrivals that the tasks have recently shown that they can serve. */
  #prove(seconds: number, { arrivedLately, now }: Traffic, isLimited: boolean): number {
    this.#clock += seconds;
    this.#proven *= Math.exp(-seconds / MEMORY_S.rates);
    this.#unproven.push({ arrived: arrivedLately, atS: this.#clock });
    if (isLimited || now.abandoned > 1 || now.latency > this.budget) this.#unproven = [];
    while ((this.#unproven[0]?.atS ?? Infinity) < this.#clock - PROOF_S)
      this.#proven = Math.max(this.#proven, this.#unproven.shift()?.arrived ?? 0);
    return this.#proven;
  }
}
