import { digestOfName } from '../../../shared/docker/reference.ts';
import type { Service, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { hasComposeLifecycle } from '../../../shared/model/service/lifecycle.ts';
import { isPreStart } from '../../../shared/model/service/pre-start.ts';
import { replicasOf } from '../../../shared/model/service/replicas.ts';
import { newestFirst } from '../../../shared/model/service/task-order.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { isHostPath } from '../../../shared/model/volume/bind-paths.ts';
import { clusterMounts } from '../../../shared/model/volume/cluster-mounts.ts';
import { isBoundTo } from '../../../shared/model/volume/copy-records.ts';
import { other } from '../../../shared/reasons/codes.ts';
import { needsInbound } from '../../model/nodes/outward-only.ts';
import { availabilityGroupOf, otherMembersOf } from '../../model/services/availability-group.ts';
import { networkNeeds } from '../../model/services/network-needs.ts';
import { replicaTasks } from '../../model/services/replica-tasks.ts';
import { isActive as isScalingActive, scalingOf } from '../../model/services/scaling.ts';
import { isUpdating } from '../../model/services/service-policy.ts';
import { hostnameOf, needsPlugin } from '../../model/volumes/claims.ts';
import { drillObstacle, drillTask, isDrill } from '../../model/volumes/drill.ts';
import {
  avoidedNodes,
  nodesWithoutShare,
  preferredNodeOf,
} from '../../model/volumes/locations/assignment.ts';
import { nameOf } from '../../model/volumes/locations/bindings.ts';
import {
  dataSlotOf,
  hasDataMounts,
  placementGroupOf,
  runsOnOneNode,
  slotData,
  slotVolumes,
} from '../../model/volumes/locations/slot-volumes.ts';
import { isActive, setOfTask, type VolumeSet } from '../../model/volumes/locations/volume-set.ts';
import { formerServerHoldOf } from '../../safety/database-servers.ts';
import { firstWriteHoldOf, type Home, homeOf } from '../../safety/home.ts';
import { retiredHoldOf } from '../../safety/retired-data.ts';
import { oneOffHoldOf } from '../../safety/step-writers.ts';
import { holdingTransfers, outdatedHoldOf } from '../../safety/transfers.ts';
import { labelFilterKey } from '../../store/indexes.ts';
import type { ReadView } from '../../store/types.ts';
import { affinityRulesOf } from './affinity.ts';
import { deletingNodesOf } from './deletion-filter.ts';
import { failoverNodes } from './failover-nodes.ts';
import type { FilterOptions } from './filters.ts';
import type { Mirror } from './mirror.ts';
import { type Group, groupKey } from './plan.ts';
import { pluginsOf } from './plugins.ts';
import { restartNodes } from './pressure-exemptions.ts';
import { avoidanceFilters, wholeSetFilters } from './set-filters.ts';
import { isOnNode } from './usage.ts';

/**
 * Builds a group from tasks of the same service and spec version. The first task determines the rules for all of them.
 * `service` is the stored service, unless the caller previews a change.
 */
export function groupOf(
  store: ReadView,
  cluster: Pick<Mirror, 'rules' | 'rulesOf'>,
  tasks: readonly [Task, ...Task[]],
  service: Service | undefined = store.get('service', tasks[0].serviceId),
): Group {
  const separate = separateGroupOf(store, cluster, tasks, service);
  if (service === undefined) {
    // The orchestrator is about to remove these tasks. Without their service, no record would keep them from an old copy.
    const isOrphan = tasks[0].serviceId !== '' && hasDataMounts(tasks[0].spec);
    return isOrphan ? { ...separate, dataHold: other('its service was removed') } : separate;
  }
  const data = slotData(service, tasks[0].spec, dataSlotOf(tasks[0]));
  const set = setOfTask(store, service, tasks[0]);
  if (set === undefined && data.length === 0) return separate;
  const ofNode = data.flatMap(({ name, sharing }) => (sharing === 'one' ? [] : name));
  const avoided = () =>
    avoidanceFilters(
      new Map([
        ...nodesWithoutShare(store, service, data),
        ...avoidedNodes(store, set, 'start', ofNode),
      ]),
    );
  const copyNodeOf = (task: Task) => preferredNodeOf(store, service, task);
  const group = { ...separate, data, copyNodeOf, setFilters: avoided };
  if (set === undefined) return group;
  const home = homeOfTask(store, set, tasks[0]);
  // The first task of a placement group chooses the node for all of its services.
  const isFirst = home.kind === 'anywhere' && placementGroupOf(service) !== undefined;
  const setFilters = (options: FilterOptions) => [
    ...avoided(),
    ...(isFirst
      ? wholeSetFilters(set, (task) => ({
          ...separateGroupOf(store, cluster, [task]),
          seen: options.seen ?? (() => []),
        }))
      : []),
  ];
  const ignoresDrain = home.kind === 'node' && home.ignoresDrain;
  const homeNodeId = home.kind === 'node' ? home.nodeId : undefined;
  const isNew = home.kind === 'anywhere' && set.locations.length === 0;
  const stackData = isNew ? stackDataOf(store, service, set) : undefined;
  return { ...group, local: { set, home }, setFilters, ignoresDrain, homeNodeId, stackData };
}

/** Applies to a service of a Compose file that runs on one node and has no placement preference. */
function stackDataOf(store: ReadView, service: Service, set: VolumeSet): Group['stackData'] {
  const isSingle = (one: Service) =>
    hasComposeLifecycle(one.spec?.labels) &&
    availabilityGroupOf(one) === undefined &&
    (runsOnOneNode(one.spec) ||
      slotData(one, one.spec?.task, 1).some(
        (data) => data.sharing === 'one' && !data.isOfSlot && !isHostPath(data.name),
      ));
  const stack = service.spec?.labels[STACK_LABEL];
  const spreads = service.spec?.task?.placement?.spreadOver.length;
  const hasVolumes = set.members.some(({ volumes }) => volumes.length > 0);
  if (!stack || spreads || !hasVolumes || !isSingle(service)) return undefined;
  const [nodeId] = store
    .byKey('service', 'label', labelFilterKey(`${STACK_LABEL}=${stack}`))
    .filter(isSingle)
    .flatMap((other) =>
      slotVolumes(other, other.spec?.task, 1)
        .flatMap((volume) => store.byKey('location', 'volume', volume))
        .filter((copy) => isBoundTo(copy, nameOf(other))),
    )
    .flatMap((record) => record.nodeId || [])
    .sort();
  return { stack, nodeId };
}

/** A fallback task takes no capacity on a node that has returned, until the node reports that the kept task has exited. */
function homeOfTask(store: ReadView, set: VolumeSet, { fallbackFor }: Task): Home {
  const home = homeOf(store, set);
  const kept = fallbackFor === undefined ? undefined : store.get('task', fallbackFor);
  if (home.kind !== 'node' || kept?.nodeId !== home.nodeId || !isActive(kept)) return home;
  const reason = `${hostnameOf(store, home.nodeId)} has returned, and may still run the previous task`;
  return { kind: 'wait', reason };
}

/** Builds a group without the rules that follow from recorded local volumes and placement groups. */
export function separateGroupOf(
  store: ReadView,
  cluster: Pick<Mirror, 'rules' | 'rulesOf'>,
  tasks: readonly [Task, ...Task[]],
  service: Service | undefined = store.get('service', tasks[0].serviceId),
): Group {
  const [first] = tasks;
  const members = service === undefined ? [] : otherMembersOf(store, service);
  const ignoresPressureOn = failoverNodes(store, service, first);
  const outgoing = service && isUpdating(service) ? outgoingTasks(store, service) : undefined;
  return {
    key: groupKey(first),
    serviceId: first.serviceId,
    ...(members.length > 0 && { memberIds: members.map(({ id }) => id) }),
    nodeId: first.nodeId || undefined,
    plugins: pluginsOf(store, isDrill(store) ? drillTask(first) : first),
    ...(isDrill(store) && { drillObstacle: drillObstacle(store, first) }),
    networkNeeds: networkNeeds(store, first),
    needsInbound: needsInbound(store, service, first),
    // A step runs beside the replicas of its service, even if those have to stay apart.
    neighbours: affinityRulesOf(store, cluster, first.serviceId).filter(
      ({ serviceId }) => !isPreStart(first) || serviceId !== first.serviceId,
    ),
    rules: cluster.rulesOf(first.serviceId),
    ...(isElastic(service) && { isElastic: true }),
    transfers: service && holdingTransfers(store, service),
    hold: store.get('service', first.serviceId)?.hold?.reason,
    dataHold:
      (service && outdatedHoldOf(store, service, first)) ??
      tasks
        .values()
        .map(
          (task) =>
            oneOffHoldOf(store, task) ??
            formerServerHoldOf(store, task) ??
            (service && firstWriteHoldOf(store, service, task)),
        )
        .find(Boolean) ??
      retiredHoldOf(store, tasks),
    deleting: deletingNodesOf(store, tasks),
    heldAtVolume: new Set(tasks.filter((task) => isHeld(store, task)).map(({ id }) => id)),
    relievedNodeIds: relievedNodes(store, tasks),
    outgoing: outgoing && countByNode(outgoing),
    imageNodeIds: outgoing && imageNodes(store, outgoing, first),
    ...(clusterMounts(first.spec).length > 0 && {
      storage: store,
      isMoving: store.get('service', first.serviceId)?.moves !== undefined,
    }),
    restartNodes: (waiting) => restartNodes(store, waiting),
    ...(ignoresPressureOn.length > 0 && { ignoresPressureOn }),
    ...(needsPlugin(store, first.nodeId, first.serviceLabels) && { ignoresDrain: true }),
    tasks,
  };
}

function isElastic(service: Service | undefined): boolean {
  const scaling = scalingOf(service);
  if (scaling === undefined || !isScalingActive(scaling)) return false;
  return (replicasOf(service?.spec) ?? 0) > Math.max(1, scaling.min ?? 1);
}

/**
 * Returns the nodes that these tasks are moving away from. A move places the new task while the old one still runs.
 */
function relievedNodes(store: ReadView, tasks: readonly [Task, ...Task[]]): string[] {
  const moves = store.get('service', tasks[0].serviceId)?.moves;
  if (moves === undefined) return [];
  const slots = new Set(tasks.map(({ slot }) => slot));
  return moves.taskIds
    .flatMap((id) => store.get('task', id) ?? [])
    .filter((old) => slots.has(old.slot) && isOnNode(old) && isWanted(old.desiredState))
    .map(({ nodeId }) => nodeId);
}

/** Returns the tasks that an update keeps until the newer task of their slot runs. */
function outgoingTasks(store: ReadView, service: Service): Task[] {
  const wanted = replicaTasks(store, service.id).filter((task) => task.slot > 0 && isActive(task));
  const moved = service.moves?.taskIds ?? [];
  return [...Map.groupBy(wanted, (task) => task.slot).values()]
    .flatMap((slot) => slot.sort(newestFirst).slice(1))
    .filter((task) => isOnNode(task) && !moved.includes(task.id));
}

function countByNode(tasks: readonly Task[]): Map<string, number> {
  const counts = new Map<string, number>();
  for (const { nodeId } of tasks) counts.set(nodeId, (counts.get(nodeId) ?? 0) + 1);
  return counts;
}

/**
 * Returns the nodes that have the image of `next`, or undefined if there are none or the update keeps the image. Nodes report
 * only the images that are in no registry, such as those that a deployment has built.
 */
function imageNodes(
  store: ReadView,
  outgoing: readonly Task[],
  next: Task,
): Set<string> | undefined {
  const digestOf = ({ spec }: Task) => digestOfName(spec?.container?.image ?? '');
  const digest = digestOf(next);
  if (digest === undefined || outgoing.every((task) => digestOf(task) === digest)) return undefined;
  const nodes = store.byKey('node', 'image', digest);
  return nodes.length > 0 ? new Set(nodes.map(({ id }) => id)) : undefined;
}

function isHeld(store: ReadView, { volumeNodeId, serviceId, slot }: Task): boolean {
  if (volumeNodeId === undefined) return false;
  for (const other of store.tasksOfNode(volumeNodeId)) {
    const isBefore = other.serviceId === serviceId && other.slot === slot;
    if (isBefore && isOnNode(other) && !isWanted(other.desiredState)) return true;
  }
  return false;
}
