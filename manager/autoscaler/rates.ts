import { nsToMs } from '../../shared/docker/units.ts';
import type { ScaleEvent, ScalingPolicy } from '../../shared/gen/shoal/v1/autoscale.ts';
import { ceil, floor } from './ratio.ts';

/** The rate policies for one direction. `select` is max, min or disabled. */
export type RateRules = Readonly<{ select: string; policies: readonly ScalingPolicy[] }>;

/**
 * Returns the highest count that the policies allow now, which is at least `replicas`. Each policy is relative to the
 * count at the start of its period.
 */
export function upLimit(
  rules: RateRules,
  replicas: number,
  events: readonly ScaleEvent[],
  nowMs: number,
): number {
  const allowed = limitsOf(rules, replicas, events, nowMs, 'up');
  return Math.max(replicas, rules.select === 'min' ? Math.min(...allowed) : Math.max(...allowed));
}

/** Returns the lowest count that the policies allow now, between 0 and `replicas`. */
export function downLimit(
  rules: RateRules,
  replicas: number,
  events: readonly ScaleEvent[],
  nowMs: number,
): number {
  const allowed = limitsOf(rules, replicas, events, nowMs, 'down');
  const limit = rules.select === 'min' ? Math.max(...allowed) : Math.min(...allowed);
  return Math.max(0, Math.min(replicas, limit));
}

/** Returns each policy's limit, or only the current count if this direction is disabled or has no policies. */
function limitsOf(
  { select, policies }: RateRules,
  replicas: number,
  events: readonly ScaleEvent[],
  nowMs: number,
  direction: 'up' | 'down',
): number[] {
  if (select === 'disabled' || policies.length === 0) return [replicas];
  return policies.map((policy) => {
    const sinceMs = nowMs - nsToMs(policy.periodNs);
    const start = Math.max(0, replicas - changeSince(sinceMs, events, direction));
    const maxChange = policy.change?.value ?? 0;
    const change = policy.change?.$case === 'share' ? start * maxChange : maxChange;
    return direction === 'up' ? ceil(start + change) : floor(start - change);
  });
}

/**
 * Sums the changes of the replica count since `sinceMs`. A merged event that began before `sinceMs` and ended after it
 * is counted conservatively. The event is included if it reduces the change that the rate policy still allows, and
 * excluded otherwise.
 */
function changeSince(
  sinceMs: number,
  events: readonly ScaleEvent[],
  direction: 'up' | 'down',
): number {
  let sum = 0;
  for (const { atMs, change, firstMs = atMs } of events) {
    const same = direction === 'up' ? change > 0 : change < 0;
    if ((same ? atMs : firstMs) > sinceMs) sum += change;
  }
  return sum;
}
