import type { Metric } from '../../../shared/gen/shoal/v1/control.ts';
import { gauge } from '../../../shared/metrics.ts';
import type { DiskStatus } from './pressure.ts';

/** Returns the metrics of the disks that hold this host's state. */
export function diskMetrics(disks: readonly DiskStatus[]): Metric[] {
  const each = (value: (disk: DiskStatus) => number) =>
    disks.map((disk) => [{ path: disk.path }, value(disk)] as const);
  return [
    gauge(
      'shoal_disk_pressure',
      '1 if a file system that holds Shoal data is read-only or low on space or inodes, otherwise 0.',
      each(({ causes }) => Number(causes.length > 0)),
    ),
    gauge(
      'shoal_disk_free_bytes',
      'Available bytes on a file system that holds Shoal data.',
      each(({ freeBytes }) => freeBytes),
    ),
    gauge(
      'shoal_disk_size_bytes',
      'Size in bytes of a file system that holds Shoal data.',
      each(({ totalBytes }) => totalBytes),
    ),
    gauge(
      'shoal_disk_free_inodes',
      'Available inodes on a file system that holds Shoal data.',
      each(({ freeInodes }) => freeInodes),
    ),
  ];
}
