import { MAX_SKEW_MS } from '../../../shared/backups/names.ts';
import type { BackupSchedule, BackupStatus } from '../../../shared/gen/shoal/v1/objects.ts';
import { lastTime, nextTime, parseCron } from '../../../shared/model/jobs/cron.ts';

/**
 * A backup that is due. `forMs` is its scheduled or requested time. Both fields are stored in the backup status after
 * the backup succeeds.
 */
export type Due = Readonly<{ forMs: number; requests: number }>;
export type NextBackup =
  | Readonly<{ kind: 'now'; due: Due }>
  /** `untilMs` is undefined if no backup will be due until the settings change. */
  | Readonly<{ kind: 'wait'; untilMs: number | undefined }>;

/** Delay before retrying a failed backup. */
export const RETRY_MS = 10 * 60_000;

/**
 * Returns when the next backup is due. If several scheduled times were missed without a leader, only the last counts.
 * A backup is also due after the clock was set back, which returns the stored progress to the present.
 */
export function nextBackup(
  schedule: BackupSchedule | undefined,
  status: BackupStatus | undefined,
  nowMs: number,
): NextBackup {
  if (schedule === undefined || schedule.target === '' || schedule.suspended)
    return { kind: 'wait', untilMs: undefined };
  const { requests, timeZone } = schedule;
  if (requests !== (status?.requests ?? 0)) return { kind: 'now', due: { forMs: nowMs, requests } };
  const cron = schedule.schedule === '' ? undefined : parseCron(schedule.schedule);
  if (cron === undefined) return { kind: 'wait', untilMs: undefined };
  const zoned = { cron, timezone: timeZone };
  const doneUntilMs = status?.doneUntilMs ?? nowMs;
  const wasSetBack = doneUntilMs > nowMs + MAX_SKEW_MS;
  const scheduledMs = lastTime(zoned, doneUntilMs, nowMs);
  const forMs = wasSetBack ? nowMs : scheduledMs;
  const nextMs = nextTime(zoned, nowMs);
  if (forMs === undefined) return { kind: 'wait', untilMs: nextMs };
  // The delay applies only to the backup that failed, and not to a later scheduled time.
  const failedAtMs = status?.error ? status.failedAtMs : Number.NEGATIVE_INFINITY;
  const isRetry = wasSetBack || forMs <= failedAtMs;
  const retryAtMs = failedAtMs + RETRY_MS;
  return isRetry && failedAtMs <= nowMs + MAX_SKEW_MS && nowMs < retryAtMs
    ? { kind: 'wait', untilMs: Math.min(retryAtMs, nextMs ?? retryAtMs) }
    : { kind: 'now', due: { forMs, requests } };
}
