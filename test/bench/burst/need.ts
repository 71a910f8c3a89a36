// Computes how many tasks a burst needs.
import type { App } from './apps.ts';
import type { Arrival } from './visitors.ts';

const UTILIZATION = 0.75;
/** The percentile that a latency target applies to by default. */
const PERCENTILE = 0.95;
/** The period in which the kernel enforces a CPU limit. */
const CPU_PERIOD_MS = 100;

/** A model of a task. Takes the arrival of the next page, and returns the time of its response. */
type Task = (atMs: number) => number;

/**
 * Returns the count that keeps the tasks at 75% of their capacity, or the higher count that meets the latency target. If no
 * count up to `max` meets the target, the target is ignored. `rate` and `capacity` are in pages per second.
 */
export function neededTasks(
  app: App,
  { rate, capacity }: Readonly<{ rate: number; capacity: number }>,
  pages: readonly Arrival[],
  { targetMs, max }: Readonly<{ targetMs: number; max: number }>,
): number {
  if (!Number.isFinite(capacity)) return 1;
  // The rounding keeps an exact quotient from gaining a task.
  const byRate = Math.ceil(Number((rate / capacity / UTILIZATION).toFixed(6)));
  for (let count = byRate; count <= max; count++) {
    const tasks = Array.from({ length: count }, () => modelOf(app, capacity));
    const fast = replay(pages, tasks).filter((ms) => ms <= targetMs);
    if (fast.length >= PERCENTILE * pages.length) return count;
  }
  return byRate;
}

/** Returns the latencies. Like HAProxy, each proxy takes turns among the tasks that have the fewest of its own requests. */
function replay(pages: readonly Arrival[], tasks: readonly Task[]): number[] {
  const turns = new Map<number, { task: Task; endsMs: number[] }[]>();
  return pages.map(({ atMs, proxy }) => {
    const turn = turns.get(proxy) ?? tasks.map((task) => ({ task, endsMs: [] as number[] }));
    for (const one of turn) one.endsMs = one.endsMs.filter((endMs) => endMs > atMs);
    const next = turn.reduce((a, b) => (b.endsMs.length < a.endsMs.length ? b : a));
    const doneMs = next.task(atMs);
    next.endsMs.push(doneMs);
    turns.set(proxy, [...turn.filter((one) => one !== next), next]);
    return doneMs - atMs;
  });
}

function modelOf({ workers, cpus }: App, capacity: number): Task {
  return cpus === undefined
    ? waitingTask(workers, (workers * 1_000) / capacity)
    : computingTask(cpus * CPU_PERIOD_MS, (cpus * 1_000) / capacity);
}

function waitingTask(workers: number, pageMs: number): Task {
  const freeAtMs = new Array<number>(workers).fill(0);
  return (atMs) => {
    const doneMs = Math.max(atMs, freeAtMs.shift() ?? 0) + pageMs;
    freeAtMs.push(doneMs);
    return doneMs;
  };
}

/** Returns a task that computes at full speed until it has used the quota of the current period. */
function computingTask(quotaMs: number, pageMs: number): Task {
  let [nowMs, periodEndMs, leftMs] = [0, 0, 0];
  return (atMs) => {
    nowMs = Math.max(nowMs, atMs);
    for (let workMs = pageMs; workMs > 0; ) {
      if (leftMs <= 0) nowMs = Math.max(nowMs, periodEndMs);
      if (nowMs >= periodEndMs) {
        periodEndMs = (Math.floor(nowMs / CPU_PERIOD_MS) + 1) * CPU_PERIOD_MS;
        leftMs = quotaMs;
      }
      const stepMs = Math.min(workMs, leftMs);
      [nowMs, workMs, leftMs] = [nowMs + stepMs, workMs - stepMs, leftMs - stepMs];
    }
    return nowMs;
  };
}
