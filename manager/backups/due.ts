import type { BackupSchedule, BackupStatus } from '../../shared/gen/shoal/v1/objects.ts';
import { lastTime, nextTime, parseCron } from '../../shared/model/jobs/cron.ts';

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
 */
export function nextBackup(
  schedule: BackupSchedule | undefined,
  status: BackupStatus | undefined,
  nowMs: number,
): NextBackup {
  if (schedule === undefined || schedule.target === '') return { kind: 'wait', untilMs: undefined };
  const { requests, timeZone } = schedule;
  if (requests !== (status?.requests ?? 0)) return { kind: 'now', due: { forMs: nowMs, requests } };
  const cron = schedule.schedule === '' ? undefined : parseCron(schedule.schedule);
  if (cron === undefined) return { kind: 'wait', untilMs: undefined };
  const zoned = { cron, timezone: timeZone };
  const forMs = lastTime(zoned, status?.doneUntilMs ?? nowMs, nowMs);
  if (forMs === undefined) return { kind: 'wait', untilMs: nextTime(zoned, nowMs) };
  const recheckAtMs = status?.error ? status.failedAtMs + RETRY_MS : 0;
  // Ignore a retry time too far in the future, which means that the clock was set back.
  const isWaiting = recheckAtMs > nowMs && recheckAtMs <= nowMs + RETRY_MS;
  return isWaiting
    ? { kind: 'wait', untilMs: recheckAtMs }
    : { kind: 'now', due: { forMs, requests } };
}
