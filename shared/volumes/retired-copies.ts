// Reads the retired copies of data, which `--keep-data` has copied to another volume.
import type { DataIdentity, RetiredCopy, VolumeLocation } from '../gen/shoal/v1/objects.ts';
import { isHostPath } from '../model/volume/bind-paths.ts';

/** Reports whether a copy has no data that a service still uses. */
export function isSuperseded({ isShared, isWhole }: RetiredCopy): boolean {
  return isWhole && !isShared;
}

/** Returns a function that reports whether a node's volume is a retired copy without data that a service still uses. */
export function supersededCheck(
  locations: readonly VolumeLocation[],
): (volume: string, nodeId: string) => boolean {
  const keys = new Set(
    locations
      .flatMap(({ identity }) => identity?.retired.filter(isSuperseded) ?? [])
      .flatMap(({ source, nodeIds }) => nodeIds.map((id) => `${source} ${id}`)),
  );
  return (volume, nodeId) => keys.has(`${volume} ${nodeId}`);
}

/** Returns the earlier volumes of some data, whose backups can be restored into the current one. */
export function formerVolumes(identity: DataIdentity | undefined): RetiredCopy[] {
  return (identity?.retired ?? []).filter(
    (copy) => isSuperseded(copy) && copy.hasSameFiles && !isHostPath(copy.source),
  );
}
