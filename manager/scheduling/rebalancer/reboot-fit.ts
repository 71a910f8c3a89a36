// Chooses the tasks that a reboot or a drain moves. The check for the loss of a node decides whether they fit.
import type { ServiceStop } from '../../../shared/gen/shoal/v1/maintenance.ts';
import {
  type Node,
  NodeState,
  NodeStatus,
  type Service,
  type Task,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { runsToCompletion } from '../../../shared/model/jobs/jobs.ts';
import { isPreStart } from '../../../shared/model/service/pre-start.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { dataText } from '../../../shared/model/volume/left-data.ts';
import { other } from '../../../shared/reasons/codes.ts';
import { displayName } from '../../model/find.ts';
import { nameOf } from '../../model/volumes/locations/bindings.ts';
import { hostPathsOf, placedLocations } from '../../model/volumes/locations/placed.ts';
import { isActive, isPinned, setOfTask } from '../../model/volumes/locations/volume-set.ts';
import { staysThroughReboot } from '../../model/volumes/reboot.ts';
import type { ReadView } from '../../store/types.ts';
import { hypotheticalReplacement } from '../orchestrator/next-task.ts';
import type { Filter } from '../scheduler/filter.ts';
import { separateGroupOf } from '../scheduler/group.ts';
import { Mirror } from '../scheduler/mirror.ts';
import { type Group, groupKey } from '../scheduler/plan.ts';
import { relocate } from '../scheduler/relocation.ts';
import { claimOf, isOnNode, MutableUsage } from '../scheduler/usage.ts';
import { LossCheck, type LossFit } from './loss-fit.ts';
import { worstOf } from './memory-grade.ts';

/** Why a node cannot be emptied for a reboot, or else the services whose placement rules allow no other node. */
export type Fit = Readonly<{
  obstacle?: string;
  pinnedServiceIds?: string[];
  /** Set if the tasks that move are expected to exhaust the memory of another node. An estimate blocks nothing. */
  warning?: string | undefined;
}>;

type Planning = Readonly<{ view: ReadView; mirror: Mirror; check: LossCheck }>;

const TOO_LARGE = 'the cluster is too large to check whether the tasks fit on the other nodes';

/** Returns a function that checks whether a node's tasks can move to other nodes, or restart in place. The services in `stayingIds` do not move. */
export function fitCheck(
  view: ReadView,
  nowMs: number,
): (node: Node, stayingIds?: readonly string[]) => Fit {
  let planning: Planning | undefined;
  return (node, stayingIds = []) => {
    planning ??= planningOf(view, nowMs);
    const groups = groupsOn(
      planning,
      node,
      (service, task) => !staysThroughReboot(service, task, node, stayingIds),
    );
    const fit = fitOf(planning, node, groups);
    if (stayingIds.length === 0) return fit;
    return { ...fit, pinnedServiceIds: [...stayingIds, ...(fit.pinnedServiceIds ?? [])] };
  };
}

/** `warning` is set if the tasks that move are expected to exhaust the memory of another node. */
type DrainFit = Readonly<{ warning: string | undefined; stops: ServiceStop[] }>;

/** Returns a function that predicts the effects of a node's drain. */
export function drainCheck(view: ReadView, nowMs: number): (node: Node) => DrainFit {
  let planning: Planning | undefined;
  return (node) => {
    planning ??= planningOf(view, nowMs);
    const groups = groupsOn(planning, node, (_, { slot }) => slot > 0);
    const fit = planning.check.fitOf(node, groups);
    return { warning: fit ? warningOf(node, fit) : TOO_LARGE, stops: stopsOf(view, node, fit) };
  };
}

/** Returns the services whose tasks a drain stops without a replacement, sorted by name. */
function stopsOf(view: ReadView, node: Node, fit: LossFit | undefined): ServiceStop[] {
  const causeOf = (service: Service, task: Task) => {
    if (task.slot === 0) return 'it is a global service';
    const found = setOfTask(view, service, task);
    const set = found && placedLocations(found).length > 0 ? found : undefined;
    const paths = set ? hostPathsOf(set).map(({ volume }) => volume) : [];
    if (paths.length > 0)
      return `it waits for ${paths.map(dataText).join(' and ')}, which Shoal does not move. "shoal status" then shows how to continue on another node`;
    if (set?.policy === 'require') return 'its volumes must stay (shoal.place-volume: require)';
    if (isPinned(view, set ?? { members: [{ service }] }, node.id))
      return 'the cluster has no other node that its placement allows';
    // A task with volumes keeps running until they have moved.
    return set ? undefined : fit?.refusals.get(service.id);
  };
  const causes = new Map<string, string>();
  for (const task of view.tasksOfNode(node.id)) {
    const service = view.get('service', task.serviceId);
    if (service === undefined || !isActive(task) || runsToCompletion(task) || isPreStart(task))
      continue;
    const cause = causeOf(service, task);
    if (cause !== undefined) causes.set(nameOf(service), cause);
  }
  return Array.from(causes, ([serviceName, cause]) => ({ serviceName, cause })).sort((a, b) =>
    a.serviceName < b.serviceName ? -1 : 1,
  );
}

function planningOf(view: ReadView, nowMs: number): Planning {
  const mirror = new Mirror();
  mirror.load(view, nowMs);
  return { view, mirror, check: new LossCheck(view, mirror) };
}

/** Returns the replacements of the node's tasks that move. */
function groupsOn(
  { view, mirror }: Planning,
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

function warningOf(from: Node, { shortages }: LossFit): string | undefined {
  const worst = worstOf(shortages);
  if (worst === undefined) return undefined;
  const verdict =
    worst.grade === 'does-not-fit' ? 'are not expected to fit' : 'may not fit at their peaks';
  return `the tasks of ${displayName('node', from)} ${verdict} in the memory of the other nodes: ${worst.detail}. Add a node, or scale a service down`;
}

function fitOf({ view, mirror, check }: Planning, node: Node, groups: readonly Group[]): Fit {
  const all = check.fitOf(node, groups);
  if (all === undefined) return { obstacle: TOO_LARGE };
  if (all.unplaced === undefined) return { warning: warningOf(node, all) };

  // A service is pinned if no other node could run it, even with every node up and no resources reserved.
  const ideal = {
    usage: (id: string) => {
      const usage = new MutableUsage();
      for (const task of view.tasksOfNode(id))
        if (isOnNode(task)) usage.add(claimOf(unreserved(task)));
      return usage;
    },
  };
  const allUp = [...view.all('node')].filter(({ id }) => id !== node.id).map(recovered);
  const cannotMove = (group: Group) =>
    [group.tasks.slice(0, 1), group.tasks.map(unreserved)].some((tasks) =>
      relocate(ideal, allUp, [{ ...group, tasks }], mirror).decisions.some(
        ({ kind }) => kind === 'wait',
      ),
    );
  const pinned = new Set(groups.filter(cannotMove).map(({ serviceId }) => serviceId));
  const rest = check.fitOf(
    node,
    groups.filter(({ serviceId }) => !pinned.has(serviceId)),
  );
  if (rest === undefined) return { obstacle: TOO_LARGE };
  if (rest.unplaced === undefined)
    return { pinnedServiceIds: [...pinned], warning: warningOf(node, rest) };
  const { serviceName, err } = rest.unplaced;
  return { obstacle: `service ${serviceName} does not fit on the other nodes: ${err}` };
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
