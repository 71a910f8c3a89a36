// The count while the target is met, and what is learned from that traffic.
import type { CapacityState as State } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { ceil, proposeByTotal, toleranceOf } from '../ratio.ts';
import { isUnreachable } from './misses.ts';
import type { Situation } from './windows.ts';
import { countIn, ENOUGH, MARGIN, noiseOf, UTILIZATION, windowsSince } from './windows.ts';

/** The fraction of the tasks that one step keeps while their capacity is unknown. */
const EXPLORATION_STEP = 0.8;
/** At these utilizations, queueing adds about a tenth to the latency, and requests begin to wait for each other. */
const [NEGLIGIBLE, UNQUEUED] = [0.1, 0.5];
/** The factor by which the usual latency can rise in one decision. It can double in about 20 minutes. */
const DRIFT = 1.0006;

/** A metric's proposal. `demand` and `burst` are the fractional counts that the load and its last seconds need, if they are known. */
export type Sizing = Readonly<{ replicas: number; demand?: number; burst?: number; state?: State }>;

export const propose = (tasks: number, { replicas, rules }: Situation) =>
  proposeByTotal(tasks, 1, replicas, toleranceOf(rules));

export function steadyCount(state: State, s: Situation): Sizing {
  const { fast, short, stable } = s.windows;
  if (s.isLatency && (state.limitRate === 0 || isUnreachable(s)))
    return { replicas: Math.min(s.replicas, reduced(state, s)), state };
  // The backlog and the retries of a burst stay in the longer windows for a while. So do the WebSockets that a scale-down has moved.
  const isSettled = windowsSince(s, Math.max(state.endedAtMs, state.reducedAtMs)).includes(stable);
  const byRate = (rate: number) => rate / (UTILIZATION * state.limitRate || Infinity);
  const byCount = (count: number) => (s.isLatency ? 0 : count / s.target);
  const concurrent = Math.min(stable.concurrent, isSettled ? Infinity : short.concurrent);
  const demand = Math.max(byRate(s.current.arrivals), byCount(concurrent));
  // Requests pile up behind a stalled dependency, so a sudden rise counts only as far as more responses explain it.
  const explained = state.usualMs && stable.timed >= ENOUGH ? fast.rate / stable.rate : Infinity;
  const burst = s.isLatency
    ? byRate(fast.arrivals * (1 - MARGIN * noiseOf(countIn(fast.arrivals, fast))))
    : byCount(Math.min(fast.concurrent, concurrent * explained || 0));
  const { replicas } = propose(isSettled ? demand : Math.min(demand, s.replicas), s);
  const known = { ...(isSettled && { burst }), ...(stable.medianMs <= s.slowMs && { demand }) };
  return { ...known, replicas, state };
}

/** Returns the lowest count that is justified while the capacity of a task is unknown. */
function reduced(state: State, s: Situation): number {
  const window = s.current;
  const { quickBusy, missed } = s.windows.long;
  const explored = Math.min(s.ready - 1, ceil(s.ready * EXPLORATION_STEP));
  const isSettled = windowsSince(s, state.changedAtMs).includes(s.windows.long);
  // Slow requests can occupy workers, which shows only once they delay others. Their tasks are therefore removed in steps.
  if (quickBusy !== undefined && isSettled && missed > UTILIZATION * s.missBudget)
    return Math.min(ceil(window.busy / UNQUEUED), Math.max(explored, ceil(quickBusy / UNQUEUED)));
  if (window.lost > s.missBudget || window.rejected > s.missBudget / MARGIN) return s.ready;
  // A queue with one server has a latency that is proportional to 1 / (1 - utilization).
  const affordable = 1 - ((1 - window.busy / s.ready) * window.latencyMs) / s.target;
  const utilization = isUnreachable(s) ? UNQUEUED : Math.max(NEGLIGIBLE, affordable);
  return Math.min(
    ceil(window.busy / Math.min(UNQUEUED, utilization)),
    window.missed <= s.missBudget ? ceil(window.arrivals / state.provenRate || 0) : Infinity,
    // A task that handles many requests at once gives no sign of its capacity, so that is approached in steps.
    hasMargin(state, s) ? explored : Infinity,
  );
}

export function learn(state: State, s: Situation): State {
  const window = s.current;
  const isUsual = !s.isLatency && window.timed >= ENOUGH && window.lost <= s.missBudget;
  const usualMs = Math.min(window.medianMs, state.usualMs * DRIFT || Infinity);
  const known = isUsual ? { ...state, usualMs } : state;
  if (!hasMargin(state, s)) return known;
  const rate = window.answered / s.ready;
  // Requests have become cheaper if the tasks would be idle for much of the time at their supposed capacity. A short backlog needs more idle time.
  const isQuick = !s.isLatency || window.latencyMs <= s.target / MARGIN;
  const share = state.rejectsAtLimit ? UNQUEUED : UTILIZATION;
  const safeRate =
    isQuick && !s.windows.long.rejected ? (share * window.answered) / window.busy : 0;
  const limitRate = state.limitRate && Math.max(state.limitRate, rate, safeRate);
  return { ...known, provenRate: Math.max(state.provenRate, rate), limitRate };
}

/** Reports whether the same tasks have met the target with a margin for a while. */
function hasMargin({ changedAtMs }: State, s: Situation): boolean {
  const isSettled = windowsSince(s, changedAtMs).includes(s.current);
  const missed = Math.max(s.current.missed, s.windows.long.missed);
  return isSettled && s.current.timed >= ENOUGH && missed <= UTILIZATION * s.missBudget;
}
