import type { PercentilesJson } from '../../../shared/docker/api/advice.ts';
import type { NodeOomKills } from '../../../shared/gen/shoal/v1/advice.ts';
import { type Histogram, percentile } from '../../containers/usage/histogram.ts';
import {
  CPU_UNIT_CORES,
  MEMORY_UNIT_BYTES,
  type UsageProfile,
} from '../../containers/usage/profile.ts';

/** The usage of a service's tasks on all nodes. */
export type Evidence = Readonly<{
  /** Undefined if there are no samples. */
  period: Readonly<{ fromMs: number; toMs: number }> | undefined;
  samples: number;
  cpu: PercentilesJson | undefined;
  memory: PercentilesJson | undefined;
  /** Fraction of the scheduling periods that were throttled, or undefined if none ran under the current limit. */
  throttled: number | undefined;
  oomKills: number;
  oomBytes: number;
}>;

/**
 * Merges the profiles of a service. `limitCores` is its current CPU limit. `otherKills` are the OOM kills in the task
 * history of the nodes that have no profile.
 */
export function evidenceOf(
  profiles: readonly UsageProfile[],
  limitCores: number,
  otherKills: readonly NodeOomKills[],
): Evidence {
  const days = profiles.flatMap((profile) => profile.days);
  const limited = profiles
    .map(({ throttling }) => throttling)
    .filter((throttling) => throttling.limitCores === limitCores);
  const periods = sum(limited.map((throttling) => throttling.periods));
  const fromMs = Math.min(...days.map((day) => day.fromMs));
  return {
    period: days.length === 0 ? undefined : { fromMs, toMs: max(days.map((day) => day.toMs)) },
    samples: sum(days.map((day) => day.samples)),
    cpu: percentiles(
      profiles.map(({ cpu }) => cpu),
      CPU_UNIT_CORES,
      max(days.map((day) => day.peakCores)),
    ),
    memory: percentiles(
      profiles.map(({ memory }) => memory),
      MEMORY_UNIT_BYTES,
      max(days.map((day) => day.peakBytes)),
    ),
    throttled: periods > 0 ? sum(limited.map(({ throttled }) => throttled)) / periods : undefined,
    oomKills: sum([...days.map((day) => day.oomKills), ...otherKills.map(({ kills }) => kills)]),
    oomBytes: max([...days.map((day) => day.oomBytes), ...otherKills.map((one) => one.limitBytes)]),
  };
}

function percentiles(
  histograms: readonly Histogram[],
  unit: number,
  peak: number,
): PercentilesJson | undefined {
  if (histograms.every((histogram) => Object.keys(histogram).length === 0)) return undefined;
  // A bucket's upper bound can exceed the highest value that was measured.
  const at = (share: number) => Math.min(peak, percentile(histograms, unit, share) ?? peak);
  return { P50: at(0.5), P90: at(0.9), P99: at(0.99), Peak: peak };
}

const sum = (values: readonly number[]) => values.reduce((total, value) => total + value, 0);
const max = (values: readonly number[]) => Math.max(0, ...values);
