import type { Metric } from '../../../shared/gen/shoal/v1/control.ts';
import { metric } from '../../../shared/metrics/metrics.ts';
import type { MountedVolume } from '../../../shared/volumes/node-report.ts';

export function volumeSpaceMetrics(mounted: readonly MountedVolume[]): Metric[] {
  if (mounted.length === 0) return [];
  const each = (field: 'sizeBytes' | 'usedBytes' | 'freeBytes') =>
    mounted.map((one) => [{ volume: one.name, volume_id: one.id }, one[field]] as const);
  return [
    metric('shoal_volume_size_bytes', each('sizeBytes')),
    metric('shoal_volume_used_bytes', each('usedBytes')),
    metric('shoal_volume_free_bytes', each('freeBytes')),
  ];
}
