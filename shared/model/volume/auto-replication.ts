// The rules for the volumes of `x-replicate`. A file declares them like local volumes, and the managers set their driver.
import { VOLUME_REPLICATE_LABEL } from '../../labels/names.ts';
import { isAnonymousVolumeName } from './derived-volumes.ts';

/** A failover needs a majority of the managers after the loss of one. */
export const REQUIRED_MANAGERS = 3;
/** A volume grows once this share of it is used. */
export const GROWTH_THRESHOLD = 0.6;

const GIB = 2 ** 30;
/** Maximum margin of an idle volume. The margins of a node's idle volumes share a part of its free space. */
const MAX_IDLE_MARGIN_BYTES = 2 * GIB;
const IDLE_MARGINS_SHARE = 1 / 8;
/** A volume that is filling keeps the space for this much longer, which covers the time that growth takes. */
const MARGIN_SECONDS = 60;
/** Limits the effect of one large allocation, because a volume never shrinks. */
const MAX_MARGIN_BYTES = 8 * GIB;
const SLOT = '{{.Task.Slot}}';

export function isAutoReplicated(labels: Readonly<Record<string, string>> | undefined): boolean {
  return labels?.[VOLUME_REPLICATE_LABEL] !== undefined;
}

/** Returns the size for a volume with this much data, which leaves at least half of it free. `limitBytes` can be 0. */
function sizeForUse(usedBytes: number, limitBytes: number): number {
  return Math.min(Math.max(1, Math.ceil((2 * usedBytes) / GIB)) * GIB, limitBytes || Infinity);
}

/** Returns the free space that a volume keeps. `diskFreeBytes` is the free space of its node, divided among the copies there. */
export function marginFor(diskFreeBytes: number, bytesPerSecond: number): number {
  return Math.max(
    Math.min(diskFreeBytes * IDLE_MARGINS_SHARE, MAX_IDLE_MARGIN_BYTES),
    Math.min(bytesPerSecond * MARGIN_SECONDS, MAX_MARGIN_BYTES),
  );
}

type Reported = Readonly<{
  sizeBytes: number;
  usage?: Readonly<{ usedBytes: number; wantedBytes?: number | undefined }> | undefined;
}>;

/** Returns the size that the primary's last report calls for, up to `limitBytes` unless that is 0. It can be less than the present size. */
export function wantedSize({ usage, sizeBytes }: Reported, limitBytes: number): number {
  const { usedBytes = 0, wantedBytes = 0 } = usage ?? {};
  const forUse = usedBytes >= GROWTH_THRESHOLD * sizeBytes ? sizeForUse(usedBytes, 0) : 0;
  const forMargin = Math.min(wantedBytes, sizeBytes + MAX_MARGIN_BYTES);
  return Math.min(Math.max(forUse, forMargin), limitBytes || Infinity);
}

/** Like `sizeForUse`, but keeps a size from the file if that leaves enough space. */
export function initialSize(usedBytes: number, sizeBytes: number, limitBytes: number): number {
  return sizeBytes > 2 * usedBytes ? sizeBytes : sizeForUse(usedBytes, limitBytes);
}

/** Returns the name that the source of a local mount has as a replicated volume, which cannot be a template. */
export function replicatedNameOf(source: string): string {
  return isAnonymousVolumeName(source) ? source.replace(SLOT, '1') : source;
}

/** Reverses `replicatedNameOf`. */
export function localSourceOf(name: string): string {
  return isAnonymousVolumeName(name) ? name.replace(/-1$/, `-${SLOT}`) : name;
}

export function managersRefusal(managers: number): string | undefined {
  if (managers >= REQUIRED_MANAGERS) return undefined;
  return `x-replicate requires ${REQUIRED_MANAGERS} managers, and the cluster has ${managers}: add servers with "shoal node add --manager USER@HOST", or run "shoal node promote NODE"`;
}
