import {
  compareNames,
  isEnded,
  type Level,
  type NameOf,
  reasonOf,
  type TaskRow,
} from '../shared/dashboard/tasks.ts';
import type { NodeLoadJson, TaskSummaryJson } from '../shared/docker/api/extensions.ts';
import type { PortJson } from '../shared/docker/api/service-spec.ts';
import type { NodeJson, ServiceJson, TaskJson } from '../shared/docker/api/swarm.ts';
import { withoutDigest } from '../shared/docker/reference.ts';
import { STACK_LABEL } from '../shared/labels/names.ts';
import { hostAddressesOf } from '../shared/model/network/port-address.ts';
import { finishesOnSuccess } from '../shared/model/service/lifecycle.ts';
import { updateObstacle } from '../shared/model/service/waiting.ts';

export type ServiceRow = Readonly<{
  id: string;
  name: string;
  /** The stack that the service belongs to, or empty. */
  stack: string;
  image: string;
  /** Published ports, such as `8080:80`. */
  ports: readonly string[];
  updatedAt: string;
  kind: 'replicated' | 'global' | 'job';
  running: number;
  wanted: number;
  level: Level;
  /** The reason why the service is not running as desired, or empty. */
  reason: string;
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
  /** The state for display, such as `ready`, `down` or `drained`. */
  state: string;
  availability: string;
  level: Level;
  reason: string;
  tasks: number;
  /** Fractions of the node's resources that tasks reserve. Undefined if the node has not reported its capacity. */
  cpuShare: number | undefined;
  memoryShare: number | undefined;
  /** Fractions of the node's resources that are in use. Undefined if the node does not report its load. */
  cpuLoad: number | undefined;
  memoryLoad: number | undefined;
  cpus: number;
  memoryBytes: number;
  labels: readonly string[];
  version: string;
}>;

export type Cluster = Readonly<{
  services: readonly ServiceRow[];
  nodes: readonly NodeRow[];
  nameOf: NameOf;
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
  summary: TaskSummaryJson,
  loads: readonly NodeLoadJson[] = [],
): Cluster {
  const loadOf = new Map(loads.map((load) => [load.NodeID, load]));
  const usageOf = new Map(summary.Nodes.map((usage) => [usage.NodeID, usage]));
  const problemOf = new Map(summary.Problems.map(({ ServiceID, Reason }) => [ServiceID, Reason]));
  const serviceRows = services
    .map((service) => serviceRow(service, problemOf.get(service.ID) ?? ''))
    .sort(byLevelAndName);
  const nodeRows = nodes
    .map((node) => nodeRow(node, usageOf.get(node.ID), loadOf.get(node.ID)))
    .sort(byLevelAndName);
  const names = new Map([...serviceRows, ...nodeRows].map(({ id, name }) => [id, name]));
  return { services: serviceRows, nodes: nodeRows, nameOf: (id) => names.get(id) };
}

/** Sort order that puts unhealthy objects first. */
const ORDER: Readonly<Record<Level, number>> = { bad: 0, busy: 1, ok: 2, off: 2 };

function byLevelAndName(a: ServiceRow | NodeRow, b: ServiceRow | NodeRow): number {
  return ORDER[a.level] - ORDER[b.level] || compareNames(a.name, b.name);
}

function serviceRow(service: ServiceJson, problem: string): ServiceRow {
  const { Spec, ServiceStatus, UpdateStatus } = service;
  const { RunningTasks: running = 0, DesiredTasks: wanted = 0 } = ServiceStatus ?? {};
  const isStopped = PAUSED_UPDATE_STATES.has(UpdateStatus?.State ?? '');
  const reason = isStopped
    ? (UpdateStatus?.Message ?? 'the update is paused')
    : running < wanted
      ? service.AllocationError || problem
      : '';
  const hasFinished =
    (ServiceStatus?.CompletedTasks ?? 0) >= wanted &&
    finishesOnSuccess(Spec.Labels, Spec.EndpointSpec?.Ports);
  const isOff = running === 0 && (wanted === 0 || hasFinished);
  const updateProblem = updateObstacle(service) ?? '';
  const moveProblem = service.MoveProblem ?? '';
  const isWaiting = updateProblem !== '' || moveProblem !== '';
  const isMoving =
    (running !== wanted && !isOff) || UpdateStatus?.State === 'updating' || isWaiting;
  return {
    id: service.ID,
    name: Spec.Name,
    stack: Spec.Labels?.[STACK_LABEL] ?? '',
    image: imageName(Spec.TaskTemplate.ContainerSpec?.Image ?? ''),
    ports: (service.Endpoint?.Ports ?? []).map(portText),
    updatedAt: service.UpdatedAt ?? '',
    kind: Spec.Mode.Replicated ? 'replicated' : Spec.Mode.Global ? 'global' : 'job',
    running,
    wanted,
    level: reason !== '' ? 'bad' : isMoving ? 'busy' : isOff ? 'off' : 'ok',
    reason,
    updateProblem,
    moveProblem,
    canRollBack: service.PreviousSpec !== undefined,
  };
}

/** Returns the reasons for which the managers delay the stop of a service's tasks. */
export function delaysOf({ updateProblem, moveProblem }: ServiceRow): string[] {
  return [updateProblem, moveProblem && `cannot move yet: ${moveProblem}`].filter(Boolean);
}

function portText({ Name, PublishedPort, TargetPort, Protocol }: PortJson): string {
  const protocol = Protocol === undefined || Protocol === 'tcp' ? '' : `/${Protocol}`;
  const ports = `${PublishedPort ? `${PublishedPort}:` : ''}${TargetPort}${protocol}`;
  const addresses = hostAddressesOf({ name: Name });
  return addresses.length === 0 ? ports : `${ports} on ${addresses.join(' and ')}`;
}

function nodeRow(
  node: NodeJson,
  usage?: TaskSummaryJson['Nodes'][number],
  load?: NodeLoadJson,
): NodeRow {
  const { Spec, Status, Description, ManagerStatus } = node;
  const { NanoCPUs = 0, MemoryBytes = 0 } = Description.Resources ?? {};
  const isCutOff = ManagerStatus !== undefined && ManagerStatus.Reachability !== 'reachable';
  const isReady = Status.State === 'ready';
  const isActive = Spec.Availability === 'active';
  return {
    id: node.ID,
    name: Description.Hostname || node.ID.slice(0, 12),
    address: Status.Addr ?? '',
    role: ManagerStatus?.Leader ? 'leader' : Spec.Role,
    state: !isReady
      ? Status.State
      : isActive
        ? 'ready'
        : (STATES[Spec.Availability] ?? Spec.Availability),
    availability: Spec.Availability,
    level: !isReady || isCutOff ? 'bad' : isActive ? 'ok' : 'off',
    reason:
      Status.Message || (isReady && isCutOff ? 'the manager on this node is unreachable' : ''),
    tasks: usage?.Tasks ?? 0,
    cpuShare: share(usage?.NanoCPUs ?? 0, NanoCPUs),
    memoryShare: share(usage?.MemoryBytes ?? 0, MemoryBytes),
    cpuLoad: isReady ? load?.CPU : undefined,
    memoryLoad: isReady ? load?.Memory : undefined,
    cpus: NanoCPUs / 1e9,
    memoryBytes: MemoryBytes,
    labels: Object.entries(Spec.Labels ?? {}).map(([key, value]) => `${key}=${value}`),
    version: Description.Engine?.EngineVersion ?? '',
  };
}

const STATES: Readonly<Record<string, string>> = { drain: 'drained', pause: 'paused' };

function share(part: number, all: number): number | undefined {
  return all === 0 ? undefined : part / all;
}

/** Shortens an image reference by removing its digest and the default registry prefix. */
export function imageName(image: string): string {
  return withoutDigest(image).replace(/^docker\.io\/(library\/)?/, '');
}
