// Derives the capacity for containers from /proc/meminfo and from the cgroups above the containers.
import { NANO_CPUS_PER_CPU } from '../../../shared/docker/units.ts';
import { meminfoBytes } from '../../host/meminfo.ts';
import { parseSingle } from '../runtime/cgroups/cgroup.ts';
import { unreclaimableBytes } from '../usage/size.ts';

/** The kernel's files. A missing file is read as an empty string. */
export type KernelFiles = Readonly<{
  cgroupVersion: 1 | 2;
  proc(name: 'meminfo' | 'vmstat' | 'stat'): string;
  cgroup(controller: string, path: string, file: string): string;
}>;

/** Memory that containers share. `usedBytes` excludes what the kernel can reclaim. */
export type Pool = Readonly<{ totalBytes: number; usedBytes: number }>;

export type MemoryReading = Readonly<{
  host: Pool;
  /** The cgroups above the containers whose limit does not exceed the memory of the host. */
  limited: readonly Pool[];
  /** The size of the smallest pool. */
  totalBytes: number;
  /** The free memory of the fullest pool. */
  availableBytes: number;
}>;

/** Returns the memory of the containers below the cgroup `parent`, or undefined if /proc/meminfo is unusable. */
export function readMemory(files: KernelFiles, parent: string): MemoryReading | undefined {
  const meminfo = files.proc('meminfo');
  const totalBytes = meminfoBytes(meminfo, 'MemTotal');
  const host = {
    totalBytes,
    usedBytes: Math.max(0, totalBytes - meminfoBytes(meminfo, 'MemAvailable')),
  };
  if (!(totalBytes > 0) || Number.isNaN(host.usedBytes)) return undefined;
  const file = files.cgroupVersion === 1 ? 'memory.limit_in_bytes' : 'memory.max';
  const limited = chainOf(parent).flatMap((path) => {
    const limitBytes = parseSingle(files.cgroup('memory', path, file));
    if (limitBytes === 0 || limitBytes > totalBytes) return [];
    return { totalBytes: limitBytes, usedBytes: usedBytesOf(files, path) };
  });
  const pools = [host, ...limited];
  return {
    host,
    limited,
    totalBytes: Math.min(...pools.map((pool) => pool.totalBytes)),
    availableBytes: Math.max(0, Math.min(...pools.map((pool) => pool.totalBytes - pool.usedBytes))),
  };
}

/** Returns the memory of a cgroup and its descendants that the kernel cannot reclaim without swap. */
export function usedBytesOf(files: KernelFiles, path: string): number {
  return unreclaimableBytes(files.cgroupVersion, files.cgroup('memory', path, 'memory.stat')) ?? 0;
}

/** Returns the lowest CPU quota of `parent` and its ancestors in nano CPUs, or 0 if none is below `hostNanoCpus`. */
export function readCpuLimit(files: KernelFiles, parent: string, hostNanoCpus: number): number {
  const limits = chainOf(parent).map((path) => {
    const read = (file: string) => files.cgroup('cpu', path, file);
    const [quota, period] =
      files.cgroupVersion === 1
        ? [read('cpu.cfs_quota_us'), read('cpu.cfs_period_us')]
        : read('cpu.max').split(' ');
    return Math.round((Number(quota) / Number(period)) * NANO_CPUS_PER_CPU);
  });
  const lower = limits.filter((limit) => limit > 0 && limit < hostNanoCpus);
  return lower.length === 0 ? 0 : Math.min(...lower);
}

/** Returns a cgroup and its ancestors. The root can have limits too, if shoald runs in a container. */
function chainOf(path: string): string[] {
  const parts = path.split('/').filter(Boolean);
  return ['/', ...parts.map((_, index) => `/${parts.slice(0, index + 1).join('/')}`)];
}
