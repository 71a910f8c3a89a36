import {
  type Node,
  NodeState,
  NodeStatus,
  type Task,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { runsToCompletion } from '../../../shared/model/jobs/jobs.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { other } from '../../../shared/reasons/codes.ts';
import { restartsInPlace } from '../../model/volumes/reboot.ts';
import type { ReadView } from '../../store/types.ts';
import { hypotheticalReplacement } from '../orchestrator/next-task.ts';
import type { ClusterView } from '../scheduler/cluster-view.ts';
import type { Filter } from '../scheduler/filter.ts';
import { separateGroupOf } from '../scheduler/group.ts';
import { Mirror } from '../scheduler/mirror.ts';
import { type Group, groupKey, Planner } from '../scheduler/plan.ts';
import { claimOf, isOnNode, MutableUsage, type NodeUsage } from '../scheduler/usage.ts';

/** Why a node cannot be emptied for a reboot, or else the services whose placement rules allow no other node. */
export type Fit = Readonly<{ obstacle?: string; pinnedServiceIds?: string[] }>;

/** Returns a function that checks whether a node's tasks can move to other nodes, or restart in place. */
export function fitCheck(view: ReadView, nowMs: number): (node: Node) => Fit {
  let mirror: Mirror | undefined;
  return (node) => {
    const tasks = [...view.tasksOfNode(node.id)].filter(
      (task) => isOnNode(task) && isWanted(task.desiredState) && !runsToCompletion(task),
    );
    if (mirror === undefined) {
      mirror = new Mirror();
      mirror.load(view, nowMs);
    }
    return fitOf(view, mirror, node, tasks);
  };
}

function fitOf(view: ReadView, mirror: Mirror, node: Node, tasks: readonly Task[]): Fit {
  const moving = tasks.filter((task) => {
    const service = view.get('service', task.serviceId);
    return service && !restartsInPlace(service, task, node, []);
  });
  const groups = [...Map.groupBy(moving, groupKey).values()].flatMap((members) =>
    replacementGroup(view, mirror, members),
  );
  const others = [...view.all('node')].filter(({ id }) => id !== node.id);
  const refusal = (cluster: ClusterView, placed: readonly Group[]) => {
    const planner = new Planner(cluster, (id) => view.tasksOfService(id));
    return placed.flatMap((group) => planner.place(group)).find((it) => it.kind === 'wait');
  };
  const actual = clusterOf(others, (id) => mirror.usage(id));
  if (refusal(actual, groups) === undefined) return {};

  // A service is pinned if no other node could run it, even with every node up and no resources reserved.
  const ideal = clusterOf(others.map(recovered), (id) => {
    const usage = new MutableUsage();
    for (const task of view.tasksOfNode(id))
      if (isOnNode(task)) usage.add(claimOf(unreserved(task)));
    return usage;
  });
  const isPinned = (group: Group) =>
    [group.tasks.slice(0, 1), group.tasks.map(unreserved)].some((some) =>
      refusal(ideal, [{ ...group, tasks: some }]),
    );
  const pinned = new Set(groups.filter(isPinned).map(({ serviceId }) => serviceId));
  const refused = refusal(
    actual,
    groups.filter(({ serviceId }) => !pinned.has(serviceId)),
  );
  if (refused === undefined) return { pinnedServiceIds: [...pinned] };
  return {
    obstacle: `service ${refused.task.serviceName} does not fit on the other nodes: ${refused.err}`,
  };
}

/** Models the replacements of tasks. Their cluster volumes are still claimed, so only the copies of those count. */
function replacementGroup(view: ReadView, mirror: Mirror, tasks: readonly Task[]): Group[] {
  const [first, ...rest] = tasks.map((task) => hypotheticalReplacement(view, task));
  if (first === undefined) return [];
  const copies = (first.volumes?.attachments ?? []).flatMap(({ volumeId }) => {
    const record = view.get('volume', volumeId)?.replication;
    return record ? [record.copies] : [];
  });
  const filter: Filter = {
    key: `copies ${JSON.stringify(copies)}`,
    isStatic: true,
    changes: false,
    passes: ({ node }) => copies.every((ids) => ids.includes(node.id)),
    explain: () => other('other nodes have no copy of its volume'),
    detail: () => other('no copy of the volume'),
  };
  const group = separateGroupOf(view, mirror, [first, ...rest]);
  return [{ ...group, storage: undefined, setFilters: () => [filter] }];
}

function clusterOf(nodes: readonly Node[], usage: (nodeId: string) => NodeUsage): ClusterView {
  const byId = new Map(nodes.map((node) => [node.id, node]));
  return { nodes: () => nodes, node: (id) => byId.get(id), usage, failures: () => 0 };
}

function recovered(node: Node): Node {
  const status = NodeStatus.fromPartial({ ...node.status, state: NodeState.READY });
  const description = node.description && { ...node.description, diskPressure: undefined };
  return { ...node, status, description };
}

function unreserved(task: Task): Task {
  return {
    ...task,
    assignedResources: [],
    spec: task.spec && { ...task.spec, resources: undefined },
  };
}
