import type { AutoscalingJson, ScaleRecordJson } from '../shared/docker/api/extensions.ts';

/** One point of the scaling chart: the task count, and the load as a fraction of the target. */
export type Sample = Readonly<{ atMs: number; tasks: number; load: number | undefined }>;

/** Maximum number of samples, which covers half an hour at one sample per second. */
const MAX_SAMPLES = 1_800;

/** Appends chart samples for the recorded decisions and the latest evaluation in the autoscaling status `shown`. */
export function withSamples(seen: readonly Sample[], shown: AutoscalingJson): readonly Sample[] {
  const last = seen.at(-1)?.atMs ?? 0;
  const added = [...shown.Records, ...(shown.Last ? [shown.Last] : [])]
    .map(sampleOf)
    .filter(({ atMs }) => atMs > last)
    .sort((a, b) => a.atMs - b.atMs)
    .filter(({ atMs }, index, all) => atMs !== all[index - 1]?.atMs);
  return added.length === 0 ? seen : [...seen, ...added].slice(-MAX_SAMPLES);
}

function sampleOf(record: ScaleRecordJson): Sample {
  const ratios = record.Metrics.flatMap(({ Ratio }) => Ratio ?? []);
  return {
    atMs: Date.parse(record.At),
    tasks: record.To,
    // The metric with the highest ratio determines the replica count.
    load: ratios.length === 0 ? undefined : Math.max(...ratios),
  };
}

/** Returns the decisions that changed the replica count, newest first. */
export function decisionsOf({ Records }: AutoscalingJson): readonly ScaleRecordJson[] {
  return Records.filter(({ From, To }) => From !== To).toReversed();
}
