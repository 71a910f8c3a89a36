import type { Node, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import type { ClusterView } from '../../scheduling/scheduler/cluster-view.ts';
import { type Group, groupKey, plan } from '../../scheduling/scheduler/plan.ts';
import { claimOf, isOnNode, MutableUsage } from '../../scheduling/scheduler/usage.ts';

export type SpareView = Readonly<{
  nodes: readonly Node[];
  tasksOfNode: (nodeId: string) => Iterable<Task>;
  /** Ids of the pool nodes that are candidates for removal. */
  pool: readonly string[];
  /** Reports whether a service is global. Its tasks do not need to move. */
  isEverywhere: (serviceId: string) => boolean;
  pluginsOf: (task: Task) => readonly string[];
  /** Returns the unassigned task that would replace a task on another node. */
  replacementOf: (task: Task) => Task;
}>;

/**
 * Returns pool nodes that can be removed together because the scheduler could place their tasks on the remaining nodes.
 * Nodes with the fewest tasks are tried first. A node is kept if one of its tasks stores data there.
 */
export function spareNodes(view: SpareView): Set<string> {
  const usage = new Map<string, MutableUsage>();
  const tasks = new Map<string, Task[]>();
  for (const { id } of view.nodes) {
    const nodeTasks = [...view.tasksOfNode(id)].filter(isOnNode);
    const taken = new MutableUsage();
    for (const task of nodeTasks) taken.add(claimOf(task));
    usage.set(id, taken);
    const moving = nodeTasks.filter(
      ({ serviceId, desiredState }) => isWanted(desiredState) && !view.isEverywhere(serviceId),
    );
    tasks.set(id, moving);
  }
  const spare = new Set<string>();
  const count = (id: string) => tasks.get(id)?.length ?? 0;
  for (const id of [...view.pool].sort((a, b) => count(a) - count(b) || (a < b ? -1 : 1))) {
    const moving = tasks.get(id) ?? [];
    if (moving.some(hasLocalData)) continue;
    const others = view.nodes.filter((node) => node.id !== id && !spare.has(node.id));
    const cluster: ClusterView = {
      nodes: () => others,
      node: (other) => others.find((node) => node.id === other),
      usage: (other) => usage.get(other) ?? new MutableUsage(),
      failures: () => 0,
    };
    const decisions = plan(cluster, groupsOf(moving, view));
    if (decisions.some(({ kind }) => kind === 'wait')) continue;
    spare.add(id);
    for (const decision of decisions) {
      if (decision.kind === 'assign') usage.get(decision.nodeId)?.add(claimOf(decision.task));
    }
  }
  return spare;
}

/** Reports whether the task has a volume or bind mount, whose data would not move with it. */
function hasLocalData({ spec }: Task): boolean {
  return spec?.container?.mounts.some(({ type }) => type !== 'tmpfs') ?? false;
}

function groupsOf(tasks: readonly Task[], { pluginsOf, replacementOf }: SpareView): Group[] {
  const groups = Map.groupBy(tasks.map(replacementOf), groupKey);
  return [...groups].flatMap(([key, members]) => {
    const [first] = members;
    if (first === undefined) return [];
    return [{ key, serviceId: first.serviceId, tasks: members, plugins: pluginsOf(first) }];
  });
}
