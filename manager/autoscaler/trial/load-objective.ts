import type { OperatingPoint } from '../../../shared/gen/shoal/v1/autoscale.ts';
import type { FilledAutoscaleSpec } from '../../../shared/model/autoscale/autoscale.ts';
import type { Activity, Read } from '../types.ts';
import type { Fleet, Objective, Step } from './objective.ts';

/** The inputs of a trial of a metric that the proxies do not measure. `value` is the metric's value. */
export type Measurement = Fleet &
  Readonly<{ rules: FilledAutoscaleSpec; read: Read; value: number; activity: Activity }>;

export interface LoadObjective extends Objective {
  /** Whether the count stays at a step until the step has been evaluated. */
  readonly waitsForTrial: boolean;
  /** A clause with a further observation for the explanation of a bottleneck. */
  readonly hint: string;
}

/** A task that does no work can cause this many bytes per second with heartbeats, polls and logs. */
export const IDLE_BYTES = 1_000;

export function pointOf({ ready, value, activity }: Measurement): OperatingPoint {
  const rate = ready * (activity.networkBytes ?? 0);
  return { replicas: ready, rate, latencyMs: 0, responses: 0, timed: 0, value };
}

/** Returns the step to the count that the metric proposes. */
export function proposedStep(seen: Measurement): Step {
  const { stable, fast } = seen.read;
  const isBurst = (fast?.ratio ?? 0) >= seen.rules.fast.threshold;
  const replicas = Math.max(stable?.replicas ?? 0, isBurst ? (fast?.replicas ?? 0) : 0);
  return { before: pointOf(seen), replicas, peakRate: 0, isConfirmed: false };
}
