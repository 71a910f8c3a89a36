import type { DiskUsage } from '../../agent/containers/disk/pressure.ts';

export const HEALTHY_DISK: DiskUsage = {
  path: '/var/lib/shoal',
  freeBytes: 9e10,
  totalBytes: 1e11,
  freeInodes: 9e5,
  totalInodes: 1e6,
  isWritable: true,
};
