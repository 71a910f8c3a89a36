import { quantity, tasks } from './format.ts';
import type { Read } from './types.ts';

/** Describes a metric's load, for example `cpu at 93 % of a target of 70 % over 3 tasks, 1 not ready`. */
export function loadSentence(read: Read, window: 'stable' | 'fast'): string {
  if (read.summary !== undefined) return read.summary[window];
  const { name, target, counted, missing, notReady, value, fastValue } = read.reading;
  const at = quantity((window === 'fast' ? fastValue : value) ?? 0, read.unit);
  const per = read.unit === 'percent' ? '' : counted > 0 ? ' per task' : ' per replica';
  const over = counted > 0 ? ` over ${tasks(counted)}` : '';
  const without = missing > 0 ? `, ${missing} without samples` : '';
  const notReadySuffix = notReady > 0 ? `, ${notReady} not ready` : '';
  const fast = window === 'fast' ? ' in the fast window' : '';
  return `${name} at ${at} of a target of ${quantity(target, read.unit)}${per}${fast}${over}${without}${notReadySuffix}${startupSuffix(read)}`;
}

/** Names a metric's target, for example `cpu of 70 %`. */
export function targetPhrase({ summary, reading, unit }: Read): string {
  return summary?.target ?? `${reading.name} of ${quantity(reading.target, unit)} per task`;
}

function startupSuffix({ startup }: Read): string {
  return startup === undefined ? '' : `, without the start-up cost of ${tasks(startup.tasks)}`;
}

/** Describes a load briefly: `cpu at 68 % of 70 %`, or `jobs at 11 of 12 (2 a replica)` for an external metric. */
export function loadPhrase(read: Read, replicas: number): string {
  if (read.summary !== undefined) return read.summary.stable;
  const { name, target, value, counted } = read.reading;
  const at = `${name} at ${quantity(value ?? 0, read.unit)} of`;
  const each = quantity(target, read.unit);
  return counted > 0
    ? `${at} ${each}${startupSuffix(read)}`
    : `${at} ${quantity(target * replicas, read.unit)} (${each} per replica)`;
}
