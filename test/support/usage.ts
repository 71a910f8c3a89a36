import {
  addSample,
  emptyProfile,
  type UsageProfile,
  type UsageSample,
} from '../../agent/containers/usage/profile.ts';
import { MIB } from '../../shared/docker/units.ts';

const SAMPLE: UsageSample = {
  ...{ durationMs: 60_000, cores: 0.2, memoryBytes: 100 * MIB },
  ...{ limitCores: 0, periods: 0, throttled: 0, oomKills: 0, oomBytes: 0 },
};

/** Returns the profile of consecutive samples from 2026-01-01 on. A sample defaults to a minute at 0.2 cores and 100 MiB. */
export function usageProfile(samples: readonly Partial<UsageSample>[]): UsageProfile {
  let nowMs = Date.UTC(2026, 0, 1);
  const profile = emptyProfile(nowMs);
  for (const fields of samples) {
    const sample = { ...SAMPLE, ...fields };
    nowMs += sample.durationMs;
    addSample(profile, sample, nowMs);
  }
  return profile;
}
