import { FreeSpace } from '../../agent/host/disk/free-space.ts';
import type { Clock } from '../../shared/clock.ts';
import type { DiskSpace, DiskUsage } from '../../shared/disk/pressure.ts';
import { systemClock } from '../../shared/io/system.ts';
import { silentLog } from '../../shared/log.ts';

export const HEALTHY_DISK: DiskUsage = {
  path: '/var/lib/shoal',
  freeBytes: 9e10,
  totalBytes: 1e11,
  freeInodes: 9e5,
  totalInodes: 1e6,
  isWritable: true,
};

/** Returns a check of free space that sees a large, empty disk, with the changes that `disk` returns. */
export function fakeSpace(
  disk: () => Partial<DiskSpace> = () => ({}),
  clock: Clock = systemClock,
): FreeSpace {
  const read = () => ({ ...HEALTHY_DISK, ...disk(), device: 1 });
  return new FreeSpace({ read, settings: {}, clock, log: silentLog });
}
