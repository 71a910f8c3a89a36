import { readdirSync } from 'node:fs';
import type { Metric } from '../gen/shoal/v1/control.ts';
import { counter, gauge } from '../metrics.ts';

/** Returns the resource usage of this process, under the metric names that the official Prometheus clients use. */
export function processMetrics(program: string): Metric[] {
  const { userCPUTime, systemCPUTime } = process.resourceUsage();
  const of = (value: number) => [[{ program }, value]] as const;
  return [
    counter(
      'process_cpu_seconds_total',
      'User and system CPU time of the process.',
      of((userCPUTime + systemCPUTime) / 1e6),
    ),
    gauge(
      'process_resident_memory_bytes',
      'Resident memory of the process.',
      of(process.memoryUsage.rss()),
    ),
    gauge(
      'process_open_fds',
      'Open file descriptors of the process.',
      of(readdirSync('/proc/self/fd').length),
    ),
    gauge(
      'process_start_time_seconds',
      'Start time of the process in seconds since the Unix epoch.',
      of(Math.round(Date.now() / 1000 - process.uptime())),
    ),
  ];
}
