import { nsToMs } from '../../../shared/docker/units.ts';
import type {
  Bottleneck,
  CapacityState,
  OperatingPoint,
} from '../../../shared/gen/shoal/v1/autoscale.ts';
import { METRIC_WINDOW_MS } from '../../../shared/model/autoscale/autoscale.ts';
import { ceil } from '../ratio.ts';
import {
  type Objective,
  OPEN,
  type Review,
  type Step,
  type Trial,
  type Verdict,
} from '../trial/objective.ts';
import {
  demandOf,
  hasMoreDemand,
  hasRecovered,
  isFailingPoint,
  isSlower,
  missesOnlyTail,
} from './comparison.ts';
import { capacityOf, HEADROOM } from './replica-limit.ts';
import { stepFor, usefulReplicas } from './step.ts';
import { isBacklogGrowing, isSilent, isSpike, rejection } from './symptoms.ts';
import type { Traffic } from './traffic.ts';
import { UNDERUSED, useless, verdictOf } from './verdict.ts';
import {
  currentWindow,
  ENOUGH_RESPONSES,
  MIN_RESPONSES,
  type RouteWindow,
  representative,
} from './windows.ts';

/** A target that is missed this soon after a scale-down was missed because of it. */
const AFTER_REDUCTION_MS = 30_000;
/** A target that is missed this soon after a task became ready can have been missed because the task was cold. */
const AFTER_START_MS = 20_000;

/** Decides from the proxies' measurements whether more tasks help a latency or concurrency metric. */
export class TrafficObjective implements Objective {
  readonly usefulReplicas: number;
  readonly #traffic: Traffic;

  constructor(traffic: Traffic) {
    this.#traffic = traffic;
    this.usefulReplicas = usefulReplicas(traffic);
  }

  start(state: CapacityState): Step | undefined {
    const { nowMs } = this.#traffic.situation;
    const window = this.#missedWindow(state);
    if (window === undefined) return undefined;
    const isCold = state.reducedAtMs === 0 && nowMs - state.changedAtMs < AFTER_START_MS;
    return {
      ...stepFor(this.#traffic, state, window),
      isConfirmed: nowMs - state.reducedAtMs < AFTER_REDUCTION_MS,
      // A rejecting task serves as much as it can, so only its limit prevents the next scale-down.
      ...(isCold && !this.#traffic.rejects(window) && { isPeakUncertain: true }),
    };
  }

  #missedWindow({ endedAtMs, wokenAtMs }: CapacityState): RouteWindow | undefined {
    const traffic = this.#traffic;
    const { rules, windows, ready, missBudget } = traffic.situation;
    const since = traffic.since(Math.max(endedAtMs, wokenAtMs));
    const warm = traffic.since(Math.max(endedAtMs, wokenAtMs + nsToMs(rules.warmupNs)));
    const missed = traffic.goal.violation(warm, ready) ?? rejection(since, missBudget);
    const [latest] = since;
    if (missed !== undefined || latest === undefined || !traffic.goal.followsResponses)
      return missed;
    // The first task starts with cold caches and receives all held requests at once. Until it is warm, slow responses
    // count only if the task falls behind.
    const isBehind =
      traffic.isCollapsed(latest) || (traffic.isLoaded(latest) && isBacklogGrowing(windows));
    if (warm.length < since.length && latest.timed >= MIN_RESPONSES && isBehind) return latest;
    return [windows.short, windows.stable].find(
      (each) => since.includes(each) && traffic.hangs(each),
    );
  }

  /** If clients give up, new tasks serve them only until their own queues are full. That moment shows their capacity. */
  observe(trial: Trial): Trial {
    const traffic = this.#traffic;
    const { fast, short } = traffic.situation.windows;
    if (!trial.isPeakUncertain && !traffic.isCollapsed(fast)) return trial;
    const peakRate = Math.max(trial.peakRate, traffic.capacityIn(fast), traffic.capacityIn(short));
    return { ...trial, peakRate, isPeakUncertain: true };
  }

  /** Keeps the trial's baseline current. The first slow window is only partly affected. */
  revise(state: CapacityState, trial: Trial): Verdict {
    const traffic = this.#traffic;
    const { windows, ready, maxReplicas } = traffic.situation;
    const { fast, short, stable, long } = windows;
    if ([short, currentWindow(windows)].every((window) => traffic.isResolved(window))) {
      return { kind: 'resolved' };
    }
    // A probe starts from a long, steady baseline.
    if (state.bottleneck !== undefined && !isBacklogGrowing(windows)) return OPEN;
    const since = traffic.since(Math.max(trial.startedAtMs, state.changedAtMs));
    const steady = since.findLast(
      ({ timed, lengthMs }) => timed >= ENOUGH_RESPONSES && lengthMs <= stable.lengthMs,
    );
    const window = steady ?? representative([fast, short, stable, long], 0);
    if (window === undefined || traffic.isResolved(window)) return OPEN;
    // The tail of fewer responses is more random, and that of the responses before a hang is outdated.
    const { timed } = trial.before;
    if ((window.timed < timed || timed === 0) && traffic.isTail(window)) return OPEN;
    // No step is possible at the maximum. Tasks are useless there if they fail at a rate that they have served before.
    const isUnderused = long.rate / ready < UNDERUSED * capacityOf(state, trial.peakRate);
    if (ready >= maxReplicas && since.includes(long) && long.served < long.rate / 2 && isUnderused)
      return useless(traffic, state, trial, long);
    const next = stepFor(traffic, state, window, trial);
    const replicas = Math.max(trial.replicas, next.replicas);
    return { kind: 'open', changes: { ...next, replicas } };
  }

  evaluate(state: CapacityState, trial: Trial): Verdict {
    return verdictOf(this.#traffic, state, trial);
  }

  review(state: CapacityState, bottleneck: Bottleneck, after: OperatingPoint): Review {
    const traffic = this.#traffic;
    const { windows, nowMs } = traffic.situation;
    const { fast, short, long } = windows;
    if (this.#isBurst(bottleneck)) return 'changed';
    const window = traffic.evidence(bottleneck.atMs, METRIC_WINDOW_MS, after);
    if (window === undefined) return 'unknown';
    if (traffic.isResolved(window, bottleneck.replicas)) return 'resolved';
    // Requests that hang reach the route's timeout. Without one for so long, they are WebSockets or streams.
    if (isSilent(window))
      return nowMs >= bottleneck.probeAtMs && isSilent(long) ? 'resolved' : 'unknown';
    // Requests that have hung end beside the new ones, which looks like a higher demand.
    const isEnding =
      traffic.isDraining(short) ||
      isSpike(windows) ||
      ((!traffic.isTail(window) || after.timed === 0) &&
        [fast, short].some((each) => traffic.isResolved(each)));
    if (isEnding || !traffic.since(state.changedAtMs).includes(window)) return 'unknown';
    const now = traffic.point(window);
    if (after.timed === 0) return now.responses >= MIN_RESPONSES ? 'changed' : 'unchanged';
    if (hasMoreDemand(after, now) || hasRecovered(after, now)) return 'changed';
    // The same tasks can be enough for a load that has fallen since they all failed.
    const hasEased = isFailingPoint(after) && hasMoreDemand(now, after);
    return hasEased || isSlower(after, now) ? 'worsened' : 'unchanged';
  }

  /** Long polls keep some services in a bottleneck at all times, so a burst must not wait for a long window there. */
  #isBurst({ atMs, after }: Bottleneck): boolean {
    const traffic = this.#traffic;
    const { short } = traffic.situation.windows;
    if (!after?.timed || !traffic.since(atMs).includes(short)) return false;
    if (traffic.isTail(short) || traffic.isResolved(short) || traffic.isDraining(short))
      return false;
    // The queues behind a saturated dependency grow without any new load.
    const wasQueueing = !missesOnlyTail(after, traffic.goal.slowMs);
    const demand = wasQueueing ? short.rate : traffic.arrivalRate(short);
    return hasMoreDemand(after, { ...traffic.point(short), demand });
  }

  probe(state: CapacityState, bottleneck: Bottleneck): Step {
    const traffic = this.#traffic;
    const { short } = traffic.situation.windows;
    const steady = this.#isBurst(bottleneck)
      ? undefined
      : traffic.evidence(bottleneck.atMs, METRIC_WINDOW_MS, traffic.point(short));
    const step = stepFor(traffic, state, steady ?? short);
    // Without a burst, the smallest conclusive step is enough.
    const replicas = steady === undefined ? step.replicas : 0;
    return { ...step, replicas, peakRate: Math.max(step.peakRate, bottleneck.peakRate) };
  }

  learn(state: CapacityState): CapacityState {
    return this.#traffic.goal.learn(state);
  }

  /** Returns the count that a bottleneck allows. It falls with the demand, unless requests hang. */
  allowedBy({ replicas, after, atMs }: Bottleneck): number {
    const { windows } = this.#traffic.situation;
    const window = currentWindow(windows);
    const isKnown = !isSilent(windows.short) && this.#traffic.since(atMs).includes(window);
    const demand = after && isKnown ? demandOf(after) : 0;
    const share = demand > 0 ? window.rate / demand / HEADROOM : 1;
    return Math.min(this.usefulReplicas, replicas, Math.max(1, ceil(replicas * share)));
  }
}
