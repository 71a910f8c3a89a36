import { MIB } from '../../../shared/docker/units.ts';
import {
  arrayOf,
  isBoolean,
  isNumber,
  objectWith,
  optional,
  recordOf,
  type Shape,
} from '../../../shared/json/shape.ts';
import { addValue, type Histogram, scaleWeights } from './histogram.ts';

export const DAY_MS = 24 * 3_600_000;
/** Peaks and OOM kills are kept for this many days, which covers a weekly pattern. */
const RETENTION_DAYS = 8;
/** A sample loses half of its weight in this time. */
const HALF_LIFE_MS = 2 * DAY_MS;
/** Weights decay in steps, so that most samples touch only one bucket. */
const DECAY_STEP_MS = 3_600_000;
/** Weights are seconds of a task's run time. */
const MIN_WEIGHT = 0.01;
export const CPU_UNIT_CORES = 0.001;
export const MEMORY_UNIT_BYTES = MIB;

/** The totals and extremes of one UTC day. */
type UsageDay = {
  fromMs: number;
  toMs: number;
  samples: number;
  peakCores: number;
  peakBytes: number;
  oomKills: number;
  /** The highest memory usage at which a process was killed. */
  oomBytes: number;
};

/** The memory of a service's tasks without page cache. See `size.ts`. */
export type SizeProfile = {
  bytes: Histogram;
  /** The same, without the tasks' starts. */
  settled?: Histogram;
  /** The run time of the measured tasks, which does not decay. */
  observedMs: number;
  /** The latest spec version that had an OOM kill. */
  killedVersion?: number;
  /** True if an earlier measurement was discarded. */
  isReset?: boolean;
};

/** The resource usage of one service's tasks on one node. It is stored and sent to managers as JSON. */
export type UsageProfile = {
  decayedAtMs: number;
  cpu: Histogram;
  memory: Histogram;
  /** The scheduling periods under the most recent CPU limit. The counts decay like the histograms. */
  throttling: { limitCores: number; periods: number; throttled: number };
  /** Oldest first. */
  days: UsageDay[];
  /** Absent until the size of a task has been measured. */
  size?: SizeProfile;
};

/** The usage of one task between two readings. A value that could not be measured is undefined. */
export type UsageSample = Readonly<{
  durationMs: number;
  cores: number | undefined;
  memoryBytes: number | undefined;
  limitCores: number;
  periods: number;
  throttled: number;
  oomKills: number;
  oomBytes: number;
}>;

const numbers = (...names: string[]) =>
  objectWith(Object.fromEntries(names.map((name) => [name, isNumber])));
const isHistogram: Shape = (json) =>
  recordOf(isNumber)(json) && Object.keys(json as object).every((key) => /^\d{1,3}$/.test(key));

/** Validates profiles by service id. */
export const isProfiles: Shape = recordOf(
  objectWith({
    decayedAtMs: isNumber,
    cpu: isHistogram,
    memory: isHistogram,
    throttling: numbers('limitCores', 'periods', 'throttled'),
    days: arrayOf(
      numbers('fromMs', 'toMs', 'samples', 'peakCores', 'peakBytes', 'oomKills', 'oomBytes'),
    ),
    size: optional(
      objectWith({
        bytes: isHistogram,
        settled: optional(isHistogram),
        observedMs: isNumber,
        killedVersion: optional(isNumber),
        isReset: optional(isBoolean),
      }),
    ),
  }),
);

export function emptyProfile(nowMs: number): UsageProfile {
  const throttling = { limitCores: 0, periods: 0, throttled: 0 };
  return { decayedAtMs: nowMs, cpu: {}, memory: {}, throttling, days: [] };
}

export function addSample(profile: UsageProfile, sample: UsageSample, nowMs: number): void {
  ageProfile(profile, nowMs);
  const { durationMs, cores, memoryBytes, limitCores } = sample;
  const weight = Math.max(MIN_WEIGHT, durationMs / 1000);
  if (cores !== undefined) addValue(profile.cpu, CPU_UNIT_CORES, cores, weight);
  if (memoryBytes !== undefined) addValue(profile.memory, MEMORY_UNIT_BYTES, memoryBytes, weight);
  if (profile.throttling.limitCores !== limitCores) {
    profile.throttling = { limitCores, periods: 0, throttled: 0 };
  }
  profile.throttling.periods += sample.periods;
  profile.throttling.throttled += sample.throttled;
  const day = dayOf(profile, nowMs);
  day.fromMs = Math.min(day.fromMs, nowMs - durationMs);
  day.toMs = Math.max(day.toMs, nowMs);
  day.samples += 1;
  day.peakCores = Math.max(day.peakCores, cores ?? 0);
  day.peakBytes = Math.max(day.peakBytes, memoryBytes ?? 0);
  day.oomKills += sample.oomKills;
  day.oomBytes = Math.max(day.oomBytes, sample.oomBytes);
}

/** Decays the weights and removes expired days. A profile without days has expired. */
export function ageProfile(profile: UsageProfile, nowMs: number): void {
  const elapsedMs = nowMs - profile.decayedAtMs;
  if (Math.abs(elapsedMs) < DECAY_STEP_MS) return;
  // If the clock stepped back, the weights stay as they are.
  const factor = 2 ** (-Math.max(0, elapsedMs) / HALF_LIFE_MS);
  profile.decayedAtMs = nowMs;
  scaleWeights(profile.cpu, factor, MIN_WEIGHT);
  scaleWeights(profile.memory, factor, MIN_WEIGHT);
  for (const sizes of [profile.size?.bytes, profile.size?.settled])
    if (sizes) scaleWeights(sizes, factor, MIN_WEIGHT);
  profile.throttling.periods *= factor;
  profile.throttling.throttled *= factor;
  profile.days = profile.days.filter(
    ({ toMs }) => nowMs - toMs < RETENTION_DAYS * DAY_MS && toMs - nowMs < DAY_MS,
  );
}

function dayOf({ days }: UsageProfile, nowMs: number): UsageDay {
  const last = days.at(-1);
  if (last !== undefined && Math.floor(nowMs / DAY_MS) <= Math.floor(last.toMs / DAY_MS)) {
    return last;
  }
  const counts = { samples: 0, peakCores: 0, peakBytes: 0, oomKills: 0, oomBytes: 0 };
  const day = { fromMs: nowMs, toMs: nowMs, ...counts };
  days.push(day);
  return day;
}
