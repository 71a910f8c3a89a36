import { TaskState, type VolumeLocation } from '../../../../shared/gen/shoal/v1/objects.ts';
import { isDown, isLeaving } from '../../nodes/node-state.ts';
import type { LocationView } from './copies.ts';
import { hostPathsOf, leavesForReboot, placedLocations } from './placed.ts';
import { activeTasks, isPinned, type VolumeSet } from './volume-set.ts';

/** Why a set has to leave its node. `capacity` means only that one of its tasks cannot be scheduled. */
export type Need = 'request' | 'drain' | 'split' | 'capacity';

export function needOf(view: LocationView, set: VolumeSet): Need | undefined {
  const placed = placedLocations(set);
  if (placed.some(({ move }) => move?.isRequested)) return 'request';
  if (set.members.length === 0 || set.policy === 'require') return undefined;
  // A recovery is about to restore the data on the recorded node.
  if (set.members.some(({ service }) => service.hold !== undefined)) return undefined;
  const nodes = [...new Set(placed.map(({ nodeId }) => nodeId))].map((id) => view.get('node', id));
  if (nodes.length === 0 || nodes.some((node) => node?.spec?.keepVolumes)) return undefined;
  // A host path does not move, so the volumes can only join it.
  const fixed = new Set(hostPathsOf(set).map(({ nodeId }) => nodeId));
  if (fixed.size > 0) return fixed.size === 1 && nodes.length > 1 ? 'split' : undefined;
  const drained = nodes.find(isLeaving);
  if (drained !== undefined) return isPinned(view, set, drained.id) ? undefined : 'drain';
  if (nodes.some((node) => leavesForReboot(set, node))) return 'drain';
  if (nodes.length > 1) return 'split';
  const active = activeTasks(set);
  // Replicas that share the volume do not stop so that another one fits.
  const hasReplica = (serviceId: string, slot: number) =>
    active.some((one) => one.serviceId === serviceId && one.slot !== slot && one.nodeId !== '');
  const isStuck = active.some(
    ({ status, fallbackFor, serviceId, slot }) =>
      !hasReplica(serviceId, slot) &&
      status?.state === TaskState.PENDING &&
      status.err !== '' &&
      !active.some(({ id }) => id === fallbackFor),
  );
  return isStuck ? 'capacity' : undefined;
}

/** Returns why the nodes of the records cannot send their data. */
export function sourceObstacle(
  view: LocationView,
  placed: readonly VolumeLocation[],
): string | undefined {
  for (const { nodeId, nodeName } of placed) {
    const node = view.get('node', nodeId);
    if (node === undefined || isDown(node)) return `${nodeName} is down`;
  }
  return undefined;
}
