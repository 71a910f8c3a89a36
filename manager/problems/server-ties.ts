// The rules for the loss of a server: what ties a service to one node, and what is not known to be safe.

import { digestOfName } from '../../shared/docker/reference.ts';
import {
  type Node,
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
import { newestFirst } from '../../shared/model/service/task-order.ts';
import { clusterMounts } from '../../shared/model/volume/cluster-mounts.ts';
import { NodeFinder } from '../model/nodes/node-finder.ts';
import { isDown, takesNewTasks } from '../model/nodes/node-state.ts';
import { activeDns, servingNodes } from '../model/routes/dns.ts';
import { proxyNodeFilter } from '../model/routes/routes.ts';
import { availabilityGroupOf, budgetKeyOf } from '../model/services/availability-group.ts';
import { replicaTasks } from '../model/services/replica-tasks.ts';
import { StoredTask } from '../model/services/replicas.ts';
import { restartPolicyOf } from '../model/services/service-policy.ts';
import { hostnameOf } from '../model/volumes/claims.ts';
import { isActive, nameOf, policyOf } from '../model/volumes/locations/volume-set.ts';
import { retiredMounts } from '../safety/retired-data.ts';
import { transferOfService } from '../safety/transfers.ts';
import type { LossFit } from '../scheduling/rebalancer/loss-fit.ts';
import type { ReadView } from '../store/types.ts';
import { dataOfService, mountDoubts, type ServerData } from './server-data.ts';

/** Why services would not continue elsewhere, in the order in which the advice addresses the causes. */
export const CAUSES = [
  'quorum',
  'copy',
  'volume',
  'path',
  'replicas',
  'members',
  'placement',
  'restart',
  'image',
  'room',
  'delay',
  'proxy',
  'address',
] as const;
export type Cause = (typeof CAUSES)[number];

/** What ties a service to a node. With `continues`, the service runs on without the node's data. */
export type Tie = Readonly<{
  nodeId: string;
  service: string;
  cause: Cause;
  data?: ServerData | undefined;
  continues?: boolean;
  refusal?: string | undefined;
}>;

/** `nodeId` is set if the doubt applies only to the loss of that node. */
export type Doubt = Readonly<{ text: string; nodeId?: string }>;

/** What the rules need to know about the whole cluster. */
export type Facts = ReturnType<typeof factsOf>;

/** A service, its running replicas, and whether it should have one but has none. */
type Member = Readonly<{
  service: Service;
  tasks: readonly Task[];
  data: readonly ServerData[];
  isMissing: boolean;
}>;

/** A service whose partition policy delays its replacement for longer than this counts as stopped. */
const MAX_DELAY_MS = 300_000;

/** `fits` has the planner's result by node id. Whether tasks can leave any other node is unknown. */
export function factsOf(view: ReadView, fits: ReadonlyMap<string, LossFit>) {
  const nodes = [...view.all('node')];
  const voters = nodes.filter(({ managerStatus }) => managerStatus !== undefined);
  const alive = voters.filter((node) => !isDown(node));
  const hasDns = activeDns(view) !== undefined;
  return {
    view,
    fits,
    voters: voters.length,
    /** The managers without which the others are no majority. */
    needed: alive.length - 1 > voters.length / 2 ? [] : alive.map(({ id }) => id),
    schedulable: new NodeFinder(nodes.filter(takesNewTasks)),
    proxies: nodes.filter((node) => !isDown(node)).filter(proxyNodeFilter(view)),
    /** The nodes in the DNS records, and the state of each name. Undefined unless Shoal keeps records. */
    dns: hasDns
      ? {
          nodes: servingNodes(view),
          names: new Map(view.cluster()?.dns?.names.map((name) => [name.host, name])),
        }
      : undefined,
  };
}

/** Applies the rules to services, which must include all members of their availability groups. */
export function examine(facts: Facts, services: readonly Service[]) {
  const members = services.map((service) => memberOf(facts.view, service));
  const groups = [...Map.groupBy(members, ({ service }) => budgetKeyOf(service)).values()];
  const found = [
    ...groups.flatMap((group) => ofGroup(facts, group)),
    ...members.flatMap((member) => ofService(facts, member)),
    ...services.flatMap((service) => ofRoutes(facts, service)),
  ];
  return {
    members,
    ties: found.filter((one) => 'cause' in one),
    doubts: found.filter((one) => 'text' in one),
  };
}

function memberOf(view: ReadView, service: Service): Member {
  const all = replicaTasks(view, service.id);
  const data = dataOfService(view, service, all);
  if (isJob(service.spec)) return { service, tasks: [], data, isMissing: false };
  const tasks = all.filter((task) => isActive(task) && isRunning(new StoredTask(view, task)));
  const hasFinished = () => all.toSorted(newestFirst)[0]?.status?.state === TaskState.COMPLETE;
  const isMissing = tasks.length === 0 && replicasOf(service.spec) !== 0 && !hasFinished();
  return { service, tasks, data, isMissing };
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
    const ofData = member.data.flatMap((data): Tie[] => {
      const { kind, nodeId } = data;
      if (kind === 'copy') return [{ nodeId, service, cause: kind, data }];
      // The running members of a group copy their data to each other.
      if (isGroup) {
        const isCopied = byNode.size > Number(byNode.has(nodeId));
        const own = isCopied ? undefined : data;
        const matters = stops(nodeId) && (!isCopied || byNode.has(nodeId));
        return matters ? [{ nodeId, service, cause: 'members', data: own }] : [];
      }
      const cause = kind === 'volume' && running.length > 1 ? 'replicas' : kind;
      const continues = !stops(nodeId) || (kind === 'volume' && isReplaced(nodeId));
      return [{ nodeId, service, cause, data, continues }];
    });
    const alone = new Map(tasks.map((task) => [task.nodeId, task]));
    const ofTasks = [...alone.values()]
      .filter(({ nodeId }) => stops(nodeId))
      .flatMap((task) => ofTask(facts, member.service, task));
    return [...ofData, ...ofTasks];
  });
  if (!isGroup || size !== 2 || byNode.size < 2) return found;
  const names = group.map(({ service }) => nameOf(service)).join(' and ');
  return [
    ...found,
    {
      text: `the availability group of ${names} has only two members, so one of them is no majority`,
    },
  ];
}

/** Returns why a task that its service cannot spare would not be replaced on another node. */
function ofTask(facts: Facts, service: Service, task: Task): (Tie | Doubt)[] {
  const { view, needed, fits } = facts;
  const { nodeId } = task;
  // A global service already runs on every node that it can use.
  const canMove = task.slot > 0 && possibleNodes(facts, service).some(({ id }) => id !== nodeId);
  const image = task.spec?.container?.image ?? '';
  const holders = view.byKey('node', 'image', digestOfName(image) ?? image);
  const lacksImage = holders.length > 0 && holders.every((one) => one.id === nodeId || isDown(one));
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
  return [
    ...(fit?.uncertain.has(service.id) ? ['compete with other services for a server'] : []),
    ...(hasHostPorts ? ['have its host ports at another address'] : []),
  ].map((effect) => ({
    nodeId,
    text: `without ${hostnameOf(view, nodeId)}, ${tie.service} would ${effect}`,
  }));
}

/** Returns up to two nodes that take new tasks and meet the constraints of a service. */
function possibleNodes({ schedulable }: Facts, { spec }: Service): Node[] {
  return schedulable.first(2, spec?.task?.placement?.constraints ?? []);
}

/** The rules that do not depend on the other replicas. */
function ofService(facts: Facts, { service, data, isMissing }: Member): (Tie | Doubt)[] {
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
  const texts = [
    ...data
      .filter(({ nodeId }) => isDown(view.get('node', nodeId)))
      .map(({ name: volume, nodeId }) =>
        view.get('node', nodeId)
          ? `${volume} is on ${hostnameOf(view, nodeId)}, which is down`
          : `${volume} is on a node that was removed`,
      ),
    ...view
      .byKey('location', 'service', name)
      .flatMap(({ volume, move }) => (move ? `${volume} is moving to another server` : [])),
    ...(isHeld ? [`${name} cannot start a task until its data is in place`] : []),
    ...(isMissing && !isHeld ? [`${name} has no running task`] : []),
    ...mountDoubts(view, service, data),
    ...stacksUsedBy(view, service).map(
      (other) => `${name} uses a network of stack ${other}, and can depend on its services`,
    ),
  ];
  return [
    ...(only && !second ? [{ nodeId: only.id, service: name, cause: 'placement' } as const] : []),
    ...holders.map((nodeId) => ({ nodeId, service: name, cause: 'quorum' }) as const),
    ...texts.map((text) => ({ text })),
  ];
}

/** Returns the other stacks that own a network of a service. */
function stacksUsedBy(view: ReadView, { spec }: Service): string[] {
  return (spec?.task?.networks ?? [])
    .flatMap(({ target }) => view.get('network', target)?.spec?.labels[STACK_LABEL] ?? [])
    .filter((stack) => stack !== spec?.labels[STACK_LABEL]);
}

/** Visitors keep going to a lost server unless its address leaves the records of each host name. */
function ofRoutes({ view, proxies, dns, needed }: Facts, service: Service): (Tie | Doubt)[] {
  const routes = routesOfSpec(service.spec).filter(isPublic);
  if (routes.length === 0) return [];
  const name = nameOf(service);
  const tieToOnly = ([only, second]: readonly Node[], cause: Cause): Tie[] =>
    only && !second ? [{ nodeId: only.id, service: name, cause }] : [];
  const stackOf = (one: Service | undefined) => one?.spec?.labels[STACK_LABEL];
  const texts = [
    ...(proxies.length === 0 ? ['no server runs the proxy'] : []),
    ...routes
      .flatMap(({ forwardAuth }) => forwardAuth?.service ?? [])
      .filter((other) => stackOf(view.byName('service', other)) !== stackOf(service))
      .map((other) => `the routes of ${name} depend on ${other}, which is outside of the stack`),
    ...routes
      .flatMap(({ hosts }) => (dns ? hosts : []))
      .filter((host) => {
        const found = dns?.names.get(host);
        const isKept = found && (found.origin || found.isAlias) && problemOf(found) === '';
        return !isKept || Boolean(view.cluster()?.dns?.error);
      })
      .map(
        (host) =>
          `Shoal does not keep the records of ${host}, so its visitors can still reach a lost server (see "shoal dns ls")`,
      ),
  ];
  const published = dns?.nodes ?? [];
  const stuck = published.filter(({ id }) => needed.includes(id));
  return [
    ...tieToOnly(proxies, 'proxy'),
    ...tieToOnly(published, 'address'),
    ...stuck.map(({ id }) => ({
      nodeId: id,
      text: `without ${hostnameOf(view, id)}, the managers have no quorum to remove its address from DNS`,
    })),
    ...texts.map((text) => ({ text })),
  ];
}
