import type { ReplacedVolume } from '../../gen/shoal/v1/objects.ts';
import type { Conversion } from '../types.ts';

/**
 * Leaders before 0.7.0 did not store whether a service used a replaced volume that has no record. Such a volume becomes
 * standalone, so that a prune still keeps its previous content.
 */
export const STANDALONE_VOLUMES: Conversion<'cluster'> = {
  table: 'cluster',
  convert(cluster) {
    if (!cluster.volumeReplacements.some(({ volumes }) => volumes.some(isUnmarked))) return cluster;
    const volumeReplacements = cluster.volumeReplacements.map((replacement) => ({
      ...replacement,
      volumes: replacement.volumes.map((one) =>
        isUnmarked(one) ? { ...one, isStandalone: true } : one,
      ),
    }));
    return { ...cluster, volumeReplacements };
  },
};

function isUnmarked({ isStandalone, locationId, spec, isConversion }: ReplacedVolume): boolean {
  return isStandalone === undefined && locationId === '' && spec === undefined && !isConversion;
}
