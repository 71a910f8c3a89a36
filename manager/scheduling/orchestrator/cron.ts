import type { Service } from '../../../shared/gen/shoal/v1/objects.ts';
import { lastTime, nextTime } from '../../../shared/model/jobs/cron.ts';
import { cronOf } from '../../../shared/model/jobs/cron-labels.ts';
import { cronProgressOf, isBlocked, withNextRun } from '../../../shared/model/jobs/cron-runs.ts';

export type CronDecision =
  /** Nothing is due. `atMs` is the next time to check, or undefined if there is none. */
  | Readonly<{ kind: 'wait'; atMs: number | undefined }>
  /** `service` must be written to the store. `atMs` is the scheduled time that the decision is for. */
  | Readonly<{ kind: 'run' | 'skip' | 'miss' | 'reset'; atMs: number; service: Service }>;

/** If a schedule's progress is further in the future than this, it was recorded with a wrong clock. */
const CLOCK_TOLERANCE_MS = 3600_000;

/**
 * Decides what a cron job's schedule requires now. If several scheduled times have passed, only the last counts. The
 * result depends on the stored service, so a new leader does not repeat a run.
 */
export function decideCron(service: Service, nowMs: number): CronDecision {
  const settings = cronOf(service.spec);
  if (settings === undefined || settings.suspend) return { kind: 'wait', atMs: undefined };
  const progress = cronProgressOf(service);
  const { followedUntilMs } = progress;
  const followed = (atMs: number) => ({
    ...service,
    cron: { ...progress, followedUntilMs: atMs },
  });
  if (followedUntilMs > nowMs + CLOCK_TOLERANCE_MS) {
    return { kind: 'reset', atMs: nowMs, service: followed(nowMs) };
  }
  const dueMs = lastTime(settings, followedUntilMs, nowMs);
  if (dueMs === undefined) return { kind: 'wait', atMs: nextTime(settings, followedUntilMs) };
  if (nowMs - dueMs > settings.catchUpMs) {
    return { kind: 'miss', atMs: dueMs, service: followed(dueMs) };
  }
  if (isBlocked(service)) return { kind: 'skip', atMs: dueMs, service: followed(dueMs) };
  return { kind: 'run', atMs: dueMs, service: withNextRun(service, dueMs, nowMs) };
}
