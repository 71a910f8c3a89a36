// Decides which new node receives each local volume.
import type { Host, Pair } from './replacements.ts';
import type { PlannedVolume } from './volume-plan.ts';

/** A copy of a local volume that is not restored, because its new node receives `rival`, which has the same name. */
export type Collision = Readonly<{
  volume: PlannedVolume;
  rival: PlannedVolume;
  host: Host;
  /** True if a service would start with the data of another service. */
  isBlocking: boolean;
}>;

/** A volume of an unknown or removed node goes to the first of the new nodes. */
export function hostOf(pairs: readonly Pair[], { nodeId }: PlannedVolume): Host | undefined {
  return (pairs.find(({ lost }) => lost.id === nodeId) ?? pairs[0])?.next;
}

/**
 * Returns the copies that do not fit on the new nodes, for example those of a global service. A node receives the copy
 * of the first node that it replaces, unless that copy has no backup or no service.
 */
export function collisionsOf(
  volumes: readonly PlannedVolume[],
  pairs: readonly Pair[],
): Collision[] {
  const positionOf = ({ nodeId }: PlannedVolume) => {
    const index = pairs.findIndex(({ lost }) => lost.id === nodeId);
    return index < 0 ? pairs.length : index;
  };
  const preferred = volumes
    .filter(({ kind }) => kind === 'local')
    .sort(
      (a, b) =>
        Number(b.services.length > 0) - Number(a.services.length > 0) ||
        Number(b.backups.length > 0) - Number(a.backups.length > 0) ||
        positionOf(a) - positionOf(b),
    );
  const placed = new Map<string, PlannedVolume>();
  return preferred.flatMap((volume) => {
    const host = hostOf(pairs, volume);
    if (host === undefined) return [];
    const key = `${volume.name}/${host.id}`;
    const rival = placed.get(key);
    if (rival === undefined) {
      placed.set(key, volume);
      return [];
    }
    const isBlocking = volume.services.some((name) => !rival.services.includes(name));
    return [{ volume, rival, host, isBlocking }];
  });
}
