import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Mirror } from './mirror.ts';
import { expectedSizeOf } from './sizes.ts';

type Waiting = Readonly<{ serviceId: string; tasks: Readonly<{ values(): Iterator<Task> }> }>;

/**
 * Sorts groups by priority. Within one priority, the most constrained tasks come first, and then the largest.
 * A task that fits anywhere then cannot take the only node of another one.
 */
export function inPlacementOrder<T extends Waiting>(
  groups: readonly T[],
  mirror: Pick<Mirror, 'priorityOf' | 'sizes'>,
): readonly T[] {
  if (groups.length < 2) return groups;
  const ranked = groups.map((group) => {
    const task: Task | undefined = group.tasks.values().next().value;
    return {
      group,
      priority: mirror.priorityOf(group.serviceId),
      constraint: task ? constraintOf(task) : 0,
      bytes: task ? expectedSizeOf(task, mirror.sizes) : 0,
    };
  });
  ranked.sort(
    (a, b) => b.priority - a.priority || b.constraint - a.constraint || b.bytes - a.bytes,
  );
  return ranked.map(({ group }) => group);
}

/** Returns 2 if the task probably has only one possible node, 1 if some nodes can be unsuitable, and otherwise 0. */
function constraintOf({ nodeId, volumeNodeId, volumes, spec, ports }: Task): number {
  const { constraints = [], maxReplicasPerNode = 0 } = spec?.placement ?? {};
  const isPinned = constraints.some((text) => /^\s*node\.(id|hostname)\s*==/i.test(text));
  if (nodeId !== '' || volumeNodeId !== undefined || volumes !== undefined || isPinned) return 2;
  const hasHostPort = ports.some(({ publishMode }) => publishMode === 'host');
  const hasDevices = Boolean(spec?.resources?.reservations?.generic.length);
  return Number(constraints.length + maxReplicasPerNode > 0 || hasHostPort || hasDevices);
}
