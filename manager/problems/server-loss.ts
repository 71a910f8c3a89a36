// What the loss of one server would do, by stack and by node. This is information and not a problem, so it is derived on request.

import type { Caller } from '../../shared/access/caller.ts';
import { can } from '../../shared/access/can.ts';
import {
  type DoubtCode,
  LOSS_CAUSES,
  type LossCause,
  type MemoryGrade,
} from '../../shared/docker/api/server-loss.ts';
import type { Service } from '../../shared/gen/shoal/v1/objects.ts';
import type {
  CriticalServer,
  ListServerLossRequest,
  LossReason,
  StackServerLoss,
} from '../../shared/gen/shoal/v1/operations.ts';
import { PARTITION_LABEL, STACK_LABEL } from '../../shared/labels/names.ts';
import { isPublic } from '../../shared/model/http/internal-routes.ts';
import { routesOfSpec } from '../../shared/model/http/service-routes.ts';
import { isHostPath } from '../../shared/model/volume/bind-paths.ts';
import { clusterMounts } from '../../shared/model/volume/cluster-mounts.ts';
import { type Pause, pauseOf } from '../model/loop/turns.ts';
import { isDown, takesNewTasks } from '../model/nodes/node-state.ts';
import { otherMembersOf } from '../model/services/availability-group.ts';
import { hostnameOf } from '../model/volumes/claims.ts';
import { holdsBackups } from '../model/volumes/last-backups.ts';
import { nameOf } from '../model/volumes/locations/bindings.ts';
import { servicesOf } from '../model/volumes/locations/copies.ts';
import { runsOnOneNode } from '../model/volumes/locations/slot-volumes.ts';
import { isActive } from '../model/volumes/locations/volume-set.ts';
import { isConverting } from '../model/volumes/replacements.ts';
import type { MemberStatus } from '../raft/client/consensus.ts';
import type { ContentsDeps } from '../safety/ask-contents.ts';
import { LINEAR_BUDGET, LossCheck, type LossFit } from '../scheduling/rebalancer/loss-fit.ts';
import { type Shortage, worstOf } from '../scheduling/rebalancer/memory-grade.ts';
import type { Mirror } from '../scheduling/scheduler/mirror.ts';
import { labelFilterKey } from '../store/indexes.ts';
import { PUBLIC_ROUTE } from '../store/route-keys.ts';
import type { ReadView } from '../store/types.ts';
import { growthText, ROBUST_MANAGERS, replaceText } from './lost-node.ts';
import { type ReplicationAdvice, replicationAdviceOf } from './replication-advice.ts';
import { freshContents } from './server-contents.ts';
import type { ServerData } from './server-data.ts';
import { type Doubt, doubt } from './server-doubts.ts';
import { type Peers, peerFinder, unitOf } from './server-peers.ts';
import { examine, type Facts, factsOf, hasVisitors, type Tie } from './server-ties.ts';

/** `mirror` is the scheduler's account. Without it, whether tasks fit on the other nodes is unknown. */
export type LossSource = Readonly<{
  store: ReadView;
  mirror: Mirror | undefined;
  /** The leader's view of Raft. Without it, a manager counts as reachable while its node is up. */
  members?: readonly MemberStatus[];
}>;

/** The consequences of losing one node. */
export type NodeLoss = Readonly<{
  /** The names of the services that would stop until someone acts, or for a long time. */
  services: readonly string[];
  /** Why services would stop or lose data. The order is that of their importance. */
  ties: readonly Tie[];
  /** The risks that could not be ruled out. */
  doubts: readonly Doubt[];
  /** The texts of the doubts about mounts whose storage Shoal cannot locate. */
  dataDoubts: readonly string[];
  /** The worst grade of the remaining nodes. Undefined if it is unknown. */
  memory: Readonly<{ grade: MemoryGrade; detail: string }> | undefined;
}>;

/** State that the evaluations of single nodes share. */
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
  gap: Doubt | undefined;
}>;

/** The facts, and the advice that is the same for all stacks. */
type StackFacts = Facts &
  Readonly<{
    advice: Readonly<{ quorum: string; replication: ReplicationAdvice }>;
    /** The ids of the services that were not searched for files outside their mounts. */
    unsearched: ReadonlySet<string>;
  }>;

/** The result for a stack, before the stacks that it connects to are considered. */
type Verdict = Readonly<{
  ties: readonly Tie[];
  doubts: readonly Doubt[];
  shortage: Shortage | undefined;
  isMeasured: boolean;
  /** Whether the stack runs nothing, and has no data. */
  isIdle: boolean;
}>;

/** The services of a stack, or one service without a stack, and the peers of each. */
type Unit = ReadonlyMap<Service, Peers>;

const MAX_DOUBTS = 3;
/** In a larger cluster, a request for some stacks plans only the loss of the nodes on which they run. */
const SMALL_CLUSTER_NODES = 100;
const MAX_REASONS = 100;
const MOUNT_DOUBTS: readonly DoubtCode[] = ['data-foreign', 'data-read', 'data-unlocated'];
const TOO_LARGE = doubt('cluster-too-large', {});
const CHANGED = doubt('cluster-changed', {});
const LOADING = doubt('leader-loading', {});

/** Returns the result for one stack, or for all that run something or have data, without the services that the caller cannot read. */
export async function serverLossOf(
  source: LossSource & ContentsDeps,
  caller: Caller,
  { stack, includesUnknown }: ListServerLossRequest,
  signal?: AbortSignal,
): Promise<StackServerLoss[]> {
  const { store } = source;
  const pause = pauseOf(source.clock, signal);
  const key = labelFilterKey(stack === '' ? STACK_LABEL : `${STACK_LABEL}=${stack}`);
  const isReadable = ({ spec }: Service) =>
    spec && can(caller, 'read', { kind: 'service', ...spec });
  const asked = store
    .byKey('service', 'label', key)
    .filter((service) => stack === '' || unitOf(service) === stack)
    .filter(isReadable);
  if (asked.length === 0) return [];
  const units = await withPeers(store, asked, pause);
  const services = [...units.values()].flatMap((unit) => [...unit.keys()]);
  const { contents, unsearched } = await freshContents(source, services, pause, signal);
  const plans = await plansFor(source, services, pause);
  const common = factsOf(store, plans.fits, source.members, contents);
  await pause();
  const advice = { quorum: quorumAdvice(common), replication: replicationAdviceOf(store) };
  const facts = { ...common, advice, unsearched };
  const verdicts = new Map<string, Verdict & Readonly<{ members: readonly Service[] }>>();
  for (const [name, unit] of units) {
    await pause();
    // The rules read the present tasks, so they also need the present services.
    const members = [...unit.keys()].flatMap(({ id }) => store.get('service', id) ?? []);
    const doubts = [...unit.values()].flatMap((peers) => peers.doubts);
    verdicts.set(name, { ...verdictOf(facts, plans, source.mirror, members, doubts), members });
  }
  const atRisk = unitsAtRisk(units, (name) => !survives(verdicts.get(name)));
  const results: StackServerLoss[] = [];
  for (const name of new Set(asked.map(unitOf))) {
    await pause();
    const verdict = verdicts.get(name);
    if (verdict === undefined || (verdict.isIdle && verdict.doubts.length === 0)) continue;
    const ofPeers = [...(units.get(name) ?? [])].flatMap(([service, peers]) =>
      peers.services
        .filter((other) => atRisk.has(unitOf(other)))
        .map((other) => (isReadable(other) ? nameOf(other) : 'a service outside of your scope'))
        .map((peer) => doubt('peer-at-risk', { service: nameOf(service), peer })),
    );
    const doubts = [...verdict.doubts, ...ofPeers];
    const result = resultOf(facts, verdict.members, { ...verdict, doubts });
    // A caller can take a result without servers to mean that the stack survives, so an unknown result needs a request.
    if (includesUnknown || result.servers.length > 0 || result.survives)
      results.push({ stack: name, ...result });
  }
  return results.sort((a, b) => (a.stack < b.stack ? -1 : 1));
}

function survives(verdict: Verdict | undefined): boolean {
  return verdict?.ties.length === 0 && verdict.doubts.length === 0 && !verdict.shortage;
}

/** Groups services by stack, and adds the stacks that they connect to, directly or through others. */
async function withPeers(
  view: ReadView,
  asked: readonly Service[],
  pause: Pause,
): Promise<Map<string, Unit>> {
  const peersOf = peerFinder(view);
  const groups = new Map<string, readonly Service[]>(Map.groupBy(asked, unitOf));
  const units = new Map<string, Unit>();
  // The loop also visits the entries that it adds.
  for (const [name, services] of groups) {
    await pause();
    const unit = new Map(services.map((service) => [service, peersOf(service)]));
    units.set(name, unit);
    for (const peer of [...unit.values()].flatMap((peers) => peers.services)) {
      const other = unitOf(peer);
      if (groups.has(other)) continue;
      const members = view.byKey('service', 'label', labelFilterKey(`${STACK_LABEL}=${other}`));
      groups.set(
        other,
        peer.spec?.labels[STACK_LABEL] ? members.filter((one) => unitOf(one) === other) : [peer],
      );
    }
  }
  return units;
}

/** Returns the stacks that are at risk themselves, and those that connect to one of them, directly or through others. */
function unitsAtRisk(
  units: ReadonlyMap<string, Unit>,
  isAtRisk: (name: string) => boolean,
): Set<string> {
  const edges = [...units].flatMap(([name, unit]) =>
    [...unit.values()].flatMap(({ services }) => services.map((peer) => ({ name, peer }))),
  );
  const clients = Map.groupBy(edges, ({ peer }) => unitOf(peer));
  const found = new Set([...units.keys()].filter(isAtRisk));
  for (const name of found) for (const client of clients.get(name) ?? []) found.add(client.name);
  return found;
}

/**
 * Returns a function that returns what the loss of a node would do, or has done if the node is down. It covers all services and
 * volumes, whether or not they belong to a stack. The function is valid until the store changes, and its calls share the passes
 * over the cluster. `includes` selects the services of the ties and the doubts.
 */
export function nodeLossesOf(
  { store, mirror, members }: LossSource,
  includes: (service: Service) => boolean = () => true,
): (nodeId: string) => NodeLoss {
  const check = mirror && new LossCheck(store, mirror);
  const runs = ({ id }: Service) =>
    Iterator.from(store.tasksOfService(id)).some(
      (task) => isActive(task) && task.status?.healthy && !isDown(store.get('node', task.nodeId)),
    );
  const survey = {
    facts: factsOf(store, new Map(), members),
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
    ...records.flatMap((copy) => servicesOf(store, copy)),
    ...volumes.flatMap((name) => store.byKey('service', 'volume', name)),
    ...([facts.proxies.length, facts.dns?.nodes.length].includes(1)
      ? store.byKey('service', 'route', PUBLIC_ROUTE)
      : []),
    ...(facts.floating.some(({ holderId }) => holderId === nodeId)
      ? [...store.all('service')].filter(hasVisitors)
      : []),
  ];
  const services = [...new Set(related)].flatMap((one) => [one, ...otherMembersOf(store, one)]);
  const found = examine(facts, [...new Set(services)].filter(includes));
  const ties = byImportance(found.ties.filter((tie) => tie.nodeId === nodeId));
  const doubts = [
    ...found.doubts.filter((one) => (one.nodeId ?? nodeId) === nodeId),
    ...(node && !fit ? [check ? TOO_LARGE : LOADING] : []),
    ...((fit?.preemptingPriority ?? -Infinity) > -Infinity ? [doubt('preempts', {})] : []),
  ];
  // A node that receives no task can lack memory already.
  const present = shortages.flatMap((one) => (one.nodeId === nodeId ? [] : one.shortage));
  const { grade = 'fits', detail = '' } = worstOf([...(fit?.shortages ?? []), ...present]) ?? {};
  const ofMounts = doubts.filter(({ code }) => MOUNT_DOUBTS.includes(code));
  const dataDoubts = [...new Set(ofMounts.map(({ text }) => text))];
  return { services: stoppedBy(ties), ties, doubts, dataDoubts, memory: fit && { grade, detail } };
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

function verdictOf(
  facts: StackFacts,
  { shortages, preemptingPriority, ...plans }: Plans,
  mirror: Mirror | undefined,
  services: readonly Service[],
  ofPeers: readonly Doubt[],
): Verdict {
  const { view, needed } = facts;
  const { members, ...found } = examine(facts, services);
  const running = members.filter(({ tasks }) => tasks.length > 0).map(({ service }) => service);
  const isIdle = running.length === 0 && members.every(({ data }) => data.length === 0);
  const ties = byImportance(found.ties.filter(({ nodeId }) => !isDown(view.get('node', nodeId))));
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
  const preempted = running.filter(({ id }) => (mirror?.priorityOf(id) ?? 0) < preemptingPriority);
  const { holderNodeId } = view.cluster()?.backupStatus ?? {};
  const doubts = [
    ...found.doubts,
    ...running
      .filter(({ id }) => facts.unsearched.has(id))
      .map((one) => doubt('files-unsearched', { service: nameOf(one) })),
    ...(holderNodeId === undefined && ties.some(({ data }) => data?.backupAtMs)
      ? [doubt('backups-unlocated', {})]
      : []),
  ];
  const verdict = { ties, doubts, shortage, isMeasured: !gap && !unmeasured, isIdle };
  if (isIdle && doubts.length === 0) return verdict;
  doubts.push(...ofPeers, ...(gap ? [gap] : []));
  doubts.push(...preempted.map((one) => doubt('preempted', { service: nameOf(one) })));
  // These doubts would only distract from a definite result.
  if (survives(verdict)) {
    if (needed[0]) doubts.push(doubt('no-quorum', { node: hostnameOf(view, needed[0]) }));
    else if (unmeasured) doubts.push(doubt('not-measured', { service: nameOf(unmeasured) }));
  }
  return verdict;
}

function resultOf(
  facts: StackFacts,
  services: readonly Service[],
  verdict: Verdict,
): Omit<StackServerLoss, 'stack'> {
  const { ties, doubts, shortage, isMeasured } = verdict;
  const servers = [...Map.groupBy(ties, ({ nodeId }) => nodeId)]
    .map(([nodeId, own]) => serverOf(facts.view, nodeId, own))
    .sort((a, b) => b.data.length - a.data.length || (a.hostname < b.hostname ? -1 : 1));
  return {
    survives: survives(verdict),
    reasons: reasonsOf(verdict),
    servers,
    doubts: [...new Set(doubts.map(({ text }) => text))].slice(0, MAX_DOUBTS),
    memory: shortage?.grade ?? (isMeasured ? 'fits' : 'unknown'),
    memoryDetail: shortage?.detail ?? '',
    advice: ties[0]
      ? adviceFor(facts, services, ties, ties[0])
      : generalAdvice(facts, services, verdict),
  };
}

function reasonsOf({ ties, doubts, shortage }: Verdict): LossReason[] {
  const all: Partial<LossReason>[] = [
    ...(shortage ? [{ code: shortage.grade }] : []),
    ...ties.map(({ cause, service, nodeId, data }) => ({
      code: cause,
      service,
      nodeId,
      storage: data?.name ?? '',
    })),
    ...doubts,
  ];
  const reasons = all.map(({ code = '', service = '', nodeId = '', storage = '' }) => ({
    code,
    service,
    nodeId,
    storage,
  }));
  return [...new Map(reasons.map((one) => [JSON.stringify(one), one])).values()].slice(
    0,
    MAX_REASONS,
  );
}

function byImportance(ties: readonly Tie[]): Tie[] {
  return ties.toSorted((a, b) => LOSS_CAUSES.indexOf(a.cause) - LOSS_CAUSES.indexOf(b.cause));
}

function stoppedBy(ties: readonly Tie[]): string[] {
  return [...new Set(ties.flatMap(({ service, continues }) => (continues ? [] : service)))].sort();
}

function serverOf(view: ReadView, nodeId: string, ties: readonly Tie[]): CriticalServer {
  const data = ties.flatMap((tie) => tie.data ?? []).filter(({ isEmpty }) => !isEmpty);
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
    ...(holdsBackups(view, nodeId) && { holdsBackups: true }),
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
  if (ties.some((tie) => tie.data?.kind === 'volume' && holdsBackups(view, tie.nodeId)))
    return 'store the backups outside of your servers, with "shoal backup schedule" and another --to';
  if (voters < ROBUST_MANAGERS)
    return lacksBackups && ties.some((tie) => tie.cause === 'volume')
      ? 'schedule backups with "shoal backup schedule"'
      : facts.advice.quorum;
  if (cause === 'volume' && isConverting(view)) return 'wait for the conversion of volumes';
  const user = services.find((one) => nameOf(one) === service);
  const obstacle = cause === 'volume' && facts.advice.replication(user, data?.name ?? '');
  if (obstacle) return obstacle;
  const isReplicating = services.some(({ spec }) => clusterMounts(spec?.task).length > 0);
  const advice: Record<LossCause, string> = {
    quorum: facts.advice.quorum,
    copy: `see in "shoal volume ls" why volume ${data?.name} lacks its second copy`,
    volume: isReplicating
      ? `see in "shoal stack diff" why volume ${data?.name} is not replicated`
      : runsOnOneNode(user?.spec) || !data?.isOnlyCopy
        ? 'add "x-replicate: true" to the Compose file, and deploy it'
        : `deploy with "x-copies: one" on volume ${data.name}, and then again with "x-replicate: true" in the Compose file`,
    path: `use a named volume instead of the host path that ${service} writes to`,
    files: `mount a named volume for ${data?.name}, because each new task starts without those files`,
    left: isHostPath(data?.name ?? '')
      ? `save or delete the files in ${data?.name} on ${hostnameOf(view, data?.nodeId ?? '')}, which ${service} no longer uses`
      : `see in "shoal volume ls" the copy of ${data?.name} that ${service} no longer uses`,
    replicas: `each replica of ${service} has its own data, so ${data?.backupAtMs ? 'keep its' : 'schedule'} backups${cause === 'replicas' && !facts.advice.replication(user, data?.name ?? '') ? ' or run one replica with "x-replicate: true"' : ''}`,
    delay: `shorten the time in the label ${PARTITION_LABEL} of ${service}, which delays the replacement of its task`,
    restart: `give ${service} a restart policy, so that its task is replaced`,
    image: `wait until a second node has the image of ${service}, or push it to a registry`,
    room: `make room for ${service} on another node: ${refusal}`,
    proxy:
      'run the proxy on more nodes, by changing its constraints with "shoal route proxy update"',
    address: 'see in "shoal dns ls" why the records have the address of only one server',
    'floating-address':
      'add a node that can hold the floating address: it needs the same network or provider, and a working proxy',
    members: `run the replicas of ${service} on separate nodes`,
    placement: `let another active node meet the constraints of ${service}`,
  };
  return advice[cause];
}

function quorumAdvice({ view, voters, unreachable }: Facts): string {
  if (unreachable !== undefined)
    return `run "shoal doctor" on ${hostnameOf(view, unreachable)}, whose manager does not respond to the leader`;
  const lost = view.byKey('node', 'raft', 'member').find(isDown);
  if (lost !== undefined) return replaceText(view, lost.id);
  return `to have three managers, ${growthText(view, Math.max(1, ROBUST_MANAGERS - voters))}`;
}

/** Returns the advice for a stack that depends on no single server. */
function generalAdvice(
  facts: StackFacts,
  services: readonly Service[],
  { shortage, doubts }: Verdict,
): string {
  if (facts.needed.length > 0) return facts.advice.quorum;
  if (shortage !== undefined) return 'add a node, or scale a service down';
  const unobserved = doubts.find(({ code }) => code === 'peers-unobserved');
  if (unobserved)
    return `run "shoal service restart ${unobserved.service}", so that its lookups are seen`;
  return facts.floating.length === 0 &&
    services.some(({ spec }) => routesOfSpec(spec).some(isPublic))
    ? 'visitors of a lost server can wait for minutes: unless a load balancer checks the servers, add a floating address with "shoal address add"'
    : '';
}
