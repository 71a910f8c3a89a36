import type { CapacityState } from '../../../shared/gen/shoal/v1/autoscale.ts';
import type { FilledAutoscaleSpec } from '../../../shared/model/autoscale/autoscale.ts';
import type { Proposal } from '../ratio.ts';
import type { Fleet } from '../trial/objective.ts';
import type { RouteWindow, RouteWindows } from './windows.ts';

/** The inputs of one metric's evaluation. */
export type Situation = Fleet &
  Readonly<{
    rules: FilledAutoscaleSpec;
    windows: RouteWindows;
    /** The fraction of the requests that are allowed to miss the target. */
    missBudget: number;
    updating: boolean;
  }>;

/** A metric's proposal while there is no trial and no bottleneck. */
export type Sizing = Readonly<{
  replicas: number;
  fast: Proposal | undefined;
  /** The fractional replica count that the load needs, if it is known. */
  demand: number | undefined;
  /** True if the target is missed although requests do not wait for each other. */
  isUnreachable: boolean;
}>;

/** The rules in which the latency and concurrency metrics differ. `objective.ts` has the rules that they share. */
export interface Goal {
  /** A request that takes longer than this has probably waited in a queue. */
  readonly slowMs: number;
  /** Returns a window that calls for a trial with more than `replicas` tasks. `candidates` are in ascending order. */
  violation(candidates: readonly RouteWindow[], replicas: number): RouteWindow | undefined;
  /** Reports whether the reason for a trial with more than `replicas` tasks has gone. */
  isResolved(window: RouteWindow, replicas: number): boolean;
  /** Reports whether a window at the end of a trial shows that the added replicas have met the target. */
  isMet(window: RouteWindow): boolean;
  /** Returns the factor by which the load in a window suggests growing from `replicas`. */
  growth(window: RouteWindow, replicas: number): number;
  /** The count that a trial must not exceed, unless tasks reject requests. */
  readonly usefulReplicas: number;
  /** Whether the count follows the responses, so that it would fall while requests hang. */
  readonly followsResponses: boolean;
  /** Updates the state from traffic outside a trial or bottleneck. */
  learn(state: CapacityState): CapacityState;
  size(state: CapacityState): Sizing;
}
