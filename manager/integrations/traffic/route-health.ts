// Judges a route by its last requests, however far apart they are, and by the probes that follow them.
import type { RouteSample } from '../../../shared/gen/shoal/v1/ingress.ts';

/** A route fails if this many requests in a row have failed. */
export const FAILURES_IN_A_ROW = 3;
/** Requests that have waited this long without any response make a route suspect. */
const UNANSWERED_MS = 10_000;
/** A failure that is reported this soon after a probe can have preceded the probe. */
const REPORT_LAG_MS = 3_000;

/** What has happened since the last successful request. All times are on the monotonic clock. */
export type RouteHealth = Readonly<{
  failures: number;
  /** The version of the service's spec at the last failure. */
  specVersion: number;
  /** The requests that have begun without a response. They can also be streams, so only a probe can decide. */
  unanswered?: Readonly<{ count: number; sinceMs: number }> | undefined;
  /** The last probe. `error` is absent if it has succeeded. */
  probe?: Readonly<{ atMs: number; error: string | undefined }> | undefined;
  /** Set once requests have failed although a probe had succeeded, as when only the probe's path works. */
  isProbeMisleading?: boolean;
}>;

export const HEALTHY: RouteHealth = { failures: 0, specVersion: 0 };

export type Moment = Readonly<{ nowMs: number; specVersion: number }>;

export function hasSuccess({ requests, errors }: RouteSample): boolean {
  return requests > errors;
}

/** Adds a sample in which no request has succeeded. */
export function afterFailures(
  health: RouteHealth,
  { errors, unanswered = 0 }: RouteSample,
  { nowMs, specVersion }: Moment,
): RouteHealth {
  const { count = 0, sinceMs = nowMs } = health.unanswered ?? {};
  const next =
    unanswered > 0 ? { ...health, unanswered: { count: count + unanswered, sinceMs } } : health;
  if (errors === 0) return next;
  const failed = { ...next, failures: health.failures + errors, specVersion };
  if (!hasPassedProbe(health)) return failed;
  if (nowMs - (health.probe?.atMs ?? 0) < REPORT_LAG_MS) return next;
  return { ...failed, probe: undefined, isProbeMisleading: health.failures >= FAILURES_IN_A_ROW };
}

export function afterProbe(
  health: RouteHealth,
  error: string | undefined,
  { nowMs, specVersion }: Moment,
): RouteHealth {
  const probe = { atMs: nowMs, error };
  if (error !== undefined) return { ...health, probe };
  if (health.specVersion !== specVersion) return { ...HEALTHY, probe };
  return { ...health, unanswered: undefined, probe: health.isProbeMisleading ? undefined : probe };
}

export function isFailing(health: RouteHealth): boolean {
  if (hasPassedProbe(health)) return false;
  const confirmed = health.probe === undefined ? 0 : (health.unanswered?.count ?? 0);
  return health.failures + confirmed >= FAILURES_IN_A_ROW;
}

/** Reports whether the last request or probe has succeeded. */
export function isWorking(health: RouteHealth): boolean {
  return health === HEALTHY || hasPassedProbe(health);
}

/** Reports whether a probe can show that a route has begun or ceased to fail. */
export function needsProbe(health: RouteHealth, { nowMs, specVersion }: Moment): boolean {
  if (health.isProbeMisleading) return health.specVersion !== specVersion;
  const { count = 0, sinceMs = nowMs } = health.unanswered ?? {};
  return isFailing(health) || (count >= FAILURES_IN_A_ROW && nowMs - sinceMs >= UNANSWERED_MS);
}

function hasPassedProbe({ probe }: RouteHealth): boolean {
  return probe !== undefined && probe.error === undefined;
}
