// What the loss of one server would do, by stack and by node. This is information and not a problem, so it is derived on request.

import type { Caller } from '../../shared/access/caller.ts';
import { can } from '../../shared/access/can.ts';
import type { Clock } from '../../shared/clock.ts';
import type { MemoryGrade } from '../../shared/docker/api/server-loss.ts';
import type { Service } from '../../shared/gen/shoal/v1/objects.ts';
import type {
  CriticalServer,
  ListServerLossRequest,
  StackServerLoss,
} from '../../shared/gen/shoal/v1/operations.ts';
import { PARTITION_LABEL, STACK_LABEL } from '../../shared/labels/names.ts';
import { isPublic } from '../../shared/model/http/internal-routes.ts';
import { routesOfSpec } from '../../shared/model/http/service-routes.ts';
import { clusterMounts } from '../../shared/model/volume/cluster-mounts.ts';
import { type Pause, pauseOf } from '../model/loop/turns.ts';
import { isDown, takesNewTasks } from '../model/nodes/node-state.ts';
import { otherMembersOf } from '../model/services/availability-group.ts';
import { hostnameOf } from '../model/volumes/claims.ts';
import { isActive, nameOf } from '../model/volumes/locations/volume-set.ts';
import { isConverting } from '../model/volumes/replacements.ts';
import { LINEAR_BUDGET, LossCheck, type LossFit } from '../scheduling/rebalancer/loss-fit.ts';
import { type Shortage, worstOf } from '../scheduling/rebalancer/memory-grade.ts';
import type { Mirror } from '../scheduling/scheduler/mirror.ts';
import { labelFilterKey } from '../store/indexes.ts';
import { PUBLIC_ROUTE } from '../store/route-keys.ts';
import type { ReadView } from '../store/types.ts';
import { growthText, ROBUST_MANAGERS, replaceText } from './lost-node.ts';
import { type ReplicationAdvice, replicationAdviceOf } from './replication-advice.ts';
import {
  dataOfRecord,
  mountDoubts,
  type ServerData,
  singleCopy,
  untrackedData,
} from './server-data.ts';
import { CAUSES, type Cause, examine, type Facts, factsOf, type Tie } from './server-ties.ts';

/** `mirror` is the scheduler's account. Without it, whether tasks fit on the other nodes is unknown. */
export type LossSource = Readonly<{ store: ReadView; mirror: Mirror | undefined }>;

/** What the loss of one node would do. */
export type NodeLoss = Readonly<{
  /** The names of the services that would stop until someone acts, or for a long time. */
  services: readonly string[];
  /** The volumes and host paths on this node, with their last backups. It includes those of the members of a group. */
  data: readonly ServerData[];
  /** The causes of both, by service. The order is that of their importance. */
  ties: readonly Tie[];
  /** What is not known to be safe. */
  doubts: readonly string[];
  /** The part of `doubts` that is about mounts. */
  dataDoubts: readonly string[];
  /** The worst grade of the remaining nodes. Undefined if it is unknown. */
  memory: Readonly<{ grade: MemoryGrade; detail: string }> | undefined;
}>;

/** What the answers for single nodes share. */
type Survey = Readonly<{
  facts: Facts;
  check: LossCheck | undefined;
  includes: (service: Service) => boolean;
  /** The services without a healthy task. Any node can be the only one on which they could start. */
  stopped: readonly Service[];
  /** The lack of memory that nodes have without any loss. */
  shortages: readonly Readonly<{ nodeId: string; shortage: Shortage }>[];
}>;

/** The planner's results for the nodes of one request. */
type Plans = Readonly<{
  fits: ReadonlyMap<string, LossFit>;
  /** The worst lack of memory that any loss would cause, by service id. */
  shortages: ReadonlyMap<string, Shortage>;
  /** The highest priority that would preempt other tasks after any loss. */
  preemptingPriority: number;
  /** The tasks that the nodes in `fits` had when their loss was planned. */
  taskIds: ReadonlySet<string>;
  /** Whether the budget ended before all nodes were planned. */
  isExhausted: boolean;
  /** Why no result is complete. */
  gap: string | undefined;
}>;

/** The facts, and the advice that is the same for all stacks. */
type StackFacts = Facts &
  Readonly<{ advice: Readonly<{ quorum: string; replication: ReplicationAdvice }> }>;

const MAX_DOUBTS = 3;
/** In a larger cluster, a request for some stacks plans only the loss of the nodes on which they run. */
const SMALL_CLUSTER_NODES = 100;
const TOO_LARGE = 'the cluster is too large to check the room for this stack';
const CHANGED = 'the cluster changed during the check';
const LOADING = 'the new leader is still reading the tasks';

/** Returns the result for one stack, or for all that run something or have data, without the services that the caller cannot read. */
export async function serverLossOf(
  { clock, ...source }: LossSource & Readonly<{ clock: Clock }>,
  caller: Caller,
  { stack, includesUnknown }: ListServerLossRequest,
  signal?: AbortSignal,
): Promise<StackServerLoss[]> {
  const pause = pauseOf(clock, signal);
  const key = labelFilterKey(stack === '' ? STACK_LABEL : `${STACK_LABEL}=${stack}`);
  const stackOf = ({ spec }: Service) => spec?.labels[STACK_LABEL] ?? '';
  const isReadable = ({ spec }: Service) =>
    spec && can(caller, 'read', { kind: 'service', ...spec });
  const services = source.store
    .byKey('service', 'label', key)
    .filter((service) => stack === '' || stackOf(service) === stack)
    .filter(isReadable);
  if (services.length === 0) return [];
  const plans = await plansFor(source, services, pause);
  const facts = factsOf(source.store, plans.fits);
  await pause();
  const advice = { quorum: quorumAdvice(facts), replication: replicationAdviceOf(source.store) };
  const results: StackServerLoss[] = [];
  for (const [name, listed] of Map.groupBy(services, stackOf)) {
    await pause();
    // The rules read the present tasks, so they also need the present services.
    const members = listed
      .flatMap(({ id }) => source.store.get('service', id) ?? [])
      .filter(isReadable);
    const result = ofStack({ ...facts, advice }, plans, source.mirror, members);
    // Clients and agents of 0.5.0 take a result without servers to mean that the stack survives.
    if (result && (includesUnknown || result.servers.length > 0 || survives(result)))
      results.push({ stack: name, ...result });
  }
  return results.sort((a, b) => (a.stack < b.stack ? -1 : 1));
}

function survives({ doubts, memory }: Omit<StackServerLoss, 'stack'>): boolean {
  return doubts.length === 0 && memory === 'fits';
}

/**
 * Returns a function that returns what the loss of a node would do, or has done if the node is down. It covers all services and
 * volumes, whether or not they belong to a stack. The function is valid until the store changes, and its calls share the passes
 * over the cluster. `includes` selects the services of the ties and the doubts.
 */
export function nodeLossesOf(
  { store, mirror }: LossSource,
  includes: (service: Service) => boolean = () => true,
): (nodeId: string) => NodeLoss {
  const check = mirror && new LossCheck(store, mirror);
  const runs = ({ id }: Service) =>
    Iterator.from(store.tasksOfService(id)).some((task) => isActive(task) && task.status?.healthy);
  const survey = {
    facts: factsOf(store, new Map()),
    check,
    includes,
    stopped: [...store.all('service')].filter((service) => !runs(service)),
    shortages: [...store.all('node')].flatMap((node) => {
      const shortage = isDown(node) ? undefined : check?.presentShortage(node);
      return shortage ? { nodeId: node.id, shortage } : [];
    }),
  };
  return (nodeId) => lossOf(survey, nodeId);
}

function lossOf(
  { check, includes, stopped, shortages, ...survey }: Survey,
  nodeId: string,
): NodeLoss {
  const store = survey.facts.view;
  const node = store.get('node', nodeId);
  const fit = node && check?.fitOf(node);
  const facts = { ...survey.facts, fits: new Map(fit && [[nodeId, fit]]) };
  const records = store.byKey('location', 'node', nodeId);
  const volumes = store.byKey('volume', 'copy', nodeId).map(({ spec }) => spec?.name ?? '');
  const related = [
    ...stopped,
    ...[...store.tasksOfNode(nodeId)].flatMap(
      ({ serviceId }) => store.get('service', serviceId) ?? [],
    ),
    ...records.flatMap(({ services }) =>
      services.flatMap((name) => store.byName('service', name) ?? []),
    ),
    ...volumes.flatMap((name) => store.byKey('service', 'volume', name)),
    ...([facts.proxies.length, facts.dns?.nodes.length].includes(1)
      ? store.byKey('service', 'route', PUBLIC_ROUTE)
      : []),
  ];
  const services = [...new Set(related)].flatMap((one) => [one, ...otherMembersOf(store, one)]);
  const found = examine(facts, [...new Set(services)].filter(includes));
  const ties = byImportance(found.ties.filter((tie) => tie.nodeId === nodeId));
  const data = [
    ...untrackedData(store, nodeId),
    ...records.flatMap((record) => dataOfRecord(store, record)),
    ...volumes.flatMap((name) => singleCopy(store, name)),
    ...ties.flatMap((tie) => tie.data ?? []),
  ].filter((one) => one.nodeId === nodeId);
  const mountsOf = ({ service, data }: (typeof found.members)[number]) =>
    mountDoubts(store, service, data);
  const doubts = [
    ...found.doubts.filter((one) => (one.nodeId ?? nodeId) === nodeId).map(({ text }) => text),
    ...(node && !fit ? [check ? 'the cluster is too large to check for room' : LOADING] : []),
    ...((fit?.preemptingPriority ?? -Infinity) > -Infinity
      ? ['its tasks could preempt others']
      : []),
  ];
  // A node that receives no task can lack memory already.
  const present = shortages.flatMap((one) => (one.nodeId === nodeId ? [] : one.shortage));
  const { grade = 'fits', detail = '' } = worstOf([...(fit?.shortages ?? []), ...present]) ?? {};
  return {
    services: stoppedBy(ties),
    data: [...new Map(data.map((one) => [one.name, one])).values()],
    ties,
    doubts: [...new Set(doubts)],
    dataDoubts: [...new Set(found.members.flatMap(mountsOf))],
    memory: fit && { grade, detail },
  };
}

async function plansFor(
  { store, mirror }: LossSource,
  services: readonly Service[],
  pause: Pause,
): Promise<Plans> {
  const [fits, shortages] = [new Map<string, LossFit>(), new Map<string, Shortage>()];
  const taskIds = new Set<string>();
  const plans = { fits, shortages, taskIds, preemptingPriority: -Infinity, isExhausted: false };
  if (mirror === undefined) return { ...plans, gap: LOADING };
  const nodeIds = new Set<string>();
  for (const { id } of services) {
    await pause();
    for (const { nodeId } of store.tasksOfService(id)) nodeIds.add(nodeId);
  }
  if (store.count('node') <= SMALL_CLUSTER_NODES || mirror.hasPriorities)
    for (const { id } of store.all('node')) nodeIds.add(id);
  const check = new LossCheck(store, mirror, LINEAR_BUDGET);
  const destinations = [...store.all('node')].filter(takesNewTasks);
  for (const nodeId of nodeIds) {
    await pause();
    const node = store.get('node', nodeId);
    if (node === undefined || isDown(node)) continue;
    const fit = check.fitOf(node);
    if (fit === undefined) {
      plans.isExhausted = true;
      break;
    }
    fits.set(nodeId, fit);
    for (const { id } of store.tasksOfNode(nodeId)) taskIds.add(id);
    plans.preemptingPriority = Math.max(plans.preemptingPriority, fit.preemptingPriority);
    for (const shortage of [check.presentShortage(node) ?? [], fit.shortages].flat())
      for (const id of shortage.serviceIds)
        shortages.set(id, worstOf([shortages.get(id), shortage]) ?? shortage);
  }
  // Any node that was not planned could cause a preemption.
  if (plans.isExhausted && mirror.hasPriorities) return { ...plans, gap: TOO_LARGE };
  // The check keeps the nodes that it started with. A node that was lost or drained since then would count as free capacity.
  const isOutdated = destinations.some(({ id }) => {
    const node = store.get('node', id);
    return node === undefined || !takesNewTasks(node);
  });
  return { ...plans, gap: isOutdated ? CHANGED : undefined };
}

function ofStack(
  facts: StackFacts,
  { shortages, preemptingPriority, ...plans }: Plans,
  mirror: Mirror | undefined,
  services: readonly Service[],
): Omit<StackServerLoss, 'stack'> | undefined {
  const { view, needed } = facts;
  const { members, ...found } = examine(facts, services);
  const running = members.filter(({ tasks }) => tasks.length > 0).map(({ service }) => service);
  const isIdle = running.length === 0 && members.every(({ data }) => data.length === 0);
  if (isIdle && found.doubts.length === 0) return undefined;
  const ties = byImportance(found.ties.filter(({ nodeId }) => !isDown(view.get('node', nodeId))));
  const servers = [...Map.groupBy(ties, ({ nodeId }) => nodeId)]
    .map(([nodeId, own]) => serverOf(view, nodeId, own))
    .sort((a, b) => b.data.length - a.data.length || (a.hostname < b.hostname ? -1 : 1));
  const isPlanned = members.every(({ tasks }) =>
    tasks.every(({ id, nodeId }) => plans.taskIds.has(id) || isDown(view.get('node', nodeId))),
  );
  const whyUnplanned = plans.isExhausted ? TOO_LARGE : CHANGED;
  const gap = plans.gap ?? (isPlanned ? undefined : whyUnplanned);
  const shortage = worstOf(services.map(({ id }) => shortages.get(id)));
  const unmeasured = running.find(
    ({ id, spec }) =>
      !mirror?.sizes.isMeasured(id) && !spec?.task?.resources?.reservations?.memoryBytes,
  );
  const preempted = running.find(({ id }) => (mirror?.priorityOf(id) ?? 0) < preemptingPriority);
  const doubts = [
    ...found.doubts.map(({ text }) => text),
    ...(gap ? [gap] : []),
    ...(preempted ? [`a task with a higher priority could preempt ${nameOf(preempted)}`] : []),
  ];
  // These doubts would only distract from a definite result.
  if (servers.length + doubts.length === 0 && shortage === undefined) {
    if (needed[0])
      doubts.push(`without ${hostnameOf(view, needed[0])}, the managers have no quorum`);
    else if (unmeasured) doubts.push(`the memory use of ${nameOf(unmeasured)} is not measured yet`);
  }
  return {
    servers,
    doubts: [...new Set(doubts)].slice(0, MAX_DOUBTS),
    memory: shortage?.grade ?? (gap || unmeasured ? 'unknown' : 'fits'),
    memoryDetail: shortage?.detail ?? '',
    advice: ties[0]
      ? adviceFor(facts, services, ties, ties[0])
      : generalAdvice(facts, services, shortage),
  };
}

function byImportance(ties: readonly Tie[]): Tie[] {
  return ties.toSorted((a, b) => CAUSES.indexOf(a.cause) - CAUSES.indexOf(b.cause));
}

function stoppedBy(ties: readonly Tie[]): string[] {
  return [...new Set(ties.flatMap(({ service, continues }) => (continues ? [] : service)))].sort();
}

function serverOf(view: ReadView, nodeId: string, ties: readonly Tie[]): CriticalServer {
  const data = ties.flatMap((tie) => tie.data ?? []);
  const namesOf = (some: readonly ServerData[]) =>
    [...new Set(some.map(({ name }) => name))].sort();
  const times = data.flatMap(({ backupAtMs }) => backupAtMs || []);
  return {
    nodeId,
    hostname: hostnameOf(view, nodeId),
    services: stoppedBy(ties),
    data: namesOf(data),
    withoutBackup: namesOf(data.filter(({ backupAtMs }) => backupAtMs === 0)),
    backupAtMs: times.length === 0 ? 0 : Math.min(...times),
  };
}

function adviceFor(
  facts: StackFacts,
  services: readonly Service[],
  ties: readonly Tie[],
  { service, cause, data, refusal }: Tie,
): string {
  const { view, voters } = facts;
  const lacksBackups = !view.cluster()?.spec?.backupSchedule?.target;
  if (voters < ROBUST_MANAGERS)
    return lacksBackups && ties.some((tie) => tie.cause === 'volume')
      ? 'schedule backups with "shoal backup schedule"'
      : facts.advice.quorum;
  if (cause === 'volume' && isConverting(view)) return 'wait for the conversion of volumes';
  const user = services.find((one) => nameOf(one) === service);
  const obstacle = cause === 'volume' && facts.advice.replication(user, data?.name ?? '');
  if (obstacle) return obstacle;
  const isReplicating = services.some(({ spec }) => clusterMounts(spec?.task).length > 0);
  const advice: Record<Cause, string> = {
    quorum: facts.advice.quorum,
    copy: `see in "shoal volume ls" why volume ${data?.name} lacks its second copy`,
    volume: isReplicating
      ? `see in "shoal stack diff" why volume ${data?.name} is not replicated`
      : 'add "x-replicate: true" to the Compose file, and deploy it',
    path: `use a named volume instead of the host path that ${service} writes to`,
    replicas: `each replica of ${service} has its own data, so ${data?.backupAtMs ? 'keep its' : 'schedule'} backups${cause === 'replicas' && !facts.advice.replication(user, data?.name ?? '') ? ' or run one replica with "x-replicate: true"' : ''}`,
    delay: `shorten the time in the label ${PARTITION_LABEL} of ${service}, which delays the replacement of its task`,
    restart: `give ${service} a restart policy, so that its task is replaced`,
    image: `wait until a second node has the image of ${service}, or push it to a registry`,
    room: `make room for ${service} on another node: ${refusal}`,
    proxy:
      'run the proxy on more nodes, by changing its constraints with "shoal route proxy update"',
    address: 'see in "shoal dns ls" why the records have the address of only one server',
    members: `run the replicas of ${service} on separate nodes`,
    placement: `let another active node meet the constraints of ${service}`,
  };
  return advice[cause];
}

function quorumAdvice({ view, voters }: Facts): string {
  const lost = view.byKey('node', 'raft', 'member').find(isDown);
  if (lost !== undefined) return replaceText(view, lost.id);
  return `to have three managers, ${growthText(view, Math.max(1, ROBUST_MANAGERS - voters))}`;
}

/** Returns the advice for a stack that depends on no single server. */
function generalAdvice(
  facts: StackFacts,
  services: readonly Service[],
  shortage: Shortage | undefined,
): string {
  if (facts.needed.length > 0) return facts.advice.quorum;
  if (shortage !== undefined) return 'add a node, or scale a service down';
  return facts.dns === undefined && services.some(({ spec }) => routesOfSpec(spec).some(isPublic))
    ? 'unless a load balancer checks the servers, run "shoal dns enable" to keep visitors away from a lost one'
    : '';
}
