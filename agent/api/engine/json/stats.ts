import { exactInteger } from '../../../../shared/json/integers.ts';
import type { ContainerConfig, ContainerStats } from '../../../containers/runtime/types.ts';
import { ZERO_TIME } from './meta.ts';

/**
 * Returns one object of `GET /containers/{id}/stats`. A container that is not running has no samples, so all values are
 * zero.
 */
export function statsJson(
  config: Pick<ContainerConfig, 'id' | 'name'>,
  now: ContainerStats | undefined,
  before: ContainerStats | undefined,
) {
  return {
    name: `/${config.name}`,
    id: config.id,
    read: readTimeOf(now),
    preread: readTimeOf(before),
    num_procs: 0,
    storage_stats: {},
    pids_stats:
      now === undefined
        ? {}
        : { current: now.pids, ...(now.pidsLimit > 0 && { limit: now.pidsLimit }) },
    cpu_stats: cpuJson(now),
    precpu_stats: cpuJson(before),
    memory_stats: memoryJson(now),
    blkio_stats: blockJson(now),
    ...(now !== undefined &&
      Object.keys(now.networks).length > 0 && {
        networks: Object.fromEntries(
          Object.entries(now.networks).map(([name, counters]) => [
            name,
            {
              rx_bytes: counters.rxBytes,
              rx_packets: counters.rxPackets,
              rx_errors: counters.rxErrors,
              rx_dropped: counters.rxDropped,
              tx_bytes: counters.txBytes,
              tx_packets: counters.txPackets,
              tx_errors: counters.txErrors,
              tx_dropped: counters.txDropped,
            },
          ]),
        ),
      }),
  };
}

function readTimeOf(stats: ContainerStats | undefined): string {
  return stats === undefined ? ZERO_TIME : new Date(stats.readAtMs).toISOString();
}

function cpuJson(stats: ContainerStats | undefined) {
  const usage = {
    total_usage: stats?.cpuTotalNs ?? 0,
    ...(stats?.cpuPerCoreNs.length && { percpu_usage: stats.cpuPerCoreNs }),
    usage_in_kernelmode: stats?.cpuKernelNs ?? 0,
    usage_in_usermode: stats?.cpuUserNs ?? 0,
  };
  const throttling_data = {
    periods: stats?.periods ?? 0,
    throttled_periods: stats?.throttledPeriods ?? 0,
    throttled_time: stats?.throttledNs ?? 0,
  };
  if (stats === undefined) return { cpu_usage: usage, throttling_data };
  return {
    cpu_usage: usage,
    system_cpu_usage: stats.systemCpuNs,
    online_cpus: stats.onlineCpus,
    throttling_data,
  };
}

const V1_COUNTERS = [
  ...['cache', 'rss', 'rss_huge', 'mapped_file', 'dirty', 'writeback', 'pgpgin', 'pgpgout'],
  ...[
    'pgfault',
    'pgmajfault',
    'inactive_anon',
    'active_anon',
    'inactive_file',
    'active_file',
    'unevictable',
  ],
];
/** The counters of memory.stat that Docker returns, by cgroup version. A counter that the kernel lacks is 0. */
const MEMORY_COUNTERS = {
  1: [
    ...V1_COUNTERS.flatMap((name) => [name, `total_${name}`]),
    ...['hierarchical_memory_limit', 'hierarchical_memsw_limit'],
  ],
  2: [
    ...['anon', 'file', 'kernel_stack', 'slab', 'sock', 'shmem', 'file_mapped', 'file_dirty'],
    ...[
      'file_writeback',
      'anon_thp',
      'inactive_anon',
      'active_anon',
      'inactive_file',
      'active_file',
    ],
    ...['unevictable', 'slab_reclaimable', 'slab_unreclaimable', 'pgfault', 'pgmajfault'],
    ...[
      'workingset_refault',
      'workingset_activate',
      'workingset_nodereclaim',
      'pgrefill',
      'pgscan',
    ],
    ...['pgsteal', 'pgactivate', 'pgdeactivate', 'pglazyfree', 'pglazyfreed'],
    ...['thp_fault_alloc', 'thp_collapse_alloc'],
  ],
};

function memoryJson(stats: ContainerStats | undefined) {
  if (stats === undefined) return {};
  const counters = MEMORY_COUNTERS[stats.cgroupVersion].map((name) => {
    const value = stats.memoryStat.get(name) ?? 0;
    // The kernel reports "no limit" as 2^63 minus one page, which JavaScript would print with rounded digits.
    return [name, Number.isSafeInteger(value) ? value : exactInteger(String(BigInt(value)))];
  });
  return {
    usage: stats.memoryUsageBytes,
    ...(stats.memoryPeakBytes > 0 && { max_usage: stats.memoryPeakBytes }),
    stats: Object.fromEntries(counters),
    ...(stats.memoryFailures > 0 && { failcnt: stats.memoryFailures }),
    limit: stats.memoryLimitBytes,
  };
}

/**
 * Returns the block I/O counters. Docker encodes a list without counters as [] with cgroup v1, and as null otherwise.
 */
function blockJson(stats: ContainerStats | undefined) {
  const none = stats?.cgroupVersion === 1 ? [] : null;
  return {
    io_service_bytes_recursive: stats?.blockBytes.length ? stats.blockBytes : none,
    io_serviced_recursive: stats?.blockRequests.length ? stats.blockRequests : none,
    io_queue_recursive: none,
    io_service_time_recursive: none,
    io_wait_time_recursive: none,
    io_merged_recursive: none,
    io_time_recursive: none,
    sectors_recursive: none,
  };
}
