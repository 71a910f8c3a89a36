import type { LoadHistoryJson } from '../shared/docker/api/advice.ts';
import type { AutoscalingJson, ScaleRecordJson } from '../shared/docker/api/extensions.ts';

/**
 * One point of the scaling chart: the task count, and the load as a fraction of the target. An undefined value is a gap.
 * `metric` names the metric with the highest load, which determines the replica count.
 */
export type Sample = Readonly<{
  atMs: number;
  tasks: number | undefined;
  load: number | undefined;
  metric: string | undefined;
}>;

const CHART_MS = 30 * 60_000;
/** Samples that are further apart are not connected by a line. */
const GAP_MS = 12_000;

/**
 * Returns the chart's samples after the autoscaling status has arrived. Samples from before the leader's history
 * are kept, because a new leader starts with an empty one.
 */
export function withSamples(
  seen: readonly Sample[],
  { History }: AutoscalingJson,
): readonly Sample[] {
  if (History === undefined) return seen;
  const fresh = historySamples(History);
  const [first] = fresh;
  if (first === undefined) return seen;
  // The times of the same history differ by a few milliseconds between responses.
  const earlier = seen.filter(({ atMs }) => atMs < first.atMs - History.IntervalMs / 2);
  const lastMs = earlier.at(-1)?.atMs ?? first.atMs;
  const gap = first.atMs - lastMs > GAP_MS ? [sampleOf((lastMs + first.atMs) / 2, null, [])] : [];
  const endMs = fresh.at(-1)?.atMs ?? 0;
  return [...earlier, ...gap, ...fresh].filter(({ atMs }) => atMs > endMs - CHART_MS);
}

function historySamples({ Start, IntervalMs, Replicas, Metrics }: LoadHistoryJson): Sample[] {
  return Replicas.map((tasks, index) =>
    sampleOf(
      Date.parse(Start) + index * IntervalMs,
      tasks,
      Metrics.map(({ Name, Loads }) => [Name, Loads[index] ?? null]),
    ),
  );
}

function sampleOf(
  atMs: number,
  tasks: number | null,
  loads: readonly (readonly [metric: string, load: number | null])[],
): Sample {
  const [highest] = loads
    .flatMap(([metric, load]) => (load === null ? [] : { metric, load }))
    .sort((a, b) => b.load - a.load);
  return { atMs, tasks: tasks ?? undefined, load: highest?.load, metric: highest?.metric };
}

/** Returns the decisions that changed the replica count, newest first. */
export function decisionsOf({ Records }: AutoscalingJson): readonly ScaleRecordJson[] {
  return Records.filter(({ From, To }) => From !== To).toReversed();
}
