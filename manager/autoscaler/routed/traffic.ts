import type { OperatingPoint } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { missesOnlyTail, pointOf } from './comparison.ts';
import type { Goal, Situation } from './goal.ts';
import { beginsToHang, isSilent } from './symptoms.ts';
import {
  backlogGrowth,
  LONG_WINDOW_MS,
  type RouteWindow,
  representative,
  windowsSince,
} from './windows.ts';

/** Minimum number of responses that shows whether a small share of slow ones has changed. */
const ENOUGH_FOR_TAIL = 200;
/** Fewer responses than this can be a random cluster, and do not show a capacity. */
const MIN_CAPACITY_RESPONSES = 5;

/** Answers the questions of a trial about the windows of one decision. */
export class Traffic {
  readonly goal: Goal;
  readonly situation: Situation;

  constructor(goal: Goal, situation: Situation) {
    this.goal = goal;
    this.situation = situation;
  }

  /** Returns the windows that began after `sinceMs`, shortest first. */
  since(sinceMs: number): RouteWindow[] {
    return windowsSince(this.situation.windows, sinceMs, this.situation.nowMs);
  }

  /** Returns the shortest window of at least `minMs` that has enough responses for a comparison with `point`. */
  evidence(sinceMs: number, minMs: number, point: OperatingPoint): RouteWindow | undefined {
    const ascending = this.since(sinceMs);
    const window = representative(ascending, minMs);
    if (window === undefined || !missesOnlyTail(point, this.goal.slowMs) || !this.isTail(window))
      return window;
    return ascending.find(
      ({ timed, lengthMs }) =>
        lengthMs >= minMs && (timed >= ENOUGH_FOR_TAIL || lengthMs >= LONG_WINDOW_MS),
    );
  }

  point(window: RouteWindow): OperatingPoint {
    return pointOf(window, this.situation.ready);
  }

  /** Saturated replicas hide the arrival rate, which is the rate at which requests end plus the growth of the queues. */
  arrivalRate(window: RouteWindow): number {
    const isHidden = this.isLoaded(window) || isSilent(window);
    return window.rate + (isHidden ? Math.max(0, backlogGrowth(this.situation.windows)) : 0);
  }

  /** Returns the throughput of one replica, or 0 if it does not show what a replica can handle. */
  capacityIn(window: RouteWindow): number {
    const { served, rate, lengthMs } = window;
    if (served * lengthMs < 1000 * MIN_CAPACITY_RESPONSES) return 0;
    // Requests that have hung can all complete at once, and failing requests beside fast ones are no sign of load.
    if (this.isDraining(window) || this.hangs(window)) return 0;
    return served < rate / 2 && !this.isLoaded(window) ? 0 : served / this.situation.ready;
  }

  /** Reports whether the reason for a trial with more than `replicas` tasks has gone. */
  isResolved(window: RouteWindow, replicas = this.situation.ready): boolean {
    if (this.rejects(window) || this.hangs(window)) return false;
    if (this.goal.followsResponses && isSilent(window)) return false;
    return this.goal.isResolved(window, replicas);
  }

  /** Reports whether the tasks show signs of load, which are slow answers or rejections. */
  isLoaded(window: RouteWindow): boolean {
    return window.answeredMs > this.goal.slowMs || this.rejects(window);
  }

  /**
   * Reports whether most clients give up or time out, and the others wait long. A server that works off its queue in
   * order then answers only clients that have left, so its throughput does not show its capacity.
   */
  isCollapsed(window: RouteWindow): boolean {
    return window.served < window.rate / 2 && window.answeredMs > this.goal.slowMs;
  }

  /** Reports whether the tasks can be working on requests whose clients have left. */
  wastesWork(window: RouteWindow): boolean {
    const isAbandoned = window.abandoned > this.situation.missBudget && this.isLoaded(window);
    return isAbandoned || this.isCollapsed(window);
  }

  isTail(window: RouteWindow): boolean {
    return missesOnlyTail(this.point(window), this.goal.slowMs);
  }

  isDraining({ rate }: RouteWindow): boolean {
    return backlogGrowth(this.situation.windows) < -0.1 * rate;
  }

  hangs(window: RouteWindow): boolean {
    return this.goal.followsResponses && beginsToHang(window, this.situation.windows);
  }

  rejects({ rejected }: RouteWindow): boolean {
    return rejected > this.situation.missBudget;
  }
}
