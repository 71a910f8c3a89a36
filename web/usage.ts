import type { ServiceUsageJson } from '../shared/docker/api/advice.ts';
import type { DiskJson } from '../shared/docker/api/disk-usage.ts';
import { formatBinarySize } from '../shared/docker/size.ts';

const UNKNOWN = '–';

/** Formats the usage of a service with `running` tasks. If tasks are missing from a sum, it is marked as a lower bound. */
export function usageTexts(
  usage: ServiceUsageJson | undefined,
  running: number,
): Readonly<{ cpu: string; memory: string; note: string }> {
  const { CPU, MemoryBytes, Tasks = 0, Warnings = [] } = usage ?? {};
  const isPartial = usage !== undefined && (Tasks < running || Warnings.length > 0);
  const prefix = isPartial ? '≥ ' : '';
  return {
    cpu: CPU === undefined ? UNKNOWN : `${prefix}${CPU.toFixed(2)}`,
    memory: MemoryBytes === undefined ? UNKNOWN : `${prefix}${sizeText(MemoryBytes)}`,
    note: isPartial ? [`Measured ${Tasks} of ${running} tasks`, ...Warnings].join('. ') : '',
  };
}

export function sizeText(bytes: number): string {
  return formatBinarySize(bytes, ' ');
}

/** Returns the fraction of a disk that is not free. */
export function usedShare({ SizeBytes, FreeBytes }: DiskJson): number {
  return SizeBytes === 0 ? 0 : 1 - FreeBytes / SizeBytes;
}
