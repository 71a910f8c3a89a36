import { nodeState } from '../shared/dashboard/node-state.ts';
import { causeText } from '../shared/dashboard/problem-text.ts';
import {
  compareNames,
  type Level,
  type NameOf,
  observedTask,
  reasonOf,
  type TaskRow,
} from '../shared/dashboard/tasks.ts';
import type { NodeLoadJson, TaskSummaryJson } from '../shared/docker/api/extensions.ts';
import type { OperationJson } from '../shared/docker/api/operations.ts';
import type { ProblemJson } from '../shared/docker/api/problems.ts';
import type { PortJson } from '../shared/docker/api/service-spec.ts';
import type { NodeJson, ServiceJson, TaskJson } from '../shared/docker/api/swarm.ts';
import { withoutDigest } from '../shared/docker/reference.ts';
import { STACK_LABEL } from '../shared/labels/names.ts';
import { routesOf } from '../shared/model/http/routes.ts';
import { completions } from '../shared/model/jobs/completions.ts';
import { hostAddressesOf } from '../shared/model/network/port-address.ts';
import { isEnded } from '../shared/model/replica/task.ts';
import { expectedTasks } from '../shared/model/service/expected-tasks.ts';
import { updateObstacle } from '../shared/model/service/waiting.ts';
import { isUnplaced as hasNoNode, taskJsonReason } from '../shared/reasons/read.ts';
import { type Address, addressesOf } from './addresses.ts';

export type ServiceRow = Readonly<{
  id: string;
  name: string;
  /** The stack that the service belongs to, or empty. */
  stack: string;
  image: string;
  /** Published ports, such as `8080:80`. */
  ports: readonly string[];
  addresses: readonly Address[];
  /** The memory limit of each task, or 0 without a limit. */
  memoryLimitBytes: number;
  updatedAt: string;
  kind: 'replicated' | 'global' | 'job';
  running: number;
  wanted: number;
  /** The number of tasks that should be running now. Unlike `wanted`, it excludes those that have finished. */
  expected: number;
  level: Level;
  /** The cause of the service's most severe problem, or empty. */
  reason: string;
  /** Why tasks are missing or the update is paused, as long as that is not a problem. Otherwise empty. */
  delay: string;
  /** Why the managers delay the service's update, or empty. */
  updateProblem: string;
  /** Why a task that has to move to another node keeps running, or empty. */
  moveProblem: string;
  canRollBack: boolean;
}>;

export type NodeRow = Readonly<{
  id: string;
  name: string;
  address: string;
  role: string;
  /** The state for display, such as `ready`, `down` or `draining`. */
  state: string;
  isReady: boolean;
  availability: string;
  /** The reason why the node's drain is still waiting, or empty. */
  drainProgress: string;
  level: Level;
  reason: string;
  tasks: number;
  /** Fractions of the node's resources that tasks reserve. Undefined if the node has not reported its capacity. */
  cpuShare: number | undefined;
  memoryShare: number | undefined;
  /** Fractions of the node's resources that are in use. Undefined if the node does not report its load. */
  cpuLoad: number | undefined;
  memoryLoad: number | undefined;
  account: NodeLoadJson['Account'];
  cpus: number;
  memoryBytes: number;
  labels: readonly string[];
  version: string;
}>;

export type Cluster = Readonly<{
  services: readonly ServiceRow[];
  nodes: readonly NodeRow[];
  nameOf: NameOf;
  /** The managers' list of problems, most severe first. */
  problems: readonly ProblemJson[];
  operations: readonly OperationJson[];
  /** The HTTPS port of the proxies. Undefined if no service has a route. */
  httpsPort: number | undefined;
}>;

type Reports = Readonly<{
  loads?: readonly NodeLoadJson[];
  problems?: readonly ProblemJson[];
  operations?: readonly OperationJson[];
  httpsPort?: number | undefined;
}>;

const PAUSED_UPDATE_STATES = new Set(['paused', 'rollback_paused']);

export function taskOf(task: TaskJson): TaskRow {
  const { State, Err, Message, Timestamp } = task.Status;
  const reserved = task.Spec.Resources?.Reservations;
  return {
    id: task.ID,
    serviceId: task.ServiceID ?? '',
    nodeId: task.NodeID ?? '',
    slot: task.Slot ?? 0,
    step: task.PreStartStep,
    state: State,
    isWanted: !isEnded(task.DesiredState),
    reason: reasonOf(State, Err, Message),
    ...(hasNoNode(taskJsonReason(task.Status)) && { isUnplaced: true }),
    atMs: Date.parse(Timestamp),
    nanoCpus: reserved?.NanoCPUs ?? 0,
    memoryBytes: reserved?.MemoryBytes ?? 0,
    containerId: task.Status.ContainerStatus?.ContainerID ?? '',
  };
}

/** Builds the view model for the lists of services and nodes. */
export function clusterOf(
  services: readonly ServiceJson[],
  nodes: readonly NodeJson[],
  summary: Omit<TaskSummaryJson, 'NodesVersion'>,
  { loads = [], problems = [], operations = [], httpsPort }: Reports = {},
): Cluster {
  const loadOf = new Map(loads.map((load) => [load.NodeID, load]));
  const usageOf = new Map(summary.Nodes.map((usage) => [usage.NodeID, usage]));
  const shortageOf = new Map(summary.Problems.map(({ ServiceID, Reason }) => [ServiceID, Reason]));
  // The most severe problem of an object comes first in the list, so it is set last.
  const causes = new Map(
    faultsOf(problems)
      .map((one) => [one.Object.ID, causeText(one)] as const)
      .reverse(),
  );
  const drains = operations.filter(({ Kind }) => Kind === 'drain');
  const progressOf = new Map(drains.map((one) => [one.Object?.ID, one.Progress || 'in progress']));
  const serviceRows = services
    .map((one) =>
      serviceRow(one, causes.get(one.ID) ?? '', shortageOf.get(one.ID) ?? '', httpsPort),
    )
    .sort(byLevelAndName);
  const nodeRows = nodes
    .map((node) =>
      nodeRow(node, {
        cause: causes.get(node.ID) ?? '',
        drainProgress: progressOf.get(node.ID) ?? '',
        usage: usageOf.get(node.ID),
        load: loadOf.get(node.ID),
      }),
    )
    .sort(byLevelAndName);
  const names = new Map([...serviceRows, ...nodeRows].map(({ id, name }) => [id, name]));
  return {
    services: serviceRows,
    nodes: nodeRows,
    nameOf: (id) => names.get(id),
    problems,
    operations,
    httpsPort,
  };
}

/** Returns the problems without those that are only advice. */
export function faultsOf(problems: readonly ProblemJson[] = []): ProblemJson[] {
  return problems.filter(({ Severity }) => Severity !== 'info');
}

/** Returns a task with the state `unknown` if its node is down. */
export function shownTask(task: TaskRow, { nodes }: Cluster): TaskRow {
  return observedTask(
    task,
    nodes.some(({ id, state }) => id === task.nodeId && state === 'down'),
  );
}

/** Reports whether the scheduler has found no node for a task. */
export function isUnplaced(task: TaskRow): boolean {
  const { state, isWanted, serviceId } = task;
  return state === 'pending' && isWanted && task.isUnplaced === true && serviceId !== '';
}

/** Sort order that puts unhealthy objects first. */
const ORDER: Readonly<Record<Level, number>> = { bad: 0, busy: 1, ok: 2, off: 2 };

function byLevelAndName(a: ServiceRow | NodeRow, b: ServiceRow | NodeRow): number {
  return ORDER[a.level] - ORDER[b.level] || compareNames(a.name, b.name);
}

function serviceRow(
  service: ServiceJson,
  reason: string,
  shortage: string,
  httpsPort: number | undefined,
): ServiceRow {
  const { Spec, ServiceStatus, UpdateStatus } = service;
  const { RunningTasks: running = 0, DesiredTasks: wanted = 0 } = ServiceStatus ?? {};
  const expected = expectedTasks(service);
  const kind = Spec.Mode.Replicated ? 'replicated' : Spec.Mode.Global ? 'global' : 'job';
  const job = completions(service);
  const isShort = job === undefined ? running < expected : job.done < job.total;
  const delay = PAUSED_UPDATE_STATES.has(UpdateStatus?.State ?? '')
    ? (UpdateStatus?.Message ?? 'the update is paused')
    : isShort
      ? service.AllocationError || shortage
      : '';
  const updateProblem = updateObstacle(service) ?? '';
  const moveProblem = service.MoveProblem ?? '';
  const isWaiting = delay !== '' || updateProblem !== '' || moveProblem !== '';
  const isMoving = running !== expected || UpdateStatus?.State === 'updating' || isWaiting;
  return {
    id: service.ID,
    name: Spec.Name,
    stack: Spec.Labels?.[STACK_LABEL] ?? '',
    image: imageName(Spec.TaskTemplate.ContainerSpec?.Image ?? ''),
    ports: (service.Endpoint?.Ports ?? []).map(portText),
    addresses: routesOf(Spec.Labels ?? {}).flatMap(({ hosts, path }) =>
      addressesOf(hosts, path, httpsPort),
    ),
    memoryLimitBytes: Spec.TaskTemplate.Resources?.Limits?.MemoryBytes ?? 0,
    updatedAt: service.UpdatedAt ?? '',
    kind,
    running,
    wanted,
    expected,
    level: reason !== '' ? 'bad' : isMoving ? 'busy' : running === 0 ? 'off' : 'ok',
    reason,
    delay: reason === '' ? delay : '',
    updateProblem,
    moveProblem,
    canRollBack: service.PreviousSpec !== undefined,
  };
}

/** Returns the reasons why a service has not reached its desired state yet. */
export function delaysOf({ delay, updateProblem, moveProblem }: ServiceRow): string[] {
  return [delay, updateProblem, moveProblem && `cannot move yet: ${moveProblem}`].filter(Boolean);
}

function portText({ Name, PublishedPort, TargetPort, Protocol }: PortJson): string {
  const protocol = Protocol === undefined || Protocol === 'tcp' ? '' : `/${Protocol}`;
  const ports = `${PublishedPort ? `${PublishedPort}:` : ''}${TargetPort}${protocol}`;
  const addresses = hostAddressesOf({ name: Name });
  return addresses.length === 0 ? ports : `${ports} on ${addresses.join(' and ')}`;
}

type NodeFacts = Readonly<{
  /** The cause of the node's most severe problem, or empty. */
  cause: string;
  /** Empty without a drain in progress. Undefined if the daemon does not report its operations. */
  drainProgress: string;
  usage: TaskSummaryJson['Nodes'][number] | undefined;
  load: NodeLoadJson | undefined;
}>;

function nodeRow(node: NodeJson, { cause, drainProgress, usage, load }: NodeFacts): NodeRow {
  const { Spec, Status, Description, ManagerStatus } = node;
  const { NanoCPUs = 0, MemoryBytes = 0 } = Description.Resources ?? {};
  const isReady = Status.State === 'ready';
  const state = nodeState(node, drainProgress !== '');
  return {
    id: node.ID,
    name: Description.Hostname || node.ID.slice(0, 12),
    address: Status.Addr ?? '',
    role: ManagerStatus?.Leader ? 'leader' : Spec.Role,
    state,
    isReady,
    availability: Spec.Availability,
    drainProgress,
    level: cause !== '' ? 'bad' : (NODE_LEVELS[state] ?? 'busy'),
    reason: cause || (Status.Message ?? ''),
    tasks: usage?.Tasks ?? 0,
    cpuShare: share(usage?.NanoCPUs ?? 0, NanoCPUs),
    memoryShare: share(usage?.MemoryBytes ?? 0, MemoryBytes),
    cpuLoad: isReady ? load?.CPU : undefined,
    memoryLoad: isReady ? load?.Memory : undefined,
    account: load?.Account,
    cpus: NanoCPUs / 1e9,
    memoryBytes: MemoryBytes,
    labels: Object.entries(Spec.Labels ?? {}).map(([key, value]) => `${key}=${value}`),
    version: Description.Engine?.EngineVersion ?? '',
  };
}

const NODE_LEVELS: Readonly<Record<string, Level>> = {
  ready: 'ok',
  down: 'bad',
  paused: 'off',
  drained: 'off',
};

function share(part: number, all: number): number | undefined {
  return all === 0 ? undefined : part / all;
}

/** Shortens an image reference by removing its digest and the default registry prefix. */
export function imageName(image: string): string {
  return withoutDigest(image).replace(/^docker\.io\/(library\/)?/, '');
}
