import type { Alert } from '../../../shared/gen/shoal/v1/objects.ts';
import { SEVERITIES, type Severity } from '../../../shared/problems/kinds.ts';
import { problemOf } from '../../../shared/problems/problem.ts';
import type { Change } from '../../store/types.ts';

/** Selects the problems that a sink receives as alerts, and whether it receives deployments. */
export type AlertFilter = Readonly<{
  minSeverity: Severity;
  /** Whether the problems and deployments of temporary stacks are included. */
  previews: boolean;
  /** Whether successful deployments are announced. */
  deployments: boolean;
}>;

export const DEFAULT_FILTER: AlertFilter = {
  minSeverity: 'warning',
  previews: false,
  deployments: false,
};

/**
 * - `begin`: the problem has started, or has started to match the filter.
 * - `escalate`: the problem has become more severe, or has occurred again, such as another failed release of a stack.
 * - `mute`: the problem continues, but no longer matches the filter. The sink will not receive its end.
 * - `end`: the problem has ended.
 */
export type AlertChange = 'begin' | 'escalate' | 'mute' | 'end';

export function matches(alert: Alert, { minSeverity, previews }: AlertFilter): boolean {
  const isIncluded = previews || alert.details?.isPreview !== true;
  return isIncluded && rankOf(alert) <= SEVERITIES.indexOf(minSeverity);
}

/** Returns the position of an alert's severity, which is 0 for the most severe. */
export function rankOf(alert: Alert): number {
  return SEVERITIES.indexOf(problemOf(alert).severity);
}

export function isCritical(alert: Alert): boolean {
  return problemOf(alert).severity === 'critical';
}

/** Returns what a sink must receive for a change of a stored problem, or undefined if it receives nothing. */
export function alertChangeOf(
  { action, object, previous }: Extract<Change, { table: 'alert' }>,
  filter: AlertFilter,
): AlertChange | undefined {
  const isMatch = matches(object, filter);
  if (action === 'remove') return isMatch ? 'end' : undefined;
  if (previous === undefined || !matches(previous, filter)) return isMatch ? 'begin' : undefined;
  if (!isMatch) return 'mute';
  const hasRecurred = (object.details?.sinceMs ?? 0) > (previous.details?.sinceMs ?? 0);
  return hasRecurred || rankOf(object) < rankOf(previous) ? 'escalate' : undefined;
}
