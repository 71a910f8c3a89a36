/** Specs store durations in nanoseconds, as Docker does. The rest of the code uses milliseconds. */
export const NS_PER_MS = 1_000_000;
export const NS_PER_SECOND = 1_000_000_000;
/** Specs store CPU amounts in billionths of a CPU. */
export const NANO_CPUS_PER_CPU = 1_000_000_000;
export const KIB = 1024;
export const MIB = 1024 * KIB;

/** Converts to milliseconds and rounds up, so that a delay never ends early and a nonzero delay never becomes zero. */
export function nsToMs(durationNs: number): number {
  return Math.ceil(durationNs / NS_PER_MS);
}

export function msToNs(durationMs: number): number {
  return Math.round(durationMs * NS_PER_MS);
}
