// The rules for the volumes of `x-replicate`. A file declares them like local volumes, and the managers set their driver.
import { VOLUME_REPLICATE_LABEL } from '../../labels/names.ts';
import { isAnonymousVolumeName } from './derived-volumes.ts';

/** A failover needs a majority of the managers after the loss of one. */
export const REQUIRED_MANAGERS = 3;
/** A volume grows once this share of it is used. */
export const GROWTH_THRESHOLD = 0.6;

const GIB = 2 ** 30;
const SLOT = '{{.Task.Slot}}';

export function isAutoReplicated(labels: Readonly<Record<string, string>> | undefined): boolean {
  return labels?.[VOLUME_REPLICATE_LABEL] !== undefined;
}

/** Returns the size for a volume with this much data, which leaves at least half of it free. `limitBytes` can be 0. */
export function sizeForUse(usedBytes: number, limitBytes: number): number {
  return Math.min(Math.max(1, Math.ceil((2 * usedBytes) / GIB)) * GIB, limitBytes || Infinity);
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
