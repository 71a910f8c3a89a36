// Reads the retired copies of data, which `--keep-data` has copied to another volume.
import type { DataIdentity, RetiredCopy } from '../gen/shoal/v1/objects.ts';
import { isHostPath } from '../model/volume/bind-paths.ts';

/** Reports whether a copy has no data that a service still uses. */
export function isSuperseded({ isShared, isWhole }: RetiredCopy): boolean {
  return isWhole && !isShared;
}

/** Returns the earlier volumes of some data, whose backups can be restored into the current one. */
export function formerVolumes(identity: DataIdentity | undefined): RetiredCopy[] {
  return (identity?.retired ?? []).filter(
    (copy) => isSuperseded(copy) && copy.hasSameFiles && !isHostPath(copy.source),
  );
}
