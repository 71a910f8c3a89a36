import type { CronProgress, Service } from '../../gen/shoal/v1/objects.ts';
import { nextTime } from './cron.ts';
import { cronOf } from './cron-labels.ts';
import { jobIterationOf } from './jobs.ts';

/**
 * Returns the time up to which a job's schedule has been processed, and its active runs. If the service has no stored
 * progress, it is derived from the last execution.
 */
export function cronProgressOf(service: Service): CronProgress {
  const { cron, lastExecutionAtMs, meta } = service;
  if (cron !== undefined) return cron;
  return {
    followedUntilMs: lastExecutionAtMs ?? meta?.updatedAtMs ?? 0,
    openRuns: lastExecutionAtMs === undefined ? [] : [jobIterationOf(service) ?? 0],
  };
}

/** Returns the time of the job's next run, or undefined if it has no schedule or is suspended. */
export function nextRunMs(service: Service): number | undefined {
  const settings = cronOf(service.spec);
  if (settings === undefined || settings.suspend) return undefined;
  return nextTime(settings, cronProgressOf(service).followedUntilMs);
}

/** Returns the service with its next run started. The schedule progress is updated in the same change. */
export function withNextRun(service: Service, followedUntilMs: number, nowMs: number): Service {
  const specVersion = service.specVersion + 1;
  const run = specVersion - 1;
  const allowsOverlap = cronOf(service.spec)?.concurrency === 'allow';
  const before = allowsOverlap ? cronProgressOf(service).openRuns : [];
  return {
    ...service,
    specVersion,
    lastExecutionAtMs: nowMs,
    cron: { followedUntilMs, openRuns: [...before, run] },
  };
}

/** Maximum number of concurrent runs of one job, which keeps slow runs from piling up. */
const MAX_OPEN_RUNS = 20;

/** Reports whether the job's active runs prevent a new run from starting, according to its concurrency policy. */
export function isBlocked(service: Service): boolean {
  const { openRuns } = cronProgressOf(service);
  const concurrency = cronOf(service.spec)?.concurrency;
  if (concurrency === 'replace') return false;
  return openRuns.length >= (concurrency === 'allow' ? MAX_OPEN_RUNS : 1);
}
