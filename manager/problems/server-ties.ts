// The rules for the loss of a server: what ties a service to one node, and what is not known to be safe.

import type { LossCause } from '../../shared/docker/api/server-loss.ts';
import {
  type Node,
  type NodeContents,
  type Service,
  type Task,
  TaskState,
} from '../../shared/gen/shoal/v1/objects.ts';
import { CRON_SCHEDULE_LABEL, STACK_LABEL } from '../../shared/labels/names.ts';
import { problemOf } from '../../shared/model/http/dns-settings.ts';
import { isPublic } from '../../shared/model/http/internal-routes.ts';
import { routesOfSpec } from '../../shared/model/http/service-routes.ts';
import { isJob } from '../../shared/model/jobs/jobs.ts';
import { usesHostNetwork } from '../../shared/model/network/host-network.ts';
import { isRunning } from '../../shared/model/replica/task.ts';
import { partitionPolicyOf } from '../../shared/model/service/partition.ts';
import { replicasOf } from '../../shared/model/service/replicas.ts';
import { restartPolicyOf } from '../../shared/model/service/restart-policy.ts';
import { newestFirst } from '../../shared/model/service/task-order.ts';
import { clusterMounts } from '../../shared/model/volume/cluster-mounts.ts';
import { NodeFinder } from '../model/nodes/node-finder.ts';
import { isDown, takesNewTasks } from '../model/nodes/node-state.ts';
import { activeDns, addressesOfNode, recordAddresses, servingNodes } from '../model/routes/dns.ts';
import {
  addressStatusOf,
  betterThan,
  RANK,
  standingsOf,
} from '../model/routes/floating-addresses.ts';
import { proxyNodeFilter } from '../model/routes/routes.ts';
import { availabilityGroupOf, budgetKeyOf } from '../model/services/availability-group.ts';
import { replicaTasks } from '../model/services/replica-tasks.ts';
import { StoredTask } from '../model/services/replicas.ts';
import { hostnameOf } from '../model/volumes/claims.ts';
import { nameOf, policyOf } from '../model/volumes/locations/bindings.ts';
import { isActive } from '../model/volumes/locations/volume-set.ts';
import type { MemberStatus } from '../raft/client/consensus.ts';
import { retiredMounts } from '../safety/retired-data.ts';
import { transferOfService } from '../safety/transfers.ts';
import type { LossFit } from '../scheduling/rebalancer/loss-fit.ts';
import type { ReadView } from '../store/types.ts';
import { type ServerData, ServerInventories } from './server-data.ts';
import { type Doubt, doubt } from './server-doubts.ts';
import { pullDoubts, soleImageHolders } from './server-images.ts';

/** A dependency of a service on one node. With `continues`, the service keeps running without the node's data. */
export type Tie = Readonly<{
  nodeId: string;
  service: string;
  cause: LossCause;
  data?: ServerData | undefined;
  continues?: boolean;
  refusal?: string | undefined;
}>;

/** The cluster-wide inputs of the rules. */
export type Facts = ReturnType<typeof factsOf>;

/** A service, its running replicas, and whether it should have one but has none. */
type Member = Readonly<{
  service: Service;
  tasks: readonly Task[];
  data: readonly ServerData[];
  dataDoubts: readonly Doubt[];
  isMissing: boolean;
}>;

/** A service whose partition policy delays its replacement for longer than this counts as stopped. */
const MAX_DELAY_MS = 300_000;

/** In a larger cluster, only the nodes to which a task or a record leads are searched for the data of a service. */
const MAX_SEARCHED_NODES = 100;

/**
 * `fits` has the planner's result by node id. Whether tasks can leave any other node is unknown. `members` is the leader's
 * view of Raft, and `fresh` has the nodes' present contents.
 */
export function factsOf(
  view: ReadView,
  fits: ReadonlyMap<string, LossFit>,
  members: readonly MemberStatus[] = [],
  fresh?: ReadonlyMap<string, NodeContents>,
) {
  const nodes = [...view.all('node')];
  const idsOf = (some: readonly MemberStatus[]) => some.map(({ member }) => member.nodeId);
  const learners = idsOf(members.filter(({ learner }) => learner));
  const silent = idsOf(members.filter(({ active }) => !active));
  const voters = nodes.filter(({ id, managerStatus }) => managerStatus && !learners.includes(id));
  const alive = voters.filter((node) => !isDown(node) && !silent.includes(node.id));
  const searchedIds = nodes.length > MAX_SEARCHED_NODES ? [] : nodes.map(({ id }) => id);
  const hasDns = activeDns(view) !== undefined;
  const published = hasDns ? servingNodes(view) : [];
  const records = recordAddresses(view, published);
  return {
    view,
    fits,
    inventories: new ServerInventories(view, searchedIds, fresh),
    voters: voters.length,
    /** A manager that does not respond to the leader, although its node is up. */
    unreachable: voters.find((node) => !isDown(node) && silent.includes(node.id))?.id,
    /** The managers without which the others are no majority. */
    needed: alive.length - 1 > voters.length / 2 ? [] : alive.map(({ id }) => id),
    schedulable: new NodeFinder(nodes.filter(takesNewTasks)),
    proxies: nodes.filter((node) => !isDown(node)).filter(proxyNodeFilter(view)),
    /** The nodes in the DNS records, and the state of each name. Undefined unless Shoal keeps records. */
    dns: hasDns
      ? {
          nodes: published.filter((node) =>
            addressesOfNode(node).some((one) => records.includes(one)),
          ),
          names: new Map(view.cluster()?.dns?.names.map((name) => [name.host, name])),
        }
      : undefined,
    /** Each floating address, with the nodes on which it would serve visitors. */
    floating: (view.cluster()?.spec?.floating?.addresses ?? []).map(({ address }) => ({
      ...addressStatusOf(view.cluster(), address),
      nodes: betterThan(RANK.faulty, standingsOf(view, address)),
    })),
  };
}

/** Applies the rules to services, which must include all members of their availability groups. */
export function examine(facts: Facts, services: readonly Service[]) {
  const members = services.map((service) => memberOf(facts, service));
  const groups = [...Map.groupBy(members, ({ service }) => budgetKeyOf(service)).values()];
  const found = [
    ...groups.flatMap((group) => ofGroup(facts, group)),
    ...members.flatMap((member) => ofService(facts, member)),
    ...services.flatMap((service) => ofRoutes(facts, service)),
    ...services.flatMap((service) => ofFloatingAddresses(facts, service)),
  ];
  return {
    members,
    ties: found.filter((one) => 'cause' in one),
    doubts: found.filter((one) => 'text' in one),
  };
}

function memberOf({ view, inventories }: Facts, service: Service): Member {
  const all = replicaTasks(view, service.id);
  const { data, doubts: dataDoubts } = inventories.of(service, all);
  if (isJob(service.spec)) return { service, tasks: [], data, dataDoubts, isMissing: false };
  const tasks = all.filter((task) => isActive(task) && isRunning(new StoredTask(view, task)));
  const hasFinished = () => all.toSorted(newestFirst)[0]?.status?.state === TaskState.COMPLETE;
  const isMissing = tasks.length === 0 && replicasOf(service.spec) !== 0 && !hasFinished();
  return { service, tasks, data, dataDoubts, isMissing };
}

/** `group` is one service or one availability group. */
function ofGroup(facts: Facts, group: readonly Member[]): (Tie | Doubt)[] {
  const running = group.flatMap(({ tasks }) => tasks);
  const size = group.reduce((n, one) => n + (replicasOf(one.service.spec) ?? one.tasks.length), 0);
  const isGroup = size > 1 && group.every(({ service }) => availabilityGroupOf(service));
  const byNode = Map.groupBy(running, ({ nodeId }) => nodeId);
  // The members of a group need a majority, unless there are only two.
  const required = isGroup && size > 2 ? Math.floor(size / 2) + 1 : 1;
  const stops = (nodeId: string) => running.length - (byNode.get(nodeId)?.length ?? 0) < required;
  const found = group.flatMap((member) => {
    const { tasks } = member;
    const service = nameOf(member.service);
    const isReplaced = (nodeId: string) => {
      const fit = tasks.some((task) => task.nodeId === nodeId) ? facts.fits.get(nodeId) : undefined;
      return fit
        ? !fit.refusals.has(member.service.id) && !fit.uncertain.has(member.service.id)
        : !['follow', 'require'].includes(policyOf(member.service));
    };
    const ofData = member.data.flatMap((data): (Tie | Doubt)[] => {
      const { kind, nodeId, name: storage, isEmpty } = data;
      if (kind === 'copy') return [{ nodeId, service, cause: kind, data }];
      if (kind === 'files' || kind === 'left')
        return [{ nodeId, service, cause: kind, data, continues: true }];
      // The running members of a group copy their data to each other.
      if (isGroup) {
        const isCopied = byNode.size > Number(byNode.has(nodeId));
        const own = isCopied || isEmpty ? undefined : data;
        const matters = stops(nodeId) && (!isCopied || byNode.has(nodeId));
        return matters ? [{ nodeId, service, cause: 'members', data: own }] : [];
      }
      const cause = kind === 'volume' && running.length > 1 && !data.isOnlyCopy ? 'replicas' : kind;
      const continues = !stops(nodeId) || isReplaced(nodeId);
      if (!isEmpty) return [{ nodeId, service, cause, data, continues }];
      const node = hostnameOf(facts.view, nodeId);
      return [
        continues
          ? doubt('data-expected', { service, nodeId, storage, node })
          : { nodeId, service, cause, data },
      ];
    });
    const alone = new Map(tasks.map((task) => [task.nodeId, task]));
    const ofTasks = [...alone.values()]
      .filter(({ nodeId }) => stops(nodeId))
      .flatMap((task) => ofTask(facts, member.service, task));
    // The planner also finds no node for a task that waits for its data.
    const awaited = ofData.flatMap((one) => ('cause' in one && !one.continues ? one.nodeId : []));
    const isRepeated = (one: Tie | Doubt) =>
      'cause' in one && one.cause === 'room' && awaited.includes(one.nodeId);
    return [...ofData, ...ofTasks.filter((one) => !isRepeated(one))];
  });
  if (!isGroup) return found;
  const names = group.map(({ service }) => nameOf(service)).join(' and ');
  if (size > 2 && running.length < required)
    return [...found, doubt('group-no-majority', { names })];
  return size === 2 && byNode.size > 1 ? [...found, doubt('group-of-two', { names })] : found;
}

/** Returns why a task that its service cannot spare would not be replaced on another node. */
function ofTask(facts: Facts, service: Service, task: Task): (Tie | Doubt)[] {
  const { view, needed, fits } = facts;
  const { nodeId } = task;
  // A global service already runs on every node that it can use.
  const canMove = task.slot > 0 && possibleNodes(facts, service).some(({ id }) => id !== nodeId);
  const lacksImage = soleImageHolders(view, service, nodeId).includes(nodeId);
  const causes = [
    ...(needed.includes(nodeId) ? (['quorum'] as const) : []),
    ...(canMove ? [] : (['placement'] as const)),
    ...(restartPolicyOf(task).condition === 'none' ? (['restart'] as const) : []),
    ...(lacksImage ? (['image'] as const) : []),
  ];
  const tie = { nodeId, service: nameOf(service) };
  if (causes.length > 0) return causes.map((cause) => ({ ...tie, cause }));
  const fit = fits.get(nodeId);
  const refusal = fit?.refusals.get(service.id);
  if (refusal !== undefined) return [{ ...tie, cause: 'room', refusal }];
  const partition = partitionPolicyOf(task.serviceLabels);
  if (partition.kind !== 'keep' && partition.afterMs > MAX_DELAY_MS)
    return [{ ...tie, cause: 'delay' }];
  const hasHostPorts =
    usesHostNetwork(task.spec) || task.ports.some(({ publishMode }) => publishMode === 'host');
  const subject = { ...tie, node: hostnameOf(view, nodeId) };
  return [
    ...(fit?.uncertain.has(service.id) ? [doubt('competes', subject)] : []),
    ...(hasHostPorts ? [doubt('host-ports', subject)] : []),
    ...pullDoubts(facts, service, nodeId),
  ];
}

/** Returns up to two nodes that take new tasks and meet the constraints of a service. */
function possibleNodes({ schedulable }: Facts, { spec }: Service): Node[] {
  return schedulable.first(2, spec?.task?.placement?.constraints ?? []);
}

/** The rules that do not depend on the other replicas. */
function ofService(facts: Facts, { service, dataDoubts, isMissing }: Member): (Tie | Doubt)[] {
  const { view, needed } = facts;
  const name = nameOf(service);
  const startsLater =
    isMissing || replicasOf(service.spec) === 0 || service.spec?.labels[CRON_SCHEDULE_LABEL];
  const [only, second] = startsLater ? possibleNodes(facts, service) : [];
  // A replicated volume continues with one copy only after the managers have recorded that.
  const holders = clusterMounts(service.spec?.task)
    .flatMap(({ source }) => view.byName('volume', source)?.replication?.copies ?? [])
    .filter((id) => needed.includes(id));
  const isHeld =
    service.hold !== undefined ||
    transferOfService(view, service) !== undefined ||
    retiredMounts(view, service.spec).length > 0;
  const tie = (cause: LossCause) => (nodeId: string) => ({ nodeId, service: name, cause });
  return [
    ...(only && !second ? [only.id] : []).map(tie('placement')),
    ...(startsLater ? soleImageHolders(view, service) : []).map(tie('image')),
    ...(startsLater ? pullDoubts(facts, service) : []),
    ...holders.map(tie('quorum')),
    ...view
      .byKey('location', 'service', name)
      .flatMap(({ volume, move }) =>
        move ? doubt('data-moving', { service: name, storage: volume }) : [],
      ),
    ...(isHeld || isMissing ? [doubt(isHeld ? 'held' : 'not-running', { service: name })] : []),
    ...dataDoubts,
  ];
}

/** Visitors keep going to a lost server unless its address leaves the records of each host name. */
function ofRoutes({ view, proxies, dns, needed }: Facts, service: Service): (Tie | Doubt)[] {
  const routes = routesOfSpec(service.spec).filter(isPublic);
  if (routes.length === 0) return [];
  const name = nameOf(service);
  const tieToOnly = ([only, second]: readonly Node[], cause: LossCause): Tie[] =>
    only && !second ? [{ nodeId: only.id, service: name, cause }] : [];
  const stackOf = (one: Service | undefined) => one?.spec?.labels[STACK_LABEL];
  const doubts = [
    ...(proxies.length === 0 ? [doubt('no-proxy', { service: name })] : []),
    ...routes
      .flatMap(({ forwardAuth }) => forwardAuth?.service ?? [])
      .filter((other) => stackOf(view.byName('service', other)) !== stackOf(service))
      .map((peer) => doubt('route-auth', { service: name, peer })),
    ...routes
      .flatMap(({ hosts }) => (dns ? hosts : []))
      .filter((host) => {
        const found = dns?.names.get(host);
        const isKept = found && (found.origin || found.isAlias) && problemOf(found) === '';
        return !isKept || Boolean(view.cluster()?.dns?.error);
      })
      .map((host) => doubt('dns-unmanaged', { service: name, host })),
  ];
  const published = dns?.nodes ?? [];
  const stuck = published.filter(({ id }) => needed.includes(id));
  return [
    ...tieToOnly(proxies, 'proxy'),
    ...tieToOnly(published, 'address'),
    ...stuck.map(({ id }) => doubt('dns-quorum', { nodeId: id, node: hostnameOf(view, id) })),
    ...doubts,
  ];
}

/** Reports whether a service has a route or a port that every node serves. */
export function hasVisitors({ spec }: Service): boolean {
  const isShared = spec?.endpoint?.ports.some(({ publishMode }) => publishMode !== 'host');
  return isShared || routesOfSpec(spec).some(isPublic);
}

function ofFloatingAddresses({ floating }: Facts, service: Service): (Tie | Doubt)[] {
  const name = nameOf(service);
  return floating.flatMap(({ address, holderId, isActive, problem, nodes }): Tie | Doubt | [] => {
    if (!hasVisitors(service)) return [];
    if (!isActive || problem !== '') return doubt('address-failing', { service: name, address });
    const canMove = nodes.some(({ id }) => id !== holderId);
    return canMove ? [] : { nodeId: holderId, service: name, cause: 'floating-address' };
  });
}
