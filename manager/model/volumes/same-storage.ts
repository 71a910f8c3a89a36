import { existingIdOf, storageNameOf } from '../../../shared/csi/existing-volume.ts';
import type { Volume } from '../../../shared/gen/shoal/v1/objects.ts';
import type { ReadView } from '../../store/types.ts';

/**
 * Explains that another volume of the cluster refers to the same volume in the storage system, if one does. Each would
 * get its own claims, so two nodes could write to the data.
 */
export function storageConflict(view: ReadView, volume: Volume): string | undefined {
  const isSame = (other: Volume) =>
    (volume.info !== undefined && other.info?.volumeId === volume.info.volumeId) ||
    (existingIdOf(other.spec) === undefined && storageNameOf(other) === storageNameOf(volume));
  // A managed plugin with the tag `latest` has two names.
  const driverOf = ({ spec }: Volume) => spec?.driver.replace(/:latest$/, '');
  for (const other of view.all('volume')) {
    if (other.id === volume.id || driverOf(other) !== driverOf(volume) || !isSame(other)) continue;
    return `the volume in the storage system is already attached as ${other.spec?.name}`;
  }
  return undefined;
}
