import { readdirSync } from 'node:fs';
import type { Metric } from '../../gen/shoal/v1/control.ts';
import { metric } from '../metrics.ts';

/** Returns the resource usage of this process, under the metric names that the official Prometheus clients use. */
export function processMetrics(program: string): Metric[] {
  const { userCPUTime, systemCPUTime } = process.resourceUsage();
  const of = (value: number) => [[{ program }, value]] as const;
  return [
    metric('process_cpu_seconds_total', of((userCPUTime + systemCPUTime) / 1e6)),
    metric('process_resident_memory_bytes', of(process.memoryUsage.rss())),
    metric('process_open_fds', of(readdirSync('/proc/self/fd').length)),
    metric('process_start_time_seconds', of(Math.round(Date.now() / 1000 - process.uptime()))),
  ];
}
