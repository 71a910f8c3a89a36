import type { LoadRise } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { tasks } from '../format.ts';
import { ceil } from '../ratio.ts';

// The hourly, daily and weekly pattern of a service is the list of the times at which its load rose faster than tasks
// can start. Slower changes need no forecast, because the metrics follow them in time.

export const MINUTE_MS = 60_000;
const PERIODS = [
  { period: 'hour', minutes: 60 },
  { period: 'day', minutes: 24 * 60 },
  { period: 'week', minutes: 7 * 24 * 60 },
] as const;
export const MAX_RISES = 200;
/** Three weeks are enough to check whether a weekly rise that was expected did occur. */
const KEPT_MINUTES = 22 * 24 * 60;
/** Rises recur if they are one period apart, plus one of these offsets in minutes. The closest one is preferred. */
const OFFSETS = [0, -1, 1, -2, 2];
/** A longer climb is split into several rises, so that its tasks are added in steps. */
const MAX_RISE_MINUTES = 5;
/** A rise must be at least this fraction of the load before it, which is about what the default target leaves free. */
const MIN_GROWTH = 0.3;
/** A rise must also be at least this multiple of the median change from one minute to the next. */
const MIN_JITTERS = 5;
/** The median is tracked by moving the estimate by this factor toward each observation. */
const JITTER_STEP = 1.1;
const MIN_JITTER = 0.01;
/** Number of minutes that are kept to find the load before a rise. It covers the longest start time. */
const RECENT_MINUTES = 17;

export type ExpectedRise = Readonly<{
  period: (typeof PERIODS)[number]['period'];
  atMs: number;
  untilMs: number;
  demand: number;
  growth: number;
}>;

/** Finds the rises in a service's load. */
export class RiseLog {
  /** Oldest first. The list is replaced on every change, so it can be shared with a stored model. */
  rises: readonly LoadRise[];
  /** The median change of the peak demand from one minute to the next. */
  jitter: number;
  #minute: number | undefined;
  #peak = 0;
  /** The peak demand in each of the last complete minutes, oldest first. */
  #recent: number[] = [];

  constructor(rises: readonly LoadRise[], jitter: number) {
    this.rises = rises;
    this.jitter = Math.max(MIN_JITTER, jitter);
  }

  observe(demand: number, leadMs: number, nowMs: number): void {
    const minute = Math.floor(nowMs / MINUTE_MS);
    if (minute !== this.#minute) {
      if (this.#minute === minute - 1) this.#close(this.#minute, leadMs);
      else this.#recent = [];
      // Rises are in the future if the clock stepped back.
      const isKept = (rise: LoadRise) =>
        rise.minute < minute && minute - rise.minute < KEPT_MINUTES;
      if (!this.rises.every(isKept)) this.rises = this.rises.filter(isKept);
      this.#minute = minute;
      this.#peak = 0;
    }
    this.#peak = Math.max(this.#peak, demand);
  }

  #close(minute: number, leadMs: number): void {
    const peak = this.#peak;
    const previous = this.#recent.at(-1);
    const before = Math.min(...this.#recent.slice(-1 - Math.ceil(leadMs / MINUTE_MS)));
    this.#recent = [...this.#recent.slice(1 - RECENT_MINUTES), peak];
    if (previous === undefined) return;
    const growth = peak - before;
    const threshold = Math.max(1, MIN_GROWTH * before, MIN_JITTERS * this.jitter);
    const step = Math.abs(peak - previous) > this.jitter ? JITTER_STEP : 1 / JITTER_STEP;
    this.jitter = Math.max(MIN_JITTER, this.jitter * step);
    if (growth < threshold || peak - previous <= this.jitter) return;
    const last = this.rises.at(-1);
    if (last && last.minute + last.minutes === minute && last.minutes < MAX_RISE_MINUTES) {
      const grown = last.growth + peak - last.demand;
      const longer = { ...last, minutes: last.minutes + 1, demand: peak, growth: grown };
      this.rises = this.rises.with(-1, longer);
    } else {
      this.rises = bounded([...this.rises, { minute, minutes: 1, demand: peak, growth }], minute);
    }
  }
}

/** Drops the least important rise if there are too many. Small and old rises are dropped first. */
function bounded(rises: readonly LoadRise[], nowMinute: number): readonly LoadRise[] {
  if (rises.length <= MAX_RISES) return rises;
  const weights = rises.map(({ growth, minute }) => growth / (1 + (nowMinute - minute) / 1440));
  return rises.toSpliced(weights.indexOf(Math.min(...weights)), 1);
}

/**
 * Returns the rises that are expected to end after `nowMs`, earliest first. A rise is expected if it occurred at the
 * same time in each of the last two periods, so a single miss ends the expectation. A period is ignored while most of
 * its earlier expectations were wrong, which is the case if rises coincide by chance.
 */
export function expectedRises(rises: readonly LoadRise[], nowMs: number): ExpectedRise[] {
  const byMinute = new Map(rises.map((rise) => [rise.minute, rise]));
  const near = (minute: number) => {
    const offset = OFFSETS.find((each) => byMinute.has(minute + each));
    return offset === undefined ? undefined : byMinute.get(minute + offset);
  };
  return PERIODS.flatMap(({ period, minutes }) => {
    const expected: ExpectedRise[] = [];
    let balance = 0;
    for (const last of rises) {
      const first = near(last.minute - minutes);
      if (first === undefined) continue;
      const starts = [last.minute + minutes, first.minute + 2 * minutes];
      const untilMs = (Math.max(...starts) + last.minutes) * MINUTE_MS;
      const growth = Math.min(first.growth, last.growth);
      if (untilMs > nowMs) {
        const atMs = Math.min(...starts) * MINUTE_MS;
        expected.push({
          period,
          atMs,
          untilMs,
          demand: Math.min(first.demand, last.demand),
          growth,
        });
      } else {
        balance += near(last.minute + minutes) === undefined ? -growth : growth;
      }
    }
    return balance >= 0 ? expected : [];
  }).sort((a, b) => a.atMs - b.atMs);
}

/** Returns the part of a rise that is reached by the end of the minute that contains `atMs`, if the load rises evenly. */
export function riseUntil(rise: ExpectedRise, atMs: number): ExpectedRise {
  const endMs = (Math.floor(atMs / MINUTE_MS) + 1) * MINUTE_MS;
  const left = Math.max(0, rise.untilMs - endMs) / (rise.untilMs - rise.atMs);
  return { ...rise, demand: rise.demand - left * rise.growth };
}

export function describeRise({ period, demand }: ExpectedRise, time: string): string {
  return `the load is expected to need ${tasks(ceil(demand))} at ${time}, as in the last two ${period}s`;
}
