// Decides whether the tasks that a step has added have helped.
import { nsToMs } from '../../../shared/docker/units.ts';
import type { CapacityState } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { METRIC_WINDOW_MS } from '../../../shared/model/autoscale/autoscale.ts';
import { ceil } from '../ratio.ts';
import { decayed } from '../trial/machine.ts';
import { OPEN, type Trial, type Verdict } from '../trial/objective.ts';
import { hasMoreThroughput, isFailingPoint, isFaster } from './comparison.ts';
import { capacityOf, HEADROOM, learnedFrom } from './replica-limit.ts';
import { stepFor } from './step.ts';
import { isSilent } from './symptoms.ts';
import type { Traffic } from './traffic.ts';
import {
  ENOUGH_RESPONSES,
  LONG_WINDOW_MS,
  MIN_RESPONSES,
  type RouteWindow,
  SHORT_WINDOW_MS,
} from './windows.ts';

/** Replicas count as saturated above this fraction of their peak throughput. */
const SATURATED = 0.85;
/** Replicas that miss the target below this fraction of their peak throughput are limited by something else. */
export const UNDERUSED = 0.6;

/** Success and saturation are recognized within seconds. */
export function verdictOf(traffic: Traffic, state: CapacityState, known: Trial): Verdict {
  const { windows, ready, maxReplicas } = traffic.situation;
  const { before, readyAtMs, peakRate } = known;
  const latest = traffic.evidence(readyAtMs, 0, before);
  if (latest === undefined) return OPEN;
  // After a collapse, the throughput can rise only briefly. The short window has that moment.
  const servesMore = [windows.short, ...traffic.since(readyAtMs)].some((window) => {
    const after = traffic.point(window);
    // A few responses arrive together by chance in one of the many windows that a trial checks.
    return hasMoreThroughput(
      before,
      after,
      after.responses < MIN_RESPONSES ? 'repeated' : 'certain',
    );
  });
  const isQuicker = isFaster(before, traffic.point(latest), 'certain');
  const hasHelped = servesMore || (latest.lengthMs >= SHORT_WINDOW_MS && isQuicker);
  const trial = { ...known, isConfirmed: known.isConfirmed || servesMore };
  if (traffic.isResolved(latest, hasHelped ? ready : before.replicas)) {
    if (latest.timed < ENOUGH_RESPONSES && latest.lengthMs < METRIC_WINDOW_MS) return OPEN;
    // A step that may have succeeded by chance sets no limit. A lower bound from an earlier step is still valid.
    const isEvident = servesMore || isQuicker || (trial.isConfirmed && trial.isPeakUncertain);
    return isEvident ? success(traffic, state, trial, latest) : { kind: 'resolved' };
  }
  // Wait while the replicas work off their queues, because they may already be enough.
  if (traffic.isDraining(latest)) return OPEN;
  // Replicas that serve clearly less than their peak are not saturated. They can be cold, or limited by a dependency.
  const areSaturated = latest.served / ready >= SATURATED * peakRate || traffic.isCollapsed(latest);
  const needsMore = (servesMore && areSaturated) || areTooFew(traffic, latest, peakRate);
  if (!needsMore || ready >= maxReplicas) return verdictWhenWarm(traffic, state, trial);
  const next = stepFor(traffic, state, latest, trial);
  return { kind: 'helped', next: servesMore ? next : { ...next, before } };
}

/** Replicas are declared useless only after their warm-up. One later probe observes longer, in case it is too short. */
function verdictWhenWarm(traffic: Traffic, state: CapacityState, trial: Trial): Verdict {
  const { rules, ready, maxReplicas } = traffic.situation;
  const { before } = trial;
  const warmAtMs = trial.readyAtMs + nsToMs(rules.warmupNs);
  const minMs = state.bottleneck?.probes === 1 ? LONG_WINDOW_MS : METRIC_WINDOW_MS;
  const window = traffic.evidence(warmAtMs, minMs, before);
  if (window === undefined) return OPEN;
  const isEarly = !traffic.since(warmAtMs).some(({ lengthMs }) => lengthMs >= LONG_WINDOW_MS);
  // Silence is conclusive early only after a hang. A quiet service can be silent between two long polls.
  const stillHangs = before.timed === 0 && isSilent(window);
  if (window.timed < ENOUGH_RESPONSES && isEarly && !stillHangs) return OPEN;
  const after = traffic.point(window);
  // A wrong verdict costs minutes of overload, and one more step costs little. A likely improvement is enough here.
  const servesMore = hasMoreThroughput(before, after, 'likely');
  if (!servesMore && !isFaster(before, after, 'likely')) {
    return areTooFew(traffic, window, trial.peakRate)
      ? OPEN
      : useless(traffic, state, trial, window);
  }
  if (traffic.isResolved(window)) return success(traffic, state, trial, window);
  // A probe that only lowers the latency shows that the earlier peak rate is too high to size the service by.
  const peakRate = servesMore || state.bottleneck === undefined ? trial.peakRate : 0;
  const load = traffic.wastesWork(window) ? window.rate : window.served;
  if (load / ready < UNDERUSED * peakRate) {
    // The remaining misses can be those of older tasks that still work for clients that have left.
    if (isEarly && trial.isPeakUncertain && traffic.isTail(window)) return OPEN;
    // The count stays until the next probe, so a likely improvement does not justify it.
    const isCertain = trial.isConfirmed || isFaster(before, after, 'certain');
    if (ready >= maxReplicas)
      return useless(traffic, state, trial, window, isCertain ? ready : before.replicas);
  }
  return { kind: 'helped', next: stepFor(traffic, state, window, { ...trial, peakRate }) };
}

/** Reports whether the demand alone explains the misses of tasks whose throughput does not show their load. */
function areTooFew(traffic: Traffic, window: RouteWindow, peakRate: number): boolean {
  const { windows, ready } = traffic.situation;
  const isSaturated = peakRate > 0 && window.rate / ready > UNDERUSED * peakRate;
  // The few answers of a short window can be slow by chance.
  return isSaturated && traffic.wastesWork(window) && traffic.isLoaded(windows.stable);
}

function success(
  traffic: Traffic,
  state: CapacityState,
  trial: Trial,
  window: RouteWindow,
): Verdict {
  const { updating, nowMs } = traffic.situation;
  if (updating || !(trial.isPeakUncertain || traffic.goal.isMet(window)))
    return { kind: 'resolved' };
  return { kind: 'resolved', learned: learnedFrom(state, trial, nowMs) };
}

/** Returns the verdict that more tasks do not help. `helpful` is the highest count that has brought an improvement. */
export function useless(
  traffic: Traffic,
  state: CapacityState,
  { before, peakRate }: Trial,
  window: RouteWindow,
  helpful = before.replicas,
): Verdict {
  const after = traffic.point(window);
  const limitedTo = (replicas: number): Verdict => ({ kind: 'useless', after, replicas });
  const { bottleneck } = state;
  if (bottleneck !== undefined)
    return limitedTo(traffic.isTail(window) ? decayed(bottleneck) : helpful);
  const capacity = capacityOf(state, peakRate);
  if (capacity === 0 || after.timed === 0) return limitedTo(helpful);
  // The last helpful step can have added more replicas than the bottleneck is able to feed.
  const needed = ceil((isFailingPoint(after) ? window.rate : after.rate) / (HEADROOM * capacity));
  // If tasks that have served under load now serve hardly anyone, up to half stay for the recovery.
  const hasStopped = traffic.isCollapsed(window) && window.served < peakRate / 2;
  return limitedTo(
    Math.min(hasStopped ? Math.max(helpful, ceil(after.replicas / 2)) : helpful, needed),
  );
}
