import type { CapacityState } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { METRIC_WINDOW_MS } from '../../../shared/model/autoscale/autoscale.ts';
import { ceil, proposeByTotal, toleranceOf } from '../ratio.ts';
import type { Goal, Situation, Sizing } from './goal.ts';
import { HEADROOM, withRaisedLimit } from './replica-limit.ts';
import { currentWindow, ENOUGH_RESPONSES, type RouteWindow, windowsSince } from './windows.ts';

/** Responses count as slow if their median exceeds the usual one by this factor. */
const SLOWDOWN = 2;
/** The factor by which the usual latency can rise in one decision. It can double in about 20 minutes. */
const DRIFT = 1.0006;
/** If responses explain less than this fraction of the requests in progress, those are WebSockets or streams. */
const MIN_RESPONSE_SHARE = 0.05;
/** Minimum number of responses for a usable median. */
const ENOUGH_FOR_MEDIAN = 10;

/**
 * Keeps the number of requests in progress per replica at a target. That number is the request rate times the latency.
 * While the latency is as usual, the count is proportional to it. If it rises because responses have become slow, a
 * trial must show that replicas help.
 */
export class ConcurrencyGoal implements Goal {
  readonly usefulReplicas: number;
  readonly followsResponses = false;
  readonly slowMs: number;
  readonly #target: number;
  readonly #usualMs: number;
  readonly #situation: Situation;

  constructor(target: number, usualMs: number, situation: Situation) {
    const { fast, stable } = situation.windows;
    this.usefulReplicas = ceil(Math.max(fast.concurrent, stable.concurrent) / target);
    this.#target = target;
    this.#usualMs = usualMs;
    this.slowMs = SLOWDOWN * usualMs || Infinity;
    this.#situation = situation;
  }

  violation(candidates: readonly RouteWindow[], replicas: number): RouteWindow | undefined {
    const { fast, toleranceUp } = this.#situation.rules;
    const latest = candidates.find(({ timed }) => timed >= ENOUGH_FOR_MEDIAN);
    if (latest === undefined || !this.#isSlow(latest)) return undefined;
    const burst = fast.disabled
      ? Number.POSITIVE_INFINITY
      : Math.max(fast.threshold, 1 + toleranceUp);
    return candidates.find((window) => {
      if (window.lengthMs > METRIC_WINDOW_MS) return false;
      const threshold = window.lengthMs < METRIC_WINDOW_MS ? burst : 1 + toleranceUp;
      return this.growth(window, replicas) > threshold;
    });
  }

  isResolved(window: RouteWindow, replicas: number): boolean {
    return !this.#isSlow(window) || this.growth(window, replicas) <= 1;
  }

  isMet(window: RouteWindow): boolean {
    return window.timed > 0 && this.growth(window, this.#situation.ready) <= 1;
  }

  growth({ concurrent }: RouteWindow, replicas: number): number {
    return concurrent / (this.#target * replicas);
  }

  learn(state: CapacityState): CapacityState {
    const { windows, ready, nowMs } = this.#situation;
    const window = currentWindow(windows);
    const { timed, medianMs } = window;
    // Rejections are faster than any response.
    if (timed < ENOUGH_RESPONSES || window.rejected > this.#situation.missBudget) return state;
    const usualMs = state.usualMs === 0 ? medianMs : Math.min(medianMs, state.usualMs * DRIFT);
    const isSettled = windowsSince(windows, state.changedAtMs, nowMs).includes(window);
    return { ...(isSettled ? withRaisedLimit(state, window, ready) : state), usualMs };
  }

  size({ endedAtMs, limitRate }: CapacityState): Sizing {
    const { rules, windows, replicas, nowMs } = this.#situation;
    const { fast, stable } = windows;
    // Requests that piled up during a trial stay in the stable window for a while.
    const isAfterTrial = nowMs - endedAtMs < METRIC_WINDOW_MS;
    const concurrent = isAfterTrial
      ? Math.min(stable.concurrent, windows.short.concurrent)
      : stable.concurrent;
    // Requests pile up behind a stalled dependency before any of them completes and shows the slowdown. The fast window
    // therefore counts only as far as the request rate explains it.
    const hasHistory = this.#usualMs > 0 && stable.timed >= ENOUGH_RESPONSES;
    const explained = hasHistory ? (concurrent * fast.rate) / stable.rate : fast.concurrent;
    const propose = (total: number) =>
      proposeByTotal(total, this.#target, replicas, toleranceOf(rules));
    // If the target exceeds what a replica can process at once, the proportional count would saturate the replicas.
    const byLimit = limitRate === 0 ? 0 : stable.rate / (HEADROOM * limitRate);
    const demand = Math.max(byLimit, concurrent / this.#target);
    return {
      replicas: propose(demand * this.#target).replicas,
      fast: rules.fast.disabled ? undefined : propose(Math.min(fast.concurrent, explained)),
      demand: this.#isSlow(stable) ? undefined : demand,
      isUnreachable: false,
    };
  }

  #isSlow({ medianMs, latencyMs, rate, concurrent }: RouteWindow): boolean {
    const areResponses = (rate * latencyMs) / 1000 >= MIN_RESPONSE_SHARE * concurrent;
    return medianMs > this.slowMs && areResponses;
  }
}
