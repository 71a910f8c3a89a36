import type { LoadHistoryJson } from '../../../../shared/docker/api/advice.ts';
import type { LoadSamples } from '../../../../shared/gen/shoal/v1/advice.ts';
import { rfc3339 } from './meta.ts';

export function loadHistoryJson(samples: LoadSamples): LoadHistoryJson {
  return {
    Start: rfc3339(samples.startAtMs),
    IntervalMs: samples.intervalMs,
    Replicas: samples.replicas.map(sampleJson),
    Metrics: samples.metrics.map(({ name, values, loads }) => ({
      Name: name,
      Values: values.map(sampleJson),
      Loads: loads.map(sampleJson),
    })),
  };
}

/** Returns null for a gap, and otherwise drops the digits that a 32-bit float does not have. */
function sampleJson(value: number): number | null {
  return Number.isFinite(value) ? Number(value.toPrecision(6)) : null;
}
