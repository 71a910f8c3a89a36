import type { CgroupMounts } from './cgroup.ts';

/** The container limits that this kernel can enforce. Field names match Docker's `GET /info`. */
export type CgroupLimits = Readonly<{
  MemoryLimit: boolean;
  SwapLimit: boolean;
  OomKillDisable: boolean;
  CpuCfsPeriod: boolean;
  CpuCfsQuota: boolean;
  CPUShares: boolean;
  CPUSet: boolean;
  PidsLimit: boolean;
}>;

/** Extends `CgroupLimits` with limits that `GET /info` does not report. */
export type CgroupSupport = CgroupLimits &
  Readonly<{
    MemoryReservation: boolean;
    MemorySwappiness: boolean;
    CpuRealtime: boolean;
    BlkioWeight: boolean;
    BlkioWeightDevice: boolean;
    /** Whether weights for single devices take effect. On v2, they require the BFQ scheduler, but Docker accepts them without it. */
    AppliesDeviceWeights: boolean;
    BlkioThrottle: boolean;
  }>;

/** Host properties that determine which resource limits are valid. */
export type LimitFacts = Readonly<{
  cpus: number;
  cgroupVersion: 1 | 2;
  /** Whether systemd manages the cgroup tree, so that containers can be placed in its slices. */
  hasSlices: boolean;
  abilities: CgroupSupport;
  /** Available CPUs and NUMA nodes in the kernel's list format, such as `0-3`. */
  processors: string;
  memoryNodes: string;
}>;

/** Read access to the cgroup file system, used to detect supported limits. */
export interface CgroupProbe {
  exists(path: string): boolean;
  /** Returns the contents of the root's cgroup.controllers file (v2 only). */
  controllers(root: string): string;
  /** Returns the names of the root's child cgroups (v2 only). */
  groups(root: string): readonly string[];
}

/** The root cgroup has no files for limits, so this checks its children. */
function hasV2File(probe: CgroupProbe, root: string, file: string): boolean {
  return probe.groups(root).some((name) => probe.exists(`${root}/${name}/${file}`));
}

/**
 * Detects the supported limits. On v2, a controller provides all of its limits. On v1, the kernel may be built without
 * some of them.
 */
export function cgroupLimits(mounts: CgroupMounts, probe: CgroupProbe): CgroupLimits {
  if (mounts.version === 2) {
    const { root } = mounts;
    const controllers = new Set(probe.controllers(root).split(/\s+/));
    const cpu = controllers.has('cpu');
    return {
      MemoryLimit: controllers.has('memory'),
      SwapLimit: hasV2File(probe, root, 'memory.swap.max'),
      OomKillDisable: false,
      CpuCfsPeriod: cpu,
      CpuCfsQuota: cpu,
      CPUShares: cpu,
      CPUSet: controllers.has('cpuset'),
      PidsLimit: controllers.has('pids'),
    };
  }
  const { roots } = mounts;
  const has = (controller: string, file: string) =>
    roots[controller] !== undefined && probe.exists(`${roots[controller]}/${file}`);
  return {
    MemoryLimit: has('memory', 'memory.limit_in_bytes'),
    SwapLimit: has('memory', 'memory.memsw.limit_in_bytes'),
    OomKillDisable: has('memory', 'memory.oom_control'),
    CpuCfsPeriod: has('cpu', 'cpu.cfs_period_us'),
    CpuCfsQuota: has('cpu', 'cpu.cfs_quota_us'),
    CPUShares: has('cpu', 'cpu.shares'),
    CPUSet: has('cpuset', 'cpuset.cpus'),
    PidsLimit: roots.pids !== undefined,
  };
}

export function cgroupSupport(mounts: CgroupMounts, probe: CgroupProbe): CgroupSupport {
  const limits = cgroupLimits(mounts, probe);
  if (mounts.version === 2) {
    const { root } = mounts;
    const hasIo = probe.controllers(root).split(/\s+/).includes('io');
    return {
      ...limits,
      MemoryReservation: limits.MemoryLimit,
      MemorySwappiness: false,
      CpuRealtime: false,
      BlkioWeight: hasIo,
      BlkioWeightDevice: hasIo,
      AppliesDeviceWeights: hasV2File(probe, root, 'io.bfq.weight'),
      BlkioThrottle: hasIo,
    };
  }
  const { roots } = mounts;
  const has = (controller: string, ...files: string[]) =>
    files.some((file) => probe.exists(`${roots[controller] ?? '/nonexistent'}/${file}`));
  const hasDeviceWeights = has('blkio', 'blkio.weight_device', 'blkio.bfq.weight_device');
  return {
    ...limits,
    MemoryReservation: has('memory', 'memory.soft_limit_in_bytes'),
    MemorySwappiness: has('memory', 'memory.swappiness'),
    CpuRealtime: has('cpu', 'cpu.rt_runtime_us'),
    // The file name depends on the I/O scheduler, which is CFQ before Linux 5.0 and BFQ since.
    BlkioWeight: has('blkio', 'blkio.weight', 'blkio.bfq.weight'),
    BlkioWeightDevice: hasDeviceWeights,
    AppliesDeviceWeights: hasDeviceWeights,
    BlkioThrottle: has('blkio', 'blkio.throttle.read_bps_device'),
  };
}

const WARNINGS: Readonly<Record<keyof CgroupLimits, string>> = {
  MemoryLimit: 'memory limit',
  SwapLimit: 'swap limit',
  OomKillDisable: 'oom kill disable',
  CpuCfsPeriod: 'cpu cfs period',
  CpuCfsQuota: 'cpu cfs quota',
  CPUShares: 'cpu shares',
  CPUSet: 'cpuset',
  PidsLimit: 'pids limit',
};

/** Returns the `docker info` warnings for unsupported limits, in dockerd's wording. */
export function limitWarnings(version: 1 | 2, limits: CgroupLimits): string[] {
  return (Object.keys(WARNINGS) as (keyof CgroupLimits)[])
    .filter((name) => !limits[name] && !(version === 2 && name === 'OomKillDisable'))
    .map((name) => `WARNING: No ${WARNINGS[name]} support`);
}
