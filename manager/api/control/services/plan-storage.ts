import { type Task, VolumeClaim } from '../../../../shared/gen/shoal/v1/objects.ts';
import { ClaimState } from '../../../../shared/gen/shoal/v1/storage.ts';
import { isHeld } from '../../../model/nodes/items.ts';
import { isDown } from '../../../model/nodes/node-state.ts';
import { claimId, type StorageView, usesVolume } from '../../../model/volumes/claims.ts';
import type { ReadView, TableName, Tables } from '../../../store/types.ts';

/**
 * Returns the cluster volumes as they would be if a service had the given tasks. Volumes attach and detach immediately,
 * except on a lost node.
 */
export function rehearsedStorage(
  view: ReadView,
  serviceId: string,
  tasks: readonly Task[],
): StorageView {
  if (view.count('volume') === 0) return view;
  const tasksOfNode = (id: string) => [
    ...[...view.tasksOfNode(id)].filter((task) => task.serviceId !== serviceId),
    ...tasks.filter(({ nodeId }) => nodeId === id),
  ];
  const claims = new Map<string, VolumeClaim>();
  for (const claim of view.all('claim')) {
    const { id, nodeId, volumeId } = claim;
    const isUsed = tasksOfNode(nodeId).some((task) => isHeld(task) && usesVolume(task, volumeId));
    if (isUsed || isDown(view.get('node', nodeId))) claims.set(id, claim);
  }
  for (const { nodeId, volumes } of tasks.filter(isHeld)) {
    if (isDown(view.get('node', nodeId))) continue;
    for (const { volumeId } of volumes?.attachments ?? []) {
      const id = claimId(volumeId, nodeId);
      claims.set(
        id,
        VolumeClaim.fromPartial({ id, volumeId, nodeId, state: ClaimState.PUBLISHED }),
      );
    }
  }
  // TypeScript cannot correlate the table with its object type when K is generic.
  return {
    tasksOfNode,
    tasksOfService: (id) => (id === serviceId ? tasks : view.tasksOfService(id)),
    get: <K extends TableName>(table: K, id: string) =>
      table === 'claim' ? (claims.get(id) as Tables[K] | undefined) : view.get(table, id),
    byKey: (table, index, key) => {
      if (table !== 'claim') return view.byKey(table, index, key);
      const found = [...claims.values()].filter(
        ({ nodeId, volumeId }) => (index === 'node' ? nodeId : volumeId) === key,
      );
      return found as Tables[typeof table][];
    },
  };
}
