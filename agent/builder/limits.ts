import type { BuildLimits } from './types.ts';

const NUMBERS = [
  'memoryBytes',
  'memorySwapBytes',
  'cpuShares',
  'cpuPeriodUs',
  'cpuQuotaUs',
  'shmSizeBytes',
] as const satisfies readonly (keyof BuildLimits)[];
const TEXTS = [
  'cpusetCpus',
  'cpusetMems',
  'cgroupParent',
] as const satisfies readonly (keyof BuildLimits)[];

/** Parameter name of each limit. `POST /build` and the BuildKit API use different names. */
type Names = Readonly<Record<(typeof NUMBERS | typeof TEXTS)[number], string>>;

/**
 * Parses the resource limits of a build. 0 or an empty string means no limit. For an invalid number, throws the error
 * that `refuse` returns.
 */
export function buildLimits(
  names: Names,
  read: (name: string) => string,
  ulimits: NonNullable<BuildLimits['ulimits']>,
  refuse: (name: string, value: string) => Error,
): BuildLimits {
  const numbers = NUMBERS.flatMap((field) => {
    const raw = read(names[field]);
    if (raw === '' || raw === '0') return [];
    const value = Number(raw);
    if (!/^-?\d+$/.test(raw) || !Number.isSafeInteger(value)) throw refuse(names[field], raw);
    return [[field, value]];
  });
  const texts = TEXTS.flatMap((field) => {
    const value = read(names[field]);
    return value === '' ? [] : [[field, value]];
  });
  return { ...Object.fromEntries([...numbers, ...texts]), ...(ulimits.length > 0 && { ulimits }) };
}
