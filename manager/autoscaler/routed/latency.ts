import { nsToMs } from '../../../shared/docker/units.ts';
import type { CapacityState } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { METRIC_WINDOW_MS } from '../../../shared/model/autoscale/autoscale.ts';
import { ceil, proposeByTotal, toleranceOf } from '../ratio.ts';
import type { Goal, Situation, Sizing } from './goal.ts';
import { HEADROOM, OCCUPANCY, occupancyOf, withRaisedLimit } from './replica-limit.ts';
import {
  certainRate,
  currentWindow,
  ENOUGH_RESPONSES,
  type RouteWindow,
  representative,
  windowsSince,
} from './windows.ts';

/** Replicas are removed only while the latency is expected to stay below this fraction of the target. */
const MARGIN = 0.85;
/** The fraction of the replicas that one step keeps while the capacity of a replica is unknown. */
const EXPLORATION_STEP = 0.8;
/** Hardly any request has queued if the percentile is within this multiple of the median. */
const UNQUEUED = 1.25;

/**
 * Keeps a latency percentile below a target. Latency is almost constant until replicas saturate, so it cannot show how
 * many are needed. The count follows the request rate instead, relative to the rate that one replica was seen to handle.
 */
export class LatencyGoal implements Goal {
  readonly usefulReplicas = Number.POSITIVE_INFINITY;
  readonly followsResponses = true;
  readonly slowMs: number;
  readonly #toleratedMs: number;
  readonly #situation: Situation;

  constructor(targetMs: number, situation: Situation) {
    this.slowMs = targetMs;
    this.#toleratedMs = targetMs * (1 + situation.rules.toleranceUp);
    this.#situation = situation;
  }

  violation(candidates: readonly RouteWindow[]): RouteWindow | undefined {
    const { rules, windows } = this.#situation;
    // A burst that has ended stays in the longer windows.
    const latest = candidates.find(({ timed }) => timed >= ENOUGH_RESPONSES);
    if (latest !== undefined && latest.latencyMs <= this.slowMs) return undefined;
    const isBaseSlow = this.#isUnreachable(currentWindow(windows));
    return candidates.find((window) => {
      if (isBaseSlow && window.timed < ENOUGH_RESPONSES) return false;
      if (window.lowerBoundMs <= this.#toleratedMs || this.#isUnreachable(window)) return false;
      if (window.lengthMs >= METRIC_WINDOW_MS)
        return window.lengthMs <= currentWindow(windows).lengthMs;
      // Queues form randomly for a second or two, so a short window counts only if most of its responses are slow.
      return !rules.fast.disabled && window.medianMs >= this.slowMs * rules.fast.threshold;
    });
  }

  isResolved(window: RouteWindow): boolean {
    return window.latencyMs <= this.slowMs;
  }

  isMet({ timed, latencyMs }: RouteWindow): boolean {
    return timed > 0 && latencyMs <= this.slowMs;
  }

  growth({ latencyMs }: RouteWindow): number {
    return Math.sqrt(latencyMs / this.slowMs);
  }

  learn(state: CapacityState): CapacityState {
    const window = this.#settledWindow(state);
    if (window === undefined || window.latencyMs > MARGIN * this.slowMs) return state;
    if (window.rejected > this.#situation.missBudget / 2) return state;
    const { ready, nowMs } = this.#situation;
    const proven = { ...state, provenRate: Math.max(state.provenRate, window.served / ready) };
    // Clients that wait for each response saturate any number of replicas, so a scale-up creates no headroom. None is
    // needed while their latency is good.
    const isAfterScaleUp =
      state.reducedAtMs === 0 && nowMs - state.changedAtMs < 2 * window.lengthMs;
    const lacksHeadroom = state.limitRate > 0 && window.served / ready > HEADROOM * state.limitRate;
    if (isAfterScaleUp && lacksHeadroom && occupancyOf(window, ready) > 1) {
      return { ...proven, limitRate: window.served / ready / HEADROOM };
    }
    // Queueing spreads the latencies. Without it, a latency near the target is the time that a request itself needs.
    const isLight = window.latencyMs <= Math.max(this.slowMs / 2, UNQUEUED * window.medianMs);
    return isLight ? withRaisedLimit(proven, window, ready) : proven;
  }

  size(state: CapacityState): Sizing {
    const { rules, windows, replicas, nowMs } = this.#situation;
    const window = currentWindow(windows);
    // Slow responses of the first task after a start from zero do not show a bottleneck.
    const warm = windowsSince(windows, state.wokenAtMs + nsToMs(rules.warmupNs), nowMs);
    const isUnreachable =
      warm.includes(window) &&
      window.lowerBoundMs > this.#toleratedMs &&
      this.#isUnreachable(window);
    if (state.limitRate === 0 || isUnreachable) {
      const reduced = Math.min(replicas, this.#reduced(state, window));
      return { replicas: reduced, fast: undefined, demand: undefined, isUnreachable };
    }
    const capacity = HEADROOM * state.limitRate;
    // New replicas can raise the request rate themselves, so it adds no more until their effect is known.
    const isSettled =
      nowMs > state.endedAtMs &&
      windowsSince(windows, state.changedAtMs, nowMs).includes(windows.stable);
    const counted = (rate: number) => (isSettled ? rate : Math.min(rate, capacity * replicas));
    const propose = (rate: number) =>
      proposeByTotal(counted(rate), capacity, replicas, toleranceOf(rules));
    const proposed = propose(window.rate).replicas;
    return {
      replicas: window.lowerBoundMs > this.slowMs ? Math.max(replicas, proposed) : proposed,
      fast: rules.fast.disabled ? undefined : propose(certainRate(windows.fast)),
      demand: counted(window.rate) / capacity,
      isUnreachable,
    };
  }

  /** Returns the lowest count that is justified while the limit of a replica is unknown. */
  #reduced(state: CapacityState, window: RouteWindow): number {
    const { ready, missBudget } = this.#situation;
    if (window.rejected > missBudget / 2) return ready;
    const occupancy = occupancyOf(window, ready);
    // The latency of a queue with one server is proportional to 1 / (1 - utilization). More servers do better.
    const affordable = 1 - ((1 - occupancy) * window.latencyMs) / (MARGIN * this.slowMs);
    const lowest = this.#isUnreachable(window) ? OCCUPANCY.safe : OCCUPANCY.negligible;
    const allowed = occupancy < 1 ? Math.min(OCCUPANCY.safe, Math.max(lowest, affordable)) : lowest;
    const counts = [ceil((occupancy * ready) / allowed)];
    if (state.provenRate > 0 && window.medianMs <= this.slowMs) {
      counts.push(ceil(window.rate / (MARGIN * state.provenRate)));
    }
    // A replica that handles many requests at once gives no sign of its limit, so the limit is approached in steps.
    const next = Math.min(ready - 1, ceil(ready * EXPLORATION_STEP));
    const settled = this.#settledWindow(state);
    const isExplorable = settled !== undefined && (occupancy * ready) / next > OCCUPANCY.safe;
    if (isExplorable && (settled.latencyMs * ready) / next <= MARGIN * this.slowMs) {
      counts.push(next);
    }
    if (settled !== undefined && this.#affordsOneWait(settled)) {
      const busy = (settled.rate * settled.medianMs) / 1000;
      // With a single replica, no proxy can avoid a busy one, so its queue grows sooner.
      counts.push(Math.max(2, next, ceil(busy / OCCUPANCY.queueing)));
    }
    return Math.min(...counts);
  }

  /**
   * Reports whether the target allows a request to wait for one other, and hardly any waits longer. Each proxy balances only
   * its own requests, so such waits occur at any count, and the percentile then says little about the utilization.
   */
  #affordsOneWait({ latencyMs, medianMs }: RouteWindow): boolean {
    return latencyMs <= Math.min(this.slowMs, 2 * medianMs) && 2 * medianMs <= this.#toleratedMs;
  }

  /** Returns a window with enough responses, in which the number of ready tasks did not change. */
  #settledWindow({ changedAtMs }: CapacityState): RouteWindow | undefined {
    const { windows, nowMs } = this.#situation;
    const window = representative(windowsSince(windows, changedAtMs, nowMs), METRIC_WINDOW_MS);
    return window !== undefined && window.timed >= ENOUGH_RESPONSES ? window : undefined;
  }

  /** Reports whether the latency would be above the target even without any queueing. */
  #isUnreachable(window: RouteWindow): boolean {
    const occupancy = occupancyOf(window, this.#situation.ready);
    return occupancy < OCCUPANCY.queueing && window.latencyMs * (1 - occupancy) > this.slowMs;
  }
}
