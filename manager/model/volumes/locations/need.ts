import { TaskState, type VolumeLocation } from '../../../../shared/gen/shoal/v1/objects.ts';
import { isDown, isLeaving, takesNewTasks } from '../../nodes/node-state.ts';
import { canRunOn, isSpare } from './bindings.ts';
import type { LocationView } from './copies.ts';
import { hasRivalCopies, hostPathsOf, leavesForReboot, placedLocations } from './placed.ts';
import { activeTasks, isPinned, type VolumeSet } from './volume-set.ts';

/** Why a set has to leave its node. `capacity` means only that one of its tasks cannot be scheduled. */
export type Need = 'request' | 'drain' | 'split' | 'capacity';

export function needOf(view: LocationView, set: VolumeSet): Need | undefined {
  const placed = placedLocations(set);
  // A node has only one volume with a name, so the set waits until an operator has chosen among such copies.
  if (hasRivalCopies(set)) return undefined;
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

/** Reports whether a drain would move a set, but each node that could run it has a separate copy of one of its volumes. */
export function lacksDestination(view: LocationView, set: VolumeSet): boolean {
  if (set.members.length === 0 || set.policy === 'require' || hostPathsOf(set).length > 0)
    return false;
  const placed = placedLocations(set);
  const rivals = placed
    .flatMap(({ volume }) => view.byKey('location', 'volume', volume))
    .filter((one) => !placed.some(({ id }) => id === one.id) && !isSpare(view, one));
  if (rivals.length === 0) return false;
  const taken = new Set(rivals.map(({ nodeId }) => nodeId));
  const usable = [...view.all('node')].filter(
    (node) =>
      node.id !== placed[0]?.nodeId &&
      takesNewTasks(node) &&
      set.members.every(({ service }) => canRunOn(view, service, node.id)),
  );
  return usable.length > 0 && usable.every(({ id }) => taken.has(id));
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
