import type { MeasuredDisk } from '../../../../shared/disk/keeping-space.ts';
import type { PressureSettings } from '../../../../shared/disk/pressure.ts';
import { spaceAt } from '../../../../shared/io/user-paths.ts';

export type MeasureDisk = (path: string, signal: AbortSignal) => Promise<MeasuredDisk>;

/** Measures the disk of a path, with the default thresholds of disk pressure. */
export const measureDisk: MeasureDisk = async (path, signal) => {
  const { sizeBytes, freeBytes } = await spaceAt(path, { signal });
  return { totalBytes: sizeBytes, freeBytes, settings: {} };
};

/** Applies the host's thresholds to the disk of the state directory, for which they were chosen. */
export function withHostThresholds(stateDir: string, settings?: PressureSettings): MeasureDisk {
  if (settings === undefined) return measureDisk;
  return async (path, signal) => {
    const [disk, own] = await Promise.all([
      measureDisk(path, signal),
      measureDisk(stateDir, signal),
    ]);
    // The subvolumes of Btrfs share their space but not their device number, so the size identifies the disk.
    return disk.totalBytes === own.totalBytes ? { ...disk, settings } : disk;
  };
}
