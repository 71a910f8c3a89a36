import type { DiskStatus } from '../../../shared/disk/pressure.ts';
import type { Metric } from '../../../shared/gen/shoal/v1/control.ts';
import { metric } from '../../../shared/metrics/metrics.ts';

/** Returns the metrics of the disks that hold this host's state. */
export function diskMetrics(disks: readonly DiskStatus[]): Metric[] {
  const each = (value: (disk: DiskStatus) => number) =>
    disks.map((disk) => [{ path: disk.path }, value(disk)] as const);
  return [
    metric(
      'shoal_disk_pressure',
      each(({ causes }) => Number(causes.length > 0)),
    ),
    metric(
      'shoal_disk_free_bytes',
      each(({ freeBytes }) => freeBytes),
    ),
    metric(
      'shoal_disk_size_bytes',
      each(({ totalBytes }) => totalBytes),
    ),
    metric(
      'shoal_disk_free_inodes',
      each(({ freeInodes }) => freeInodes),
    ),
  ];
}
