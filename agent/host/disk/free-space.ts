/** Fraction of a disk's space and inodes that must remain free. */
const MIN_FREE_RATIO = 0.02;

/** The counts that statfs(2) reports. `files` is 0 on a file system without a fixed number of inodes. */
type DiskCounts = Readonly<{ blocks: number; bavail: number; files: number; ffree: number }>;

/** Reports whether a disk is too full to accept more data from clients. */
export function isNearlyFull({ blocks, bavail, files, ffree }: DiskCounts): boolean {
  return bavail < blocks * MIN_FREE_RATIO || (files > 0 && ffree < files * MIN_FREE_RATIO);
}
