import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Mirror } from './mirror.ts';
import { expectedSizeOf, type Sizes } from './sizes.ts';

type Waiting = Readonly<{ serviceId: string; tasks: Readonly<{ values(): Iterator<Task> }> }>;

/** How hard it is to find a node for a task. */
export type Difficulty = Readonly<{ constraint: number; bytes: number }>;

/** The `constraint` of a task that probably has only one possible node. */
export const ONE_NODE = 2;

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
      ...(task ? difficultyOf(task, mirror.sizes) : { constraint: 0, bytes: 0 }),
    };
  });
  ranked.sort((a, b) => b.priority - a.priority || compareDifficulty(a, b));
  return ranked.map(({ group }) => group);
}

export function difficultyOf(task: Task, sizes: Sizes): Difficulty {
  return { constraint: constraintOf(task), bytes: expectedSizeOf(task, sizes) };
}

/** Returns a negative number if `a` is harder to place than `b`. */
export function compareDifficulty(a: Difficulty, b: Difficulty): number {
  return b.constraint - a.constraint || b.bytes - a.bytes;
}

/** Returns ONE_NODE if the task probably has only one possible node, 1 if some nodes can be unsuitable, and otherwise 0. */
function constraintOf({ nodeId, volumeNodeId, volumes, spec, ports }: Task): number {
  const { constraints = [], maxReplicasPerNode = 0 } = spec?.placement ?? {};
  const isPinned = constraints.some((text) => /^\s*node\.(id|hostname)\s*==/i.test(text));
  if (nodeId !== '' || volumeNodeId !== undefined || volumes !== undefined || isPinned)
    return ONE_NODE;
  const hasHostPort = ports.some(({ publishMode }) => publishMode === 'host');
  const hasDevices = Boolean(spec?.resources?.reservations?.generic.length);
  return Number(constraints.length + maxReplicasPerNode > 0 || hasHostPort || hasDevices);
}
