import type { Service, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { type LossSource, nodeLossesOf } from '../../problems/server-loss.ts';
import type { Mirror } from '../../scheduling/scheduler/mirror.ts';
import { Overlay } from '../../scheduling/scheduler/overlay.ts';
import { type Group, groupKey } from '../../scheduling/scheduler/plan.ts';
import { relocate } from '../../scheduling/scheduler/relocation.ts';
import { isOnNode } from '../../scheduling/scheduler/usage.ts';

export type SpareView = Readonly<{
  mirror: Mirror;
  tasksOfNode: (nodeId: string) => Iterable<Task>;
  /** Ids of the pool nodes that are candidates for removal. */
  pool: readonly string[];
  /** Reports whether a service is global. Its tasks do not need to move. */
  isEverywhere: (serviceId: string) => boolean;
  /** Reports whether the services of a node would continue elsewhere with their data. */
  isDispensable: (nodeId: string) => boolean;
  pluginsOf: (task: Task) => readonly string[];
  /** Returns the unassigned task that would replace a task on another node. */
  replacementOf: (task: Task) => Task;
}>;

/**
 * Returns pool nodes that can be removed together because the scheduler could place their tasks on the remaining nodes,
 * and those are expected to have the memory. Nodes with the fewest tasks are tried first.
 */
export function spareNodes(view: SpareView): Set<string> {
  const cluster = new Overlay(view.mirror);
  const isMoving = (task: Task) =>
    isOnNode(task) && isWanted(task.desiredState) && !view.isEverywhere(task.serviceId);
  const tasks = new Map(view.pool.map((id) => [id, [...view.tasksOfNode(id)].filter(isMoving)]));
  const spare = new Set<string>();
  const count = (id: string) => tasks.get(id)?.length ?? 0;
  for (const id of [...view.pool].sort((a, b) => count(a) - count(b) || (a < b ? -1 : 1))) {
    const moving = tasks.get(id) ?? [];
    if (moving.some(hasAnonymousVolume)) continue;
    const others = [...cluster.nodes()].filter((node) => node.id !== id && !spare.has(node.id));
    const { decisions, overfull } = relocate(cluster, others, groupsOf(moving, view), view.mirror);
    if (overfull.length > 0 || decisions.some(({ kind }) => kind === 'wait')) continue;
    if (moving.length > 0 && !view.isDispensable(id)) continue;
    spare.add(id);
    for (const decision of decisions) {
      if (decision.kind !== 'assign') continue;
      cluster.add(decision.nodeId, decision.task);
      tasks.get(decision.nodeId)?.push(decision.task);
    }
  }
  return spare;
}

/**
 * Returns a function that applies the answer to "what if this node is lost". The tasks and the data of global services go with
 * every removed node.
 */
export function dispensableCheck(source: LossSource): (nodeId: string) => boolean {
  let lossOf: ReturnType<typeof nodeLossesOf> | undefined;
  return (nodeId) => {
    lossOf ??= nodeLossesOf(source, isMovable);
    const { ties, memory, dataDoubts } = lossOf(nodeId);
    // A drain does not wait for a partition policy.
    const isFree = ties.every(({ cause }) => cause === 'delay');
    return isFree && dataDoubts.length === 0 && memory?.grade === 'fits';
  };
}

const isMovable = ({ spec }: Service) => spec?.mode?.$case !== 'global';

/** A service survives the loss of such a volume, but no saving justifies its deletion. */
function hasAnonymousVolume({ spec }: Task): boolean {
  return (
    spec?.container?.mounts.some(
      ({ type, source }) => type === 'volume' && (source === '' || source.includes('{{')),
    ) ?? false
  );
}

function groupsOf(tasks: readonly Task[], { pluginsOf, replacementOf }: SpareView): Group[] {
  const groups = Map.groupBy(tasks.map(replacementOf), groupKey);
  return [...groups].flatMap(([key, members]) => {
    const [first] = members;
    if (first === undefined) return [];
    return [{ key, serviceId: first.serviceId, tasks: members, plugins: pluginsOf(first) }];
  });
}
