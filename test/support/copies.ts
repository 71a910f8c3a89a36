// Builds the records of the copies of volumes and host paths.
import { CopyStart, CopyState, VolumeLocation } from '../../shared/gen/shoal/v1/objects.ts';

/** Returns a current copy on a node whose id is its name. `slots` has the bound slots of each service. */
export function copyOf(
  volume: string,
  nodeId: string,
  slots: Readonly<Record<string, readonly number[]>>,
): VolumeLocation {
  const bindings = Object.entries(slots).flatMap(([service, own]) =>
    own.map((slot) => ({ service, slot })),
  );
  const place = { nodeId, nodeName: nodeId, start: CopyStart.KEEP };
  return VolumeLocation.fromPartial({ id: `${volume}//${nodeId}`, volume, ...place, bindings });
}

/** Returns a copy that `current` has replaced. */
export function formerCopy(
  { id: currentId, volume }: VolumeLocation,
  nodeId: string,
  state: CopyState = CopyState.LEFT,
  period: Readonly<{ sinceMs?: number; untilMs?: number }> = {},
): VolumeLocation {
  const succession = { currentId, ...period };
  const id = `former:${volume}:${nodeId}`;
  return VolumeLocation.fromPartial({ id, volume, nodeId, nodeName: nodeId, state, succession });
}
