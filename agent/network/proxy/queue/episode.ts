import { type Baseline, BUDGET_FACTOR } from './baseline.ts';
import { MIN_BUDGET_S, Outcomes } from './outcomes.ts';
import { Relief } from './relief.ts';
import { LATELY_S, type Tick, type Traffic } from './traffic.ts';
import type { Trial } from './trial.ts';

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
/** A trial ends after this time without a queue. The pause after a useless one begins with this time, and doubles. */
const TRIAL_S = 20;

/** Reports whether a surge of arrivals piles up in the tasks. Requests that quick pages overtake wait for something else. */
export function isPilingUp({ arrived, used }: Tick, traffic: Traffic, usual: Baseline): boolean {
  if (!usual.isSurge || arrived === 0 || traffic.lately.excused > FEW) return false;
  // By Little's law, tasks that keep up have this many pages in progress.
  const explained = (usual.pages * usual.latency * traffic.arrived) / (usual.rate || 1);
  const { latency, pages } = traffic.now;
  const isSlower = latency > BUDGET_FACTOR * usual.latency || pages < (usual.pages + 1) / 4;
  return isSlower && used - usual.used > BUDGET_FACTOR * explained + FEW;
}

/** Reports whether pages are overdue, or most clients give up because the tasks are slow. Those are the only signs of a gradual overload. */
export function isCollapsing(traffic: Traffic, usual: Baseline): boolean {
  const { abandoned, givenUp, pages } = traffic.lately;
  if (traffic.isOverdue) return true;
  const hasNoPages =
    usual.missingPages > MISSING_PAGES || (usual.isNew && pages === 0 && givenUp > FEW);
  return abandoned > FEW + 2 * pages && (hasNoPages || traffic.exceededPatience > 0);
}

/** No limit begins for `pause` seconds after one has ended. */
export type Ending = Readonly<{ pause?: number; isFutile?: boolean }>;
/** Another budget, and the slots with which the tasks begin again. */
type Correction = Readonly<{ budget?: number; slots?: number }>;

/** Watches a period with limits. It ends them when they are not needed, and raises them when they lower what is served. */
export class Episode {
  /** Set while a trial decides the slots. */
  trial: Trial | undefined;
  #isConfirmed: boolean;
  #age = 0;
  #withoutQueue = 0;
  /** The time for which more requests have been abandoned than answered. */
  #failing = 0;
  /** The outcomes since then. */
  readonly #sinceFailing = new Outcomes();
  readonly #relief = new Relief();
  #failedTrials = 0;
  #nextTrialAt = 0;

  constructor(traffic: Traffic, usual: Baseline) {
    this.#isConfirmed = isCollapsing(traffic, usual);
  }

  /** `isHolding` is true if the limits hold requests back. */
  review(tick: Tick, traffic: Traffic, usual: Baseline, isHolding: boolean): Ending | undefined {
    const { seconds, outcomes } = tick;
    const { lately } = traffic;
    this.#age += seconds;
    this.#withoutQueue = isHolding ? 0 : this.#withoutQueue + seconds;
    const isFailing = lately.abandoned > lately.pages;
    this.#failing = Math.max(0, this.#failing + (isFailing ? seconds : -2 * seconds));
    this.#sinceFailing.add(outcomes, this.#failing < LATELY_S ? 0 : 1);
    this.#isConfirmed ||= outcomes.pages + outcomes.givenUp > 0;
    this.#relief.add(tick, traffic, usual, this.#age);

    if (this.trial) return this.#withoutQueue > TRIAL_S ? { isFutile: true } : undefined;
    if (this.#withoutQueue > RELEASE_S) return {};
    // The surge consists of long polls, or of pages that are slow at any load.
    const wait = UNCONFIRMED_S[traffic.arrived > 2 * usual.rate + FEW ? 'inSurge' : 'afterSurge'];
    if (!this.#isConfirmed && this.#age > Math.max(usual.budget, wait)) return { pause: RELEASE_S };
    // The abandoned requests wait for something else than the tasks' capacity, and only block the others. Many tasks on a saturated host serve some slow pages too.
    const { weight, latency, patience, givenUp, excused } = this.#sinceFailing;
    const isQuick = weight > 1 && latency < (patience || Infinity) / (tick.tasks > FEW ? 4 : 2);
    // A few responses also occur in a collapse, but those are not as quick, and do not overtake the abandoned requests.
    const areOthersServed = latency < MIN_BUDGET_S || weight > givenUp || excused >= givenUp / 5;
    const isFutile = isHolding && this.#failing > FUTILE_S && isQuick && areOthersServed;
    return isFutile ? { isFutile, pause: RELEASE_S } : undefined;
  }

  correction(tick: Tick, traffic: Traffic, usual: Baseline): Correction | undefined {
    const { lately, exceededPatience, isOverdue, overdue } = traffic;
    const isAtPatience = isOverdue || exceededPatience > 0.8 * lately.latency;
    if (!isAtPatience && tick.waiting > 0 && this.#age >= this.#nextTrialAt)
      this.trial ??= this.#relief.trial(tick, traffic, usual);
    if (this.trial) return this.#continue(this.trial, tick, traffic, usual.budget);
    // Tasks that answer nothing quickly probably work off a backlog, which a flood would prolong. A few requests test that.
    if (this.#failing > FUTILE_S) {
      this.#failing = LATELY_S;
      return { slots: PROBE_SLOTS };
    }
    // The usual latency can be beyond the clients' patience, if it has risen gradually.
    const budget = (isOverdue ? overdue : exceededPatience) / 2;
    return isAtPatience && budget < BUDGET_FACTOR * usual.latency ? { budget } : undefined;
  }

  /** Returns a trial's slots. Once the tasks are full, the limits begin again, with the trial's budget if it has helped. */
  #continue(trial: Trial, tick: Tick, traffic: Traffic, budget: number): Correction {
    const slots = trial.slots(tick, traffic);
    if (slots !== undefined) return { slots };
    this.trial = undefined;
    this.#relief.reset();
    this.#nextTrialAt = this.#age + TRIAL_S * (2 ** this.#failedTrials++ - Number(trial.hasHelped));
    // The gain can have come from other proxies, whose trials would then raise the budgets without end.
    const raised = trial.hasHelped ? Math.min(trial.budget, traffic.overdue / 4) : 0;
    return { ...(raised > budget && { budget: raised }), slots: 0 };
  }
}
