import { formatBinarySize } from '../docker/size.ts';

/** Usage of the file system that holds `path`. */
export type DiskUsage = Readonly<{
  path: string;
  freeBytes: number;
  totalBytes: number;
  freeInodes: number;
  /** 0 on file systems that allocate inodes on demand, such as btrfs. */
  totalInodes: number;
  isWritable: boolean;
}>;

export type DiskSpace = Omit<DiskUsage, 'path' | 'isWritable'>;

/** A minimum of free bytes or inodes, as an absolute amount or as a percentage of the file system's total. */
export type Threshold = Readonly<{ amount: number }> | Readonly<{ percent: number }>;

/** A threshold of 0 disables its check. An absent threshold has the default. */
export type PressureSettings = Readonly<{ minFree?: Threshold; minFreeInodes?: Threshold }>;

export type PressureCause = 'read-only' | 'space' | 'inodes';

export type DiskStatus = DiskUsage & Readonly<{ causes: readonly PressureCause[] }>;

// A percentage alone would take a large disk out of service while it has many gigabytes free.
// An amount alone would make a small disk unusable. The default is the smaller of the two.
const DEFAULT_PERCENT = 5;
const DEFAULT_MAX_BYTES = 2 * 1024 ** 3;
const DEFAULT_MAX_INODES = 50_000;
/**
 * Disk pressure ends only when the free space exceeds this multiple of the threshold. This keeps the status from
 * flapping.
 */
const RECOVERY_FACTOR = 1.25;
/** A disk is nearly full below this multiple of the threshold. */
const WARNING_FACTOR = 3;
const WARNING_RECOVERY_FACTOR = 1.1;
/** Applies even if the check of free space is disabled. */
const MIN_KEPT_BYTES = 16 * 1024 ** 2;

const FREE_SPACE_REMEDY =
  'free space with the commands that "shoal node df" suggests, or enlarge the disk';
const READ_ONLY_REMEDY =
  'check the kernel log, repair the file system and mount it read-write again';

/** Evaluates a disk. `previous` is the result of the last evaluation, which provides the hysteresis. */
export function diskStatus(
  usage: DiskUsage,
  settings: PressureSettings,
  previous: readonly PressureCause[] = [],
): DiskStatus {
  const isLow = (cause: PressureCause, free: number, total: number, minimum: number) => {
    const recovery = Math.min(minimum * RECOVERY_FACTOR, (minimum + total) / 2);
    return total > 0 && free < (previous.includes(cause) ? Math.max(minimum, recovery) : minimum);
  };
  const { freeBytes, totalBytes, freeInodes, totalInodes } = usage;
  const causes: PressureCause[] = usage.isWritable ? [] : ['read-only'];
  if (isLow('space', freeBytes, totalBytes, minFreeBytes(usage, settings))) causes.push('space');
  if (isLow('inodes', freeInodes, totalInodes, minFreeInodes(usage, settings))) {
    causes.push('inodes');
  }
  return { ...usage, causes };
}

/**
 * Describes why a disk is under pressure, or returns undefined. The text contains no current usage, because
 * the managers store it and each change costs a Raft write.
 */
export function pressureReason(disk: DiskStatus, settings: PressureSettings): string | undefined {
  const { path, causes } = disk;
  if (causes.includes('read-only')) return `the disk of ${path} is read-only`;
  if (causes.includes('space')) {
    return `the disk of ${path} is low on space (minimum ${formatBinarySize(minFreeBytes(disk, settings), ' ')} free)`;
  }
  if (causes.includes('inodes')) {
    return `the disk of ${path} is low on inodes (minimum ${minFreeInodes(disk, settings)} free)`;
  }
  return undefined;
}

/** Describes a disk that approaches disk pressure, or returns undefined. Like `pressureReason`, the text is constant. */
export function nearlyFullReason(
  disk: DiskUsage,
  settings: PressureSettings,
  wasNearlyFull: boolean,
): string | undefined {
  const { bytes, inodes } = nearlyFullLevels(disk, settings);
  const factor = wasNearlyFull ? WARNING_RECOVERY_FACTOR : 1;
  if (disk.freeBytes < bytes * factor)
    return `the disk of ${disk.path} is nearly full (about ${formatBinarySize(bytes, ' ')} or less free)`;
  return disk.freeInodes < inodes * factor
    ? `the disk of ${disk.path} is running out of inodes (about ${inodes} or fewer free)`
    : undefined;
}

/** Returns the free space and inodes below which a disk is nearly full. */
export function nearlyFullLevels(disk: DiskSpace, settings: PressureSettings) {
  // A threshold that is a large share of the disk must not make an empty disk nearly full.
  const levelOf = (minimum: number, total: number) =>
    Math.floor(Math.min(minimum * WARNING_FACTOR, minimum + (total - minimum) / 4));
  return {
    bytes: levelOf(minFreeBytes(disk, settings), disk.totalBytes),
    inodes: levelOf(minFreeInodes(disk, settings), disk.totalInodes),
  };
}

export function remedyFor({ isWritable }: DiskUsage): string {
  return isWritable ? FREE_SPACE_REMEDY : READ_ONLY_REMEDY;
}

/** Describes the current state of a disk, for example `the disk of /var/lib/shoal has 0 B and 12 inodes free`. */
export function usageText(disk: DiskUsage): string {
  if (!disk.isWritable) return `the disk of ${disk.path} is read-only`;
  const inodes = disk.totalInodes === 0 ? '' : ` and ${disk.freeInodes} inodes`;
  return `the disk of ${disk.path} has ${formatBinarySize(disk.freeBytes, ' ')}${inodes} free`;
}

/** Returns the free space and inodes that optional writes must leave, so that they neither cause nor prolong pressure. */
export function keptFree(disk: DiskSpace, settings: PressureSettings) {
  return {
    keptBytes: Math.ceil(Math.max(minFreeBytes(disk, settings) * RECOVERY_FACTOR, MIN_KEPT_BYTES)),
    keptInodes: Math.ceil(minFreeInodes(disk, settings) * RECOVERY_FACTOR),
  };
}

function minFreeBytes({ totalBytes }: DiskSpace, { minFree }: PressureSettings): number {
  return minimumOf(minFree, totalBytes, DEFAULT_MAX_BYTES);
}

function minFreeInodes({ totalInodes }: DiskSpace, settings: PressureSettings): number {
  return minimumOf(settings.minFreeInodes, totalInodes, DEFAULT_MAX_INODES);
}

function minimumOf(threshold: Threshold | undefined, total: number, defaultMax: number): number {
  const share = (percent: number) => Math.ceil((total * percent) / 100);
  if (threshold === undefined) return Math.min(share(DEFAULT_PERCENT), defaultMax);
  return 'amount' in threshold ? threshold.amount : share(threshold.percent);
}
