import type { KeptLog } from './record.ts';

export const RETENTION_MS = 7 * 24 * 3_600_000;
/** A task that ends sooner than this after its creation counts as part of a crash loop. */
const SHORT_TASK_MS = 60_000;
/** Share of a limit that an eviction leaves free. Ordering 10,000 logs takes 10 ms, which is too much for every removed task. */
const HEADROOM_RATIO = 0.005;

export type Resource = 'sizeBytes' | 'inodes';
export type Limits = Readonly<Record<Resource, number>>;

/** Returns the logs that have expired, and the logs that must be deleted for the others to fit in the limits. */
export function logsToDelete(logs: readonly KeptLog[], limits: Limits, nowMs: number): KeptLog[] {
  const deleted = new Set(logs.filter(({ untilMs }) => nowMs - untilMs > RETENTION_MS));
  for (const resource of ['sizeBytes', 'inodes'] as const) {
    const left = logs.filter((log) => !deleted.has(log));
    let excess = left.reduce((sum, log) => sum + log[resource], 0) - limits[resource];
    if (excess <= 0) continue;
    excess += Math.floor(limits[resource] * HEADROOM_RATIO);
    for (const log of evictionOrder(left, resource)) {
      if (excess <= 0) break;
      deleted.add(log);
      excess -= log[resource];
    }
  }
  return [...deleted];
}

/**
 * Orders logs for deletion. The next log is always the oldest of the largest service of the largest stack, so a stack or
 * service that uses less than an equal share loses nothing. A service's short tasks count as a separate service, so that
 * a crash loop does not evict the log of the last task that worked.
 */
export function evictionOrder(logs: readonly KeptLog[], resource: Resource): KeptLog[] {
  const newestFirst = logs.toSorted((a, b) => b.untilMs - a.untilMs);
  const byService = interleave(
    newestFirst,
    resource,
    (log) => `${log.serviceName} ${log.untilMs - log.fromMs < SHORT_TASK_MS}`,
  );
  return interleave(byService, resource, ({ stack }) => stack).reverse();
}

/** Sorts logs by the usage of their group up to and including each log. The order within a group does not change. */
function interleave(
  logs: readonly KeptLog[],
  resource: Resource,
  groupOf: (log: KeptLog) => string,
): KeptLog[] {
  const used = new Map<string, number>();
  return logs
    .map((log) => {
      const group = groupOf(log);
      const total = (used.get(group) ?? 0) + log[resource];
      used.set(group, total);
      return { log, total };
    })
    .sort((a, b) => a.total - b.total)
    .map(({ log }) => log);
}
