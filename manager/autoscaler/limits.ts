import { nsToMs } from '../../shared/docker/units.ts';
import type { AutoscaleSchedule } from '../../shared/gen/shoal/v1/autoscale.ts';
import type { FilledAutoscaleSpec } from '../../shared/model/autoscale/autoscale.ts';
import { inForceSince } from '../model/services/schedule.ts';

export type Limits = Readonly<{
  min: number;
  /** Maximum replica count. It is never below `min`. */
  max: number;
  /** The active schedule and its end time, or undefined if the spec's own limits apply. */
  schedule: Readonly<{ cron: string; untilMs: number }> | undefined;
}>;

/**
 * Returns the current replica limits. An active schedule overrides the spec's limits. If several are active, the one
 * with the highest minimum wins, and the first one wins a tie.
 */
export function limitsAt(rules: FilledAutoscaleSpec, nowMs: number): Limits {
  let chosen: { schedule: AutoscaleSchedule; sinceMs: number } | undefined;
  for (const schedule of rules.schedules) {
    const sinceMs = inForceSince(schedule, nowMs);
    if (sinceMs === undefined) continue;
    if (chosen === undefined || schedule.min > chosen.schedule.min) chosen = { schedule, sinceMs };
  }
  if (chosen === undefined) {
    return { min: rules.min, max: Math.max(rules.min, rules.max), schedule: undefined };
  }
  const { schedule, sinceMs } = chosen;
  return {
    min: schedule.min,
    max: Math.max(schedule.min, schedule.max ?? rules.max),
    schedule: { cron: schedule.cron, untilMs: sinceMs + nsToMs(schedule.forNs) },
  };
}
