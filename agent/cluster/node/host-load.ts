import type { NodeLoad } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import { cpuTicksOf } from '../../host/cpu-ticks.ts';
import { meminfoBytes } from '../../host/meminfo.ts';

/** Contents of `/proc/stat` and `/proc/meminfo`. */
export type LoadTexts = Readonly<{ stat: string; memory: string }>;

/**
 * Returns the fraction of CPU used between two readings and of memory used at the second. Returns undefined for
 * unusable readings.
 */
export function loadBetween(before: LoadTexts, now: LoadTexts): NodeLoad | undefined {
  const [from, to] = [cpuTicksOf(before.stat), cpuTicksOf(now.stat)];
  const all = to.all - from.all;
  const total = meminfoBytes(now.memory, 'MemTotal');
  const free = meminfoBytes(now.memory, 'MemAvailable');
  if (!(all > 0) || !(total > 0) || Number.isNaN(free)) return undefined;
  return { cpu: share(1 - (to.idle - from.idle) / all), memory: share(1 - free / total) };
}

const share = (value: number) => Math.min(1, Math.max(0, value));
