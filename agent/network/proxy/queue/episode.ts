import { type Baseline, BUDGET_FACTOR } from './baseline.ts';
import { Outcomes } from './outcomes.ts';
import { LATELY_S, type Tick, type Traffic } from './traffic.ts';

/** The limit ends after this time without a queue. */
const RELEASE_S = 5;
/** The limit ends if no page and no abandoned request has confirmed the overload within this time. */
const UNCONFIRMED_S = { afterSurge: 2, inSurge: 6 } as const;
/** The limit ends if most requests are still abandoned after this time, although others get a quick response. */
const FUTILE_S = 20;
const PROBE_SLOTS = 4;
/** Pages have stopped if this many are missing, which hardly ever happens by chance. */
const MISSING_PAGES = 7;
/** Fewer requests than this are no sign of anything. */
const FEW = 3;
/** The budgets of all proxies are within this factor of each other. */
const BUDGET_SPREAD = 2.5;

/** Reports whether a surge of arrivals piles up in the tasks. */
export function isPilingUp({ arrived, used }: Tick, traffic: Traffic, usual: Baseline): boolean {
  if (!usual.isSurge || arrived === 0) return false;
  // By Little's law, tasks that keep up have this many pages in progress.
  const explained = (usual.pages * usual.latency * traffic.arrived) / (usual.rate || 1);
  const { latency, pages } = traffic.now;
  const isSlower = latency > BUDGET_FACTOR * usual.latency || pages < (usual.pages + 1) / 4;
  return isSlower && used - usual.used > BUDGET_FACTOR * explained + FEW;
}

/** Reports whether most clients give up because the tasks are slow. That is the only sign of a gradual overload. */
export function isCollapsing(traffic: Traffic, usual: Baseline): boolean {
  const { abandoned, givenUp, pages } = traffic.lately;
  const hasNoPages =
    usual.missingPages > MISSING_PAGES || (usual.isNew && pages === 0 && givenUp > FEW);
  return abandoned > FEW + 2 * pages && (hasNoPages || traffic.exceededPatience !== undefined);
}

/** No limit begins for `pause` seconds after one has ended. */
export type Ending = Readonly<{ pause?: number; isFutile?: boolean }>;
/** Another budget, and the slots with which the tasks begin again. */
type Correction = Readonly<{ budget: number; slots?: number }>;

/** Watches a period with limits. It ends them when they are not needed, and corrects a budget that lowers what is served. */
export class Episode {
  #isConfirmed: boolean;
  #age = 0;
  #withoutQueue = 0;
  /** The time for which more requests have been abandoned than answered. */
  #failing = 0;
  /** The outcomes since then. */
  readonly #sinceFailing = new Outcomes();
  #peakPages: number;
  #peakUsed = 0;
  /** The time for which the tasks have had far fewer requests than at the peak, and for which they have been slow anyway. */
  #relieved = 0;
  #stillSlow = 0;
  #givenUp = 0;
  /** The latency of the first slow pages, and the lowest budget since then. */
  #first: { budget: number; readonly latency: number } | undefined;
  #isLatencyConstant = false;

  constructor(traffic: Traffic, usual: Baseline) {
    this.#peakPages = usual.pages * LATELY_S;
    this.#isConfirmed = isCollapsing(traffic, usual);
  }

  /** `isHolding` is true if the limits hold requests back. */
  review(tick: Tick, traffic: Traffic, usual: Baseline, isHolding: boolean): Ending | undefined {
    const { seconds, used, outcomes } = tick;
    const { lately } = traffic;
    this.#age += seconds;
    this.#withoutQueue = isHolding ? 0 : this.#withoutQueue + seconds;
    const isFailing = lately.abandoned > lately.pages;
    this.#failing = Math.max(0, this.#failing + (isFailing ? seconds : -2 * seconds));
    this.#sinceFailing.add(outcomes, this.#failing < LATELY_S ? 0 : 1);
    this.#peakPages = Math.max(this.#peakPages, lately.pages);
    this.#peakUsed = Math.max(this.#peakUsed, used);
    const isTimely = lately.timely > lately.slow && outcomes.margin > 0;
    this.#relieved = used < this.#peakUsed / 2 && !isTimely ? this.#relieved + seconds : 0;
    const isSlow = this.#relieved > 0 && lately.margin < 0 && lately.givenUp < lately.slow / 2;
    this.#stillSlow = isSlow ? this.#stillSlow + seconds : 0;
    this.#givenUp += outcomes.givenUp;
    this.#isConfirmed ||= outcomes.pages + outcomes.givenUp > 0;
    if (outcomes.slow > 0) this.#first ??= { budget: usual.budget, latency: outcomes.slowLatency };
    if (this.#first) this.#first.budget = Math.min(this.#first.budget, usual.budget);

    if (this.#withoutQueue > RELEASE_S) return {};
    // The surge consists of long polls, or of pages that are slow at any load.
    const wait = UNCONFIRMED_S[traffic.arrived > 2 * usual.rate + FEW ? 'inSurge' : 'afterSurge'];
    if (!this.#isConfirmed && this.#age > Math.max(usual.budget, wait)) return { pause: RELEASE_S };
    // The abandoned requests wait for something else than the tasks' capacity, and only block the others.
    const { weight, latency, patience, givenUp, excused } = this.#sinceFailing;
    const isQuick = weight > 0 && (patience === 0 || latency < patience / 2);
    // A few quick responses also occur in a collapse, but those do not overtake the abandoned requests.
    const areOthersServed = isQuick && (weight > givenUp || excused >= givenUp / 5);
    const isFutile = isHolding && this.#failing > FUTILE_S && areOthersServed;
    return isFutile ? { isFutile, pause: RELEASE_S } : undefined;
  }

  correction(
    { outcomes, waiting }: Tick,
    traffic: Traffic,
    budget: number,
  ): Correction | undefined {
    const { lately, arrived, exceededPatience: patience = 0 } = traffic;
    // Tasks that answer nothing quickly probably work off a backlog, which a flood would prolong. A few requests test that.
    if (this.#failing > FUTILE_S) {
      this.#failing = LATELY_S;
      return { budget, slots: PROBE_SLOTS };
    }
    // The usual latency can be beyond the clients' patience, if it has risen gradually.
    if (patience > 0.8 * lately.latency && patience / 2 < budget && !this.#isLatencyConstant)
      return { budget: patience / 2 };
    // Pages are slow although they found the tasks relieved, and fewer are served than before. The square root of a count
    // has a standard deviation of 0.5.
    const latency = outcomes.slowLatency;
    const servesLess = Math.sqrt(lately.pages) < Math.sqrt(0.6 * this.#peakPages) - 1 / 2;
    // A latency that rises with the slots depends on the load after all.
    if (this.#isLatencyConstant && latency > 2 * budget) {
      this.#isLatencyConstant = false;
      return { budget: this.#first?.budget ?? budget, slots: 0 };
    }
    const isTested =
      waiting > 0 &&
      latency > 0 &&
      latency < this.#relieved &&
      lately.timely < lately.slow / 2 &&
      (this.#givenUp < this.#peakUsed / 4 || this.#stillSlow > RELEASE_S);
    if (!isTested || !servesLess || this.#first === undefined) return undefined;
    // The cause can also be a backlog of abandoned requests, or a proxy that has no limit yet. Both end soon.
    const isConstant = Math.abs(Math.log(latency / this.#first.latency)) < 0.2;
    if (!isConstant && this.#stillSlow < RELEASE_S) return undefined;
    // Another proxy can cause a latency near its own budget. Without a common bound, the proxies would outbid each other.
    const isFar = latency > BUDGET_SPREAD * budget;
    const bound = isFar ? Infinity : BUDGET_SPREAD * this.#first.budget;
    const raised = Math.min(BUDGET_FACTOR * latency, bound);
    if (raised <= Math.max(budget, latency)) return undefined;
    this.#relieved = 0;
    this.#isLatencyConstant = isFar && isConstant;
    const inProgress = 2 * arrived * latency;
    const slots = this.#isLatencyConstant
      ? inProgress + Math.min(waiting, inProgress)
      : this.#peakUsed;
    return { budget: raised, slots };
  }
}
