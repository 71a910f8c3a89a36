// Measures the size of a service's tasks for the scheduler, which adds up the sizes on each node.
import type { ServiceMemory } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { parseKeyed, parseSingle } from '../runtime/cgroups/cgroup.ts';
import { addValue, type Histogram, percentile } from './histogram.ts';
import { DAY_MS, MEMORY_UNIT_BYTES, type SizeProfile } from './profile.ts';

/** The entries of `memory.stat` that the kernel cannot reclaim without swap, by cgroup version. */
const UNRECLAIMABLE = {
  1: /^total_(?:rss|shmem) (\d+)$/gm,
  2: /^(?:anon|shmem|kernel_stack|pagetables|sock|slab_unreclaimable) (\d+)$/gm,
} as const;

/**
 * Returns a container's memory without any page cache, or undefined if `memory.stat` is unreadable. The working set is
 * unsuitable, because a database or a file server fills all free memory with active cache.
 */
export function unreclaimableBytes(version: 1 | 2, memoryStat: string): number | undefined {
  let bytes = 0;
  for (const [, value] of memoryStat.matchAll(UNRECLAIMABLE[version])) bytes += Number(value);
  return bytes > 0 && Number.isFinite(bytes) ? bytes : undefined;
}

/**
 * Returns the memory that a container needs, which includes what the kernel has swapped out. `swapCurrent` is the content
 * of `memory.swap.current`, which only cgroup v2 has.
 */
export function neededBytes(
  version: 1 | 2,
  memoryStat: string,
  swapCurrent: string,
): number | undefined {
  const residentBytes = unreclaimableBytes(version, memoryStat);
  const stat = parseKeyed(memoryStat);
  const swapBytes = version === 1 ? (stat.get('total_swap') ?? 0) : parseSingle(swapCurrent);
  // On cgroup v2, a page that was read back counts as both resident and swapped until its copy is dropped.
  const swappedBytes = swapBytes - (version === 1 ? 0 : (stat.get('swapcached') ?? 0));
  return swappedBytes > 0 ? (residentBytes ?? 0) + swappedBytes : residentBytes;
}

export function emptySize(isReset = false): SizeProfile {
  return { bytes: {}, observedMs: 0, ...(isReset && { isReset }) };
}

export function addSize(
  size: SizeProfile,
  bytes: number,
  durationMs: number,
  isSettled: boolean,
): void {
  addValue(size.bytes, MEMORY_UNIT_BYTES, bytes, durationMs / 1000);
  if (isSettled) {
    size.settled ??= {};
    addValue(size.settled, MEMORY_UNIT_BYTES, bytes, durationMs / 1000);
  }
  size.observedMs += durationMs;
  // After a day, the leader accepts a smaller size without this flag.
  if (size.observedMs >= DAY_MS) delete size.isReset;
}

/** The size of a service's largest young task, and of the largest one that has finished its start. */
export type CurrentSize = Readonly<{ bytes: number; settledBytes: number }>;

/** Returns the report of a service, in which no value is below the current size. Returns undefined without a measurement. */
export function serviceMemory(
  serviceId: string,
  { bytes, settled = {}, observedMs, isReset = false }: SizeProfile,
  current: CurrentSize = { bytes: 0, settledBytes: 0 },
): ServiceMemory | undefined {
  const at = (sizes: Histogram, share: number, atLeastBytes: number) =>
    Math.ceil(Math.max(atLeastBytes, percentile([sizes], MEMORY_UNIT_BYTES, share) ?? 0));
  const peakBytes = at(bytes, 0.99, current.bytes);
  if (peakBytes === 0) return undefined;
  const settledBytes = at(settled, 0.99, current.settledBytes);
  return {
    serviceId,
    typicalBytes: at(bytes, 0.9, current.bytes),
    peakBytes,
    ...(settledBytes > 0 && { settledBytes }),
    observedMs: Math.round(observedMs),
    isReset,
  };
}
