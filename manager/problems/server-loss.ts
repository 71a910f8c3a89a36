// Which single server would stop a stack. This is information and not a problem, so it is derived on request.

import type { Caller } from '../../shared/access/caller.ts';
import { can } from '../../shared/access/can.ts';
import type { Node, Service, Task } from '../../shared/gen/shoal/v1/objects.ts';
import type { CriticalServer, StackServerLoss } from '../../shared/gen/shoal/v1/operations.ts';
import { PLACE_VOLUME_LABEL, STACK_LABEL } from '../../shared/labels/names.ts';
import { routesOfSpec } from '../../shared/model/http/service-routes.ts';
import { isJob } from '../../shared/model/jobs/jobs.ts';
import { isRunning } from '../../shared/model/replica/task.ts';
import { clusterMounts } from '../../shared/model/volume/cluster-mounts.ts';
import { isDown, meets, takesNewTasks } from '../model/nodes/node-state.ts';
import { activeDns } from '../model/routes/dns.ts';
import { proxyNodeFilter } from '../model/routes/routes.ts';
import { budgetKeyOf } from '../model/services/availability-group.ts';
import { replicaTasks } from '../model/services/replica-tasks.ts';
import { StoredTask } from '../model/services/replicas.ts';
import { restartPolicyOf } from '../model/services/service-policy.ts';
import { hostnameOf } from '../model/volumes/claims.ts';
import { isActive, nameOf } from '../model/volumes/locations/volume-set.ts';
import { isConverting } from '../model/volumes/replacements.ts';
import { type LossFit, lossCheck } from '../scheduling/rebalancer/loss-fit.ts';
import { labelFilterKey } from '../store/indexes.ts';
import type { ReadView } from '../store/types.ts';
import { dataOfService, dataOfTask, foreignVolumes, type ServerData } from './server-data.ts';

/** Why services would not continue elsewhere, in the order in which the advice addresses the causes. */
const CAUSES = [
  'quorum',
  'copy',
  'volume',
  'path',
  'replicas',
  'members',
  'placement',
  'restart',
  'room',
  'proxy',
] as const;
type Cause = (typeof CAUSES)[number];

/** What ties a service to a node. With `continues`, its other replicas keep running. */
type Tie = Readonly<{
  nodeId: string;
  service: string;
  cause: Cause;
  data?: ServerData | undefined;
  continues?: boolean;
  refusal?: string | undefined;
}>;

/** A service and its running replicas. */
type Member = Readonly<{ service: Service; tasks: readonly Task[]; data: readonly ServerData[] }>;

type Cluster = ReturnType<typeof managersOf> &
  Readonly<{
    view: ReadView;
    schedulable: readonly Node[];
    proxies: readonly Node[];
    fitOf: (node: Node) => LossFit | undefined;
  }>;

const ROBUST_MANAGERS = 3;
const MAX_DOUBTS = 3;

/** Returns the result for one stack, or for all that have a running task, without the services that the caller cannot read. */
export function serverLossOf(
  view: ReadView,
  caller: Caller,
  nowMs: number,
  stack = '',
): StackServerLoss[] {
  const key = labelFilterKey(stack === '' ? STACK_LABEL : `${STACK_LABEL}=${stack}`);
  const services = view
    .byKey('service', 'label', key)
    .filter(
      ({ spec }) => spec && !isJob(spec) && can(caller, 'read', { kind: 'service', ...spec }),
    );
  const nodes = [...view.all('node')];
  const waitsForData = ({ spec }: Service, task: Task) =>
    ['follow', 'require'].includes(spec?.labels[PLACE_VOLUME_LABEL] ?? '') &&
    dataOfTask(view, task).some(({ kind }) => kind === 'volume');
  const cluster = {
    view,
    schedulable: nodes.filter(takesNewTasks),
    proxies: nodes.filter((node) => !isDown(node)).filter(proxyNodeFilter(view)),
    fitOf: lossCheck(view, nowMs, (one, task) => task.slot > 0 && !waitsForData(one, task)),
    ...managersOf(nodes),
  };
  return [...Map.groupBy(services, ({ spec }) => spec?.labels[STACK_LABEL] ?? '')]
    .filter(([name]) => stack === '' || name === stack)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .flatMap(([name, members]) => ofStack(cluster, name, members) ?? []);
}

/** `needed` has the managers without which the others are no majority. */
function managersOf(nodes: readonly Node[]) {
  const voters = nodes.filter(({ managerStatus }) => managerStatus !== undefined);
  const alive = voters.filter((node) => !isDown(node));
  const needed = alive.length - 1 > voters.length / 2 ? [] : alive.map(({ id }) => id);
  return { voters: voters.length, needed };
}

function ofStack(
  cluster: Cluster,
  stack: string,
  services: readonly Service[],
): StackServerLoss | undefined {
  const { view } = cluster;
  const members = services.map((service): Member => {
    const tasks = replicaTasks(view, service.id).filter(
      (task) => isActive(task) && isRunning(new StoredTask(view, task)),
    );
    return { service, tasks, data: dataOfService(view, service, tasks) };
  });
  if (members.every(({ tasks }) => tasks.length === 0)) return undefined;
  const groups = [...Map.groupBy(members, ({ service }) => budgetKeyOf(service)).values()];
  const ties = [
    ...groups.flatMap((group) => tiesOf(cluster, group)),
    ...services.flatMap((service) => proxyTie(cluster, service)),
  ].filter(({ nodeId }) => !isDown(view.get('node', nodeId)));
  const servers = [...Map.groupBy(ties, ({ nodeId }) => nodeId)]
    .map(([nodeId, own]) => serverOf(view, nodeId, own))
    .sort((a, b) => b.data.length - a.data.length || (a.hostname < b.hostname ? -1 : 1));
  const doubts = ties.length > 0 ? [] : doubtsOf(cluster, members);
  return { stack, servers, doubts, advice: adviceOf(cluster, services, ties) };
}

/** `group` is one service or one availability group. */
function tiesOf(cluster: Cluster, group: readonly Member[]): Tie[] {
  const running = group.flatMap(({ tasks }) => tasks);
  const isGroup = group.filter(({ tasks }) => tasks.length > 0).length > 1;
  const byNode = Map.groupBy(running, ({ nodeId }) => nodeId);
  // The members of a group need a majority, unless there are only two.
  const fatalCount = isGroup && running.length > 2 ? running.length / 2 : running.length;
  const stops = (nodeId: string) => (byNode.get(nodeId)?.length ?? 0) >= fatalCount;
  return group.flatMap((member) => {
    const service = nameOf(member.service);
    const ofData = member.data.flatMap((data): Tie[] => {
      const { kind, nodeId } = data;
      if (kind === 'copy') return [{ nodeId, service, cause: kind, data }];
      // The members of a group copy their data to each other.
      if (isGroup) {
        const own = byNode.size > 1 ? undefined : data;
        return stops(nodeId) ? [{ nodeId, service, cause: 'members', data: own }] : [];
      }
      const cause = kind === 'volume' && running.length > 1 ? 'replicas' : kind;
      return [{ nodeId, service, cause, data, continues: !stops(nodeId) }];
    });
    const alone = new Map(member.tasks.map((task) => [task.nodeId, task]));
    const ofTasks = [...alone.values()]
      .filter(({ nodeId }) => stops(nodeId))
      .flatMap((task) => taskTies(cluster, member, task));
    return [...ofData, ...ofTasks];
  });
}

/** Returns why a task that its service cannot spare would not be replaced on another node. */
function taskTies(cluster: Cluster, { service, data }: Member, task: Task): Tie[] {
  const { view, needed, schedulable, fitOf } = cluster;
  const { nodeId } = task;
  const constraints = service.spec?.task?.placement?.constraints ?? [];
  // A global service already runs on every node that it can use.
  const canMove =
    task.slot > 0 && schedulable.some((node) => node.id !== nodeId && meets(constraints, node));
  const causes = [
    ...(needed.includes(nodeId) ? (['quorum'] as const) : []),
    ...(canMove ? [] : (['placement'] as const)),
    ...(restartPolicyOf(task).condition === 'none' ? (['restart'] as const) : []),
  ];
  const tie = { nodeId, service: nameOf(service) };
  const node = view.get('node', nodeId);
  if (node === undefined || causes.length > 0 || data.some((one) => one.nodeId === nodeId))
    return causes.map((cause) => ({ ...tie, cause }));
  const refusal = fitOf(node)?.refusals.get(service.id);
  return refusal === undefined ? [] : [{ ...tie, cause: 'room', refusal }];
}

function proxyTie({ proxies: [only, second] }: Cluster, service: Service): Tie[] {
  const isTied = only && !second && routesOfSpec(service.spec).length > 0;
  return isTied ? [{ nodeId: only.id, service: nameOf(service), cause: 'proxy' }] : [];
}

/** Returns what is not known to be safe, although no server is known to stop the stack. */
function doubtsOf({ view, fitOf }: Cluster, members: readonly Member[]): string[] {
  const ofServices = members.flatMap(({ service, tasks, data }) => {
    const lost = data.filter(({ nodeId }) => isDown(view.get('node', nodeId)));
    const isMissing = tasks.length === 0 && replicaTasks(view, service.id).some(isActive);
    return [
      ...lost.map(({ name, nodeId }) => `${name} is on ${hostnameOf(view, nodeId)}, which is down`),
      ...(isMissing ? [`${nameOf(service)} has no running task`] : []),
      ...foreignVolumes(view, service).map((name) => `Shoal cannot see where ${name} is stored`),
    ];
  });
  const nodeIds = new Set(members.flatMap(({ tasks }) => tasks.map(({ nodeId }) => nodeId)));
  const ofRoom = nodeIds
    .values()
    .flatMap((id) => [view.get('node', id) ?? []].flat())
    .map((node) => fitOf(node) ?? { warning: 'the cluster is too large to check for room' })
    .find(({ warning }) => warning !== undefined)?.warning;
  return [...new Set([...ofServices, ...(ofRoom ? [ofRoom] : [])])].slice(0, MAX_DOUBTS);
}

function serverOf(view: ReadView, nodeId: string, ties: readonly Tie[]): CriticalServer {
  const data = ties.flatMap((tie) => tie.data ?? []);
  const namesOf = (some: readonly ServerData[]) =>
    [...new Set(some.map(({ name }) => name))].sort();
  const times = data.flatMap(({ backupAtMs }) => backupAtMs || []);
  return {
    nodeId,
    hostname: hostnameOf(view, nodeId),
    services: [
      ...new Set(ties.flatMap(({ service, continues }) => (continues ? [] : service))),
    ].sort(),
    data: namesOf(data),
    withoutBackup: namesOf(data.filter(({ backupAtMs }) => backupAtMs === 0)),
    backupAtMs: times.length === 0 ? 0 : Math.min(...times),
  };
}

function adviceOf(cluster: Cluster, services: readonly Service[], ties: readonly Tie[]): string {
  const { view, voters } = cluster;
  const [first] = CAUSES.flatMap((cause) => ties.filter((tie) => tie.cause === cause));
  if (first === undefined) return dnsAdvice(view, services);
  if (voters < ROBUST_MANAGERS) {
    const lacksBackups = !view.cluster()?.spec?.backupSchedule?.target;
    if (lacksBackups && ties.some(({ cause }) => cause === 'volume'))
      return 'schedule backups with "shoal backup schedule"';
    return view.count('node') < ROBUST_MANAGERS
      ? 'grow the cluster to three managers with "shoal node add --manager"'
      : 'make three nodes managers with "shoal node promote"';
  }
  const { service, cause, data, refusal } = first;
  if (cause === 'volume' && isConverting(view)) return 'wait for the conversion of volumes';
  const isReplicating = services.some(({ spec }) => clusterMounts(spec?.task).length > 0);
  const advice: Record<Cause, string> = {
    quorum: 'start the managers that are down, or replace them with "shoal node replace"',
    copy: `see in "shoal volume ls" why volume ${data?.name} lacks its second copy`,
    volume: isReplicating
      ? `see in "shoal stack diff" why volume ${data?.name} is not replicated`
      : 'add "x-replicate: true" to the Compose file, and deploy it',
    path: `use a named volume instead of the host path that ${service} writes to`,
    replicas: `each replica of ${service} has its own data, so schedule backups or run one replica with "x-replicate: true"`,
    restart: `give ${service} a restart policy, so that its task is replaced`,
    room: `make room for ${service} on another node: ${refusal}`,
    proxy:
      'run the proxy on more nodes, by changing its constraints with "shoal route proxy update"',
    members: `run the replicas of ${service} on separate nodes`,
    placement: `let another active node meet the constraints of ${service}`,
  };
  return advice[cause];
}

/** Visitors keep going to a lost server unless Shoal keeps the records of all of the stack's host names. */
function dnsAdvice(view: ReadView, services: readonly Service[]): string {
  const routes = services.flatMap(({ spec }) => routesOfSpec(spec));
  if (routes.length === 0) return '';
  if (activeDns(view) === undefined)
    return 'unless a load balancer checks the servers, run "shoal dns enable" to keep visitors away from a lost one';
  const names = view.cluster()?.dns?.names ?? [];
  const unkept = routes
    .flatMap(({ hosts }) => hosts)
    .find((host) => !names.some((one) => one.host === host && (one.origin || one.isAlias)));
  return unkept === undefined
    ? ''
    : `Shoal does not keep the records of ${unkept}, so its visitors can still reach a lost server: see "shoal dns ls"`;
}
