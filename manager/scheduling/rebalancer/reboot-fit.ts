import { formatBinarySize } from '../../../shared/docker/size.ts';
import {
  type Node,
  NodeState,
  NodeStatus,
  type Service,
  type Task,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { runsToCompletion } from '../../../shared/model/jobs/jobs.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { other } from '../../../shared/reasons/codes.ts';
import { displayName } from '../../model/find.ts';
import { restartsInPlace } from '../../model/volumes/reboot.ts';
import type { ReadView } from '../../store/types.ts';
import { hypotheticalReplacement } from '../orchestrator/next-task.ts';
import type { Filter } from '../scheduler/filter.ts';
import { separateGroupOf } from '../scheduler/group.ts';
import { Mirror } from '../scheduler/mirror.ts';
import { type Group, groupKey } from '../scheduler/plan.ts';
import { type Relocation, relocate } from '../scheduler/relocation.ts';
import { capacityOf } from '../scheduler/room.ts';
import { claimOf, isOnNode, MutableUsage } from '../scheduler/usage.ts';

/** Why a node cannot be emptied for a reboot, or else the services whose placement rules allow no other node. */
export type Fit = Readonly<{
  obstacle?: string;
  pinnedServiceIds?: string[];
  /** Set if the tasks that move are expected to exhaust the memory of another node. An estimate blocks nothing. */
  warning?: string | undefined;
}>;

/** Returns a function that checks whether a node's tasks can move to other nodes, or restart in place. */
export function fitCheck(view: ReadView, nowMs: number): (node: Node) => Fit {
  let mirror: Mirror | undefined;
  return (node) => {
    mirror ??= loaded(view, nowMs);
    const groups = groupsOn(
      view,
      mirror,
      node,
      (service, task) => !restartsInPlace(service, task, node, []),
    );
    return fitOf(view, mirror, node, groups);
  };
}

/** Returns a function that warns if the tasks that a node's drain moves are expected to exhaust the memory of another node. */
export function drainCheck(view: ReadView, nowMs: number): (node: Node) => string | undefined {
  let mirror: Mirror | undefined;
  return (node) => {
    mirror ??= loaded(view, nowMs);
    const groups = groupsOn(view, mirror, node, (_, { slot }) => slot > 0);
    return warningOf(node, relocate(mirror, othersOf(view, node), groups, mirror));
  };
}

export function loaded(view: ReadView, nowMs: number): Mirror {
  const mirror = new Mirror();
  mirror.load(view, nowMs);
  return mirror;
}

export function othersOf(view: ReadView, node: Node): Node[] {
  return [...view.all('node')].filter(({ id }) => id !== node.id);
}

/** Returns the replacements of the node's tasks that move. */
export function groupsOn(
  view: ReadView,
  mirror: Mirror,
  node: Node,
  moves: (service: Service, task: Task) => boolean,
): Group[] {
  const moving = [...view.tasksOfNode(node.id)].filter((task) => {
    const service = view.get('service', task.serviceId);
    return (
      isOnNode(task) &&
      isWanted(task.desiredState) &&
      !runsToCompletion(task) &&
      service &&
      moves(service, task)
    );
  });
  return [...Map.groupBy(moving, groupKey).values()].flatMap((members) =>
    replacementGroup(view, mirror, members),
  );
}

export function warningOf(
  from: Node,
  { overfull: [first, ...others] }: Relocation,
): string | undefined {
  if (first === undefined) return undefined;
  const [expected, capacity] = [first.usage.expectedMemoryBytes, capacityOf(first.node)];
  const state =
    expected > capacity
      ? `would need about ${formatBinarySize(expected, ' ')} of its ${formatBinarySize(capacity, ' ')}`
      : 'is already low on memory';
  const more = others.length === 0 ? '' : `, and ${others.length + 1} nodes in total lack memory`;
  return `the tasks of ${displayName('node', from)} are not expected to fit in the memory of the other nodes: ${displayName('node', first.node)} ${state}${more}. Add a node, or scale a service down`;
}

function fitOf(view: ReadView, mirror: Mirror, node: Node, groups: readonly Group[]): Fit {
  const others = othersOf(view, node);
  const refusal = ({ decisions }: Relocation) => decisions.find((it) => it.kind === 'wait');
  const all = relocate(mirror, others, groups, mirror);
  if (refusal(all) === undefined) return { warning: warningOf(node, all) };

  // A service is pinned if no other node could run it, even with every node up and no resources reserved.
  const ideal = {
    usage: (id: string) => {
      const usage = new MutableUsage();
      for (const task of view.tasksOfNode(id))
        if (isOnNode(task)) usage.add(claimOf(unreserved(task)));
      return usage;
    },
  };
  const allUp = others.map(recovered);
  const isPinned = (group: Group) =>
    [group.tasks.slice(0, 1), group.tasks.map(unreserved)].some((some) =>
      refusal(relocate(ideal, allUp, [{ ...group, tasks: some }], mirror)),
    );
  const pinned = new Set(groups.filter(isPinned).map(({ serviceId }) => serviceId));
  const rest = relocate(
    mirror,
    others,
    groups.filter(({ serviceId }) => !pinned.has(serviceId)),
    mirror,
  );
  const refused = refusal(rest);
  if (refused === undefined)
    return { pinnedServiceIds: [...pinned], warning: warningOf(node, rest) };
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
