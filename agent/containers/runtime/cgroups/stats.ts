import type { ContainerStats } from '../types.ts';
import {
  parseBlkio,
  parseIoStat,
  parseKeyed,
  parseNetDev,
  parseProcStat,
  parseSingle,
} from './cgroup.ts';

/** Contents of the cgroup files, keyed by the names in `STATS_FILES`. A missing file is an empty string. */
export type StatsFiles = Readonly<Record<string, string>>;
export type StatsFile = Readonly<{ name: string; controller: string; file: string }>;

/** The cgroup files to read for one container. `controller` is used only on v1. */
export const STATS_FILES: Readonly<Record<1 | 2, readonly StatsFile[]>> = {
  1: [
    { name: 'usage', controller: 'cpuacct', file: 'cpuacct.usage' },
    { name: 'usageUser', controller: 'cpuacct', file: 'cpuacct.usage_user' },
    { name: 'usageKernel', controller: 'cpuacct', file: 'cpuacct.usage_sys' },
    { name: 'usagePerCpu', controller: 'cpuacct', file: 'cpuacct.usage_percpu' },
    { name: 'cpu', controller: 'cpu', file: 'cpu.stat' },
    { name: 'memory', controller: 'memory', file: 'memory.usage_in_bytes' },
    { name: 'memoryLimit', controller: 'memory', file: 'memory.limit_in_bytes' },
    { name: 'memoryStat', controller: 'memory', file: 'memory.stat' },
    { name: 'memoryPeak', controller: 'memory', file: 'memory.max_usage_in_bytes' },
    { name: 'memoryFailures', controller: 'memory', file: 'memory.failcnt' },
    { name: 'pids', controller: 'pids', file: 'pids.current' },
    { name: 'pidsLimit', controller: 'pids', file: 'pids.max' },
    { name: 'io', controller: 'blkio', file: 'blkio.throttle.io_service_bytes' },
    { name: 'ioRequests', controller: 'blkio', file: 'blkio.throttle.io_serviced' },
  ],
  2: [
    { name: 'cpu', controller: '', file: 'cpu.stat' },
    { name: 'memory', controller: '', file: 'memory.current' },
    { name: 'memoryLimit', controller: '', file: 'memory.max' },
    { name: 'memoryStat', controller: '', file: 'memory.stat' },
    { name: 'memoryEvents', controller: '', file: 'memory.events' },
    { name: 'pids', controller: '', file: 'pids.current' },
    { name: 'pidsLimit', controller: '', file: 'pids.max' },
    { name: 'io', controller: '', file: 'io.stat' },
  ],
};

export type MachineFacts = Readonly<{
  /** Contents of /proc/stat. */
  procStat: string;
  memoryBytes: number;
}>;

/**
 * Computes one stats sample from the cgroup files. As in Docker, a container without a memory limit reports the host's
 * memory.
 */
export function containerStats(
  version: 1 | 2,
  files: StatsFiles,
  netDev: string,
  machine: MachineFacts,
  readAtMs: number,
): ContainerStats {
  const single = (name: string) => parseSingle(files[name] ?? '');
  const cpu = parseKeyed(files.cpu ?? '');
  const memoryStat = parseKeyed(files.memoryStat ?? '');
  const io = version === 1 ? parseBlkio(files.io ?? '') : parseIoStat(files.io ?? '');
  const v1 = version === 1;
  const bytes = (operation: string) =>
    io.reduce((sum, { op, value }) => sum + (op.toLowerCase() === operation ? value : 0), 0);
  const usec = (name: string) => (cpu.get(name) ?? 0) * 1000;
  return {
    readAtMs,
    cpuTotalNs: v1 ? single('usage') : usec('usage_usec'),
    cpuKernelNs: v1 ? single('usageKernel') : usec('system_usec'),
    cpuUserNs: v1 ? single('usageUser') : usec('user_usec'),
    ...parseProcStat(machine.procStat),
    periods: cpu.get('nr_periods') ?? 0,
    throttledPeriods: cpu.get('nr_throttled') ?? 0,
    throttledNs: v1 ? (cpu.get('throttled_time') ?? 0) : usec('throttled_usec'),
    memoryUsageBytes: single('memory'),
    memoryInactiveFileBytes:
      (v1 ? memoryStat.get('total_inactive_file') : memoryStat.get('inactive_file')) ?? 0,
    memoryLimitBytes: Math.min(single('memoryLimit') || machine.memoryBytes, machine.memoryBytes),
    pids: single('pids'),
    pidsLimit: single('pidsLimit'),
    blockReadBytes: bytes('read'),
    blockWriteBytes: bytes('write'),
    cpuPerCoreNs: files.usagePerCpu?.match(/\d+/g)?.map(Number) ?? [],
    memoryStat,
    memoryPeakBytes: single('memoryPeak'),
    memoryFailures: v1
      ? single('memoryFailures')
      : (parseKeyed(files.memoryEvents ?? '').get('oom') ?? 0),
    blockBytes: io,
    blockRequests: parseBlkio(files.ioRequests ?? ''),
    networks: parseNetDev(netDev),
    cgroupVersion: version,
  };
}
