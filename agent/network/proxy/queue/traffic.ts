import { Outcomes } from './outcomes.ts';

/** One tick of a backend, summed over its tasks. */
export type Tick = Readonly<{
  seconds: number;
  arrived: number;
  sent: number;
  left: number;
  waiting: number;
  tasks: number;
  /** The requests in progress, and the slots that they use. */
  active: number;
  used: number;
  outcomes: Outcomes;
}>;

/** The time that `Traffic.lately` covers. */
export const LATELY_S = 3;
/** A latency above this share of the route's timeout, and above this minimum, is a backlog that grows towards the timeout. */
const OVERDUE = { share: 1 / 3, minS: 20 } as const;

/** The latest traffic of a backend, as sums in which older ticks fade. */
export class Traffic {
  /** Requests in about the last second. */
  arrived = 0;
  sent = 0;
  left = 0;
  /** Requests in about the last `LATELY_S`. */
  arrivedLately = 0;
  /** The latency in `lately`, as of the last time that it had a page. */
  latency = 0;
  /** The time for which requests have waited while no page has ended. */
  stalled = 0;
  /** The latency from which pages are overdue, and whether several are. */
  overdue = Infinity;
  isOverdue = false;
  /** The patience of clients if many give up at about the time that pages take, and otherwise 0. */
  exceededPatience = 0;
  readonly now = new Outcomes();
  readonly lately = new Outcomes();

  add({ seconds, arrived, sent, left, waiting, outcomes }: Tick, timeoutMs: number): void {
    this.stalled = waiting === 0 || outcomes.pages + outcomes.givenUp ? 0 : this.stalled + seconds;
    const kept = Math.max(0, 1 - seconds);
    this.arrived = kept * this.arrived + arrived;
    this.sent = kept * this.sent + sent;
    this.left = kept * this.left + left;
    this.now.add(outcomes, kept * kept);
    const keptLately = Math.max(0, 1 - seconds / LATELY_S);
    this.arrivedLately = keptLately * this.arrivedLately + arrived;
    const { weight, givenUp, pages, patience, latency } = this.lately.add(outcomes, keptLately);
    if (weight > 0.5) this.latency = latency;
    this.overdue = Math.max(OVERDUE.minS, (OVERDUE.share * timeoutMs) / 1000);
    this.isOverdue = pages > 3 && latency > this.overdue;
    const isExceeded = pages > 1 && givenUp > 2 + pages / 4 && patience < 2 * latency;
    this.exceededPatience = isExceeded ? patience : 0;
  }
}
