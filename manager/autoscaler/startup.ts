import type { Read, TaskView, Windowed } from './types.ts';

/** A task can use CPU for its start-up for this long after it became ready (HPA's CPU initialization period). */
const STARTUP_MS = 300_000;
/** Tasks that became ready this soon after the oldest one are as far in their start-up. */
const COHORT_MS = 2_000;
/** Requests are spread evenly, so they do not explain a load above this multiple of that of the older tasks. */
const UNEVEN = 2;

/**
 * Replaces the CPU usage of new tasks that are far busier than all older ones by the mean of the older ones. Otherwise
 * the start-up of each task would cause another task. Returns undefined if no task has such a cost.
 */
export function withoutStartupCost(
  tasks: readonly TaskView[],
  loads: readonly Windowed[],
  targetCores: number,
  nowMs: number,
): Read['startup'] {
  let oldestMs = Infinity;
  let newestMs = -Infinity;
  for (const { phase, readySinceMs } of tasks) {
    if (phase !== 'ready') continue;
    oldestMs = Math.min(oldestMs, readySinceMs);
    newestMs = Math.max(newestMs, readySinceMs);
  }
  const newAfterMs = Math.max(oldestMs + COHORT_MS, nowMs - STARTUP_MS);
  if (newestMs <= newAfterMs) return undefined;
  const isNew = (index: number) => (tasks[index]?.readySinceMs ?? 0) > newAfterMs;
  const older = loads.flatMap(({ stable, fast }, index) =>
    stable === undefined || isNew(index) ? [] : [{ stable, fast: fast ?? stable }],
  );
  if (older.length === 0) return undefined;
  const busiest = older.reduce((max, { stable, fast }) => Math.max(max, stable, fast), 0);
  const threshold = Math.max(targetCores, UNEVEN * busiest);
  const mean = (window: keyof Windowed) =>
    older.reduce((sum, load) => sum + load[window], 0) / older.length;
  const isStarting = ({ stable = 0 }: Windowed, index: number) =>
    isNew(index) && stable > threshold;
  const count = loads.filter(isStarting).length;
  if (count === 0) return undefined;
  const usual = { stable: mean('stable'), fast: mean('fast') };
  return {
    loads: loads.map((load, index) => (isStarting(load, index) ? usual : load)),
    tasks: count,
  };
}
