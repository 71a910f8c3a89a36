import type { NodeLoadJson } from '../shared/docker/api/extensions.ts';
import type { PortJson } from '../shared/docker/api/service-spec.ts';
import type { NodeJson, ServiceJson, TaskJson } from '../shared/docker/api/swarm.ts';
import { withoutDigest } from '../shared/docker/reference.ts';
import { STACK_LABEL } from '../shared/labels/names.ts';

/** The health of an object. `bad` needs attention, and `busy` is still converging to the desired state. */
export type Level = 'ok' | 'busy' | 'bad' | 'off';

/** The task fields that the dashboard keeps, about a tenth of the API object. */
export type Task = Readonly<{
  id: string;
  serviceId: string;
  nodeId: string;
  slot: number;
  state: string;
  isWanted: boolean;
  /** The reason why the task failed or is pending. */
  reason: string;
  at: string;
  cpus: number;
  memoryBytes: number;
  /** Empty until the task has a container. */
  containerId: string;
}>;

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
  tasks: readonly Task[];
  services: readonly ServiceRow[];
  nodes: readonly NodeRow[];
  tasksOfService: ReadonlyMap<string, readonly Task[]>;
  tasksOfNode: ReadonlyMap<string, readonly Task[]>;
  /** Service and node names by ID, for displaying tasks. */
  names: ReadonlyMap<string, string>;
}>;

const ENDED = new Set(['complete', 'shutdown', 'failed', 'rejected', 'remove', 'orphaned']);
const FAILED = new Set(['failed', 'rejected', 'orphaned']);
const PAUSED_UPDATE_STATES = new Set(['paused', 'rollback_paused']);

export function taskOf(task: TaskJson): Task {
  const { State, Err, Message, Timestamp } = task.Status;
  const reserved = task.Spec.Resources?.Reservations;
  return {
    id: task.ID,
    serviceId: task.ServiceID ?? '',
    nodeId: task.NodeID ?? '',
    slot: task.Slot ?? 0,
    state: State,
    isWanted: !ENDED.has(task.DesiredState),
    reason: Err ?? (State === 'pending' || FAILED.has(State) ? (Message ?? '') : ''),
    at: Timestamp,
    cpus: (reserved?.NanoCPUs ?? 0) / 1e9,
    memoryBytes: reserved?.MemoryBytes ?? 0,
    containerId: task.Status.ContainerStatus?.ContainerID ?? '',
  };
}

/** Builds the view model for all lists. Takes about 10 ms for 1,000 services and 10,000 tasks. */
export function clusterOf(
  services: readonly ServiceJson[],
  nodes: readonly NodeJson[],
  tasks: readonly Task[],
  loads: readonly NodeLoadJson[] = [],
): Cluster {
  const loadOf = new Map(loads.map((load) => [load.NodeID, load]));
  const tasksOfService = Map.groupBy(tasks, ({ serviceId }) => serviceId);
  const tasksOfNode = Map.groupBy(tasks, ({ nodeId }) => nodeId);
  const serviceRows = services
    .map((service) => serviceRow(service, tasksOfService.get(service.ID) ?? []))
    .sort((a, b) => ORDER[a.level] - ORDER[b.level] || byName(a, b));
  const nodeRows = nodes
    .map((node) => nodeRow(node, tasksOfNode.get(node.ID) ?? [], loadOf.get(node.ID)))
    .sort((a, b) => ORDER[a.level] - ORDER[b.level] || byName(a, b));
  return {
    tasks,
    services: serviceRows,
    nodes: nodeRows,
    tasksOfService,
    tasksOfNode,
    names: new Map([...serviceRows, ...nodeRows].map(({ id, name }) => [id, name])),
  };
}

/** Sort order that puts unhealthy objects first. */
const ORDER: Readonly<Record<Level, number>> = { bad: 0, busy: 1, ok: 2, off: 2 };

const collator = new Intl.Collator('en', { numeric: true });
const byName = (a: { name: string }, b: { name: string }) => collator.compare(a.name, b.name);

function serviceRow(service: ServiceJson, tasks: readonly Task[]): ServiceRow {
  const { Spec, ServiceStatus, UpdateStatus } = service;
  const { RunningTasks: running = 0, DesiredTasks: wanted = 0 } = ServiceStatus ?? {};
  const isStopped = PAUSED_UPDATE_STATES.has(UpdateStatus?.State ?? '');
  const reason = isStopped
    ? (UpdateStatus?.Message ?? 'the update is paused')
    : running < wanted
      ? service.AllocationError || unavailableReason(tasks)
      : '';
  const isOff = wanted === 0 && running === 0;
  const isMoving = running !== wanted || UpdateStatus?.State === 'updating';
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
    canRollBack: service.PreviousSpec !== undefined,
  };
}

/** Explains missing replicas with the most common reason among pending tasks, or else with the latest task failure. */
function unavailableReason(tasks: readonly Task[]): string {
  const waiting = tasks.filter(({ state, isWanted, reason }) => {
    return isWanted && state === 'pending' && reason !== '';
  });
  const counts = [...Map.groupBy(waiting, ({ reason }) => reason)];
  const [mostCommon] = counts.sort(([, a], [, b]) => b.length - a.length);
  if (mostCommon !== undefined) return `${mostCommon[1].length} pending: ${mostCommon[0]}`;
  const failures = tasks.filter(({ state, reason }) => FAILED.has(state) && reason !== '');
  const last = failures.reduce<Task | undefined>(
    (latest, task) => (latest === undefined || task.at > latest.at ? task : latest),
    undefined,
  );
  return last === undefined ? '' : `last task ${last.state}: ${last.reason}`;
}

function portText({ PublishedPort, TargetPort, Protocol }: PortJson): string {
  const protocol = Protocol === undefined || Protocol === 'tcp' ? '' : `/${Protocol}`;
  return `${PublishedPort ? `${PublishedPort}:` : ''}${TargetPort}${protocol}`;
}

function nodeRow(node: NodeJson, tasks: readonly Task[], load?: NodeLoadJson): NodeRow {
  const { Spec, Status, Description, ManagerStatus } = node;
  const held = tasks.filter(({ state }) => !ENDED.has(state));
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
    tasks: held.length,
    cpuShare: share(held, ({ cpus }) => cpus, NanoCPUs / 1e9),
    memoryShare: share(held, ({ memoryBytes }) => memoryBytes, MemoryBytes),
    cpuLoad: isReady ? load?.CPU : undefined,
    memoryLoad: isReady ? load?.Memory : undefined,
    cpus: NanoCPUs / 1e9,
    memoryBytes: MemoryBytes,
    labels: Object.entries(Spec.Labels ?? {}).map(([key, value]) => `${key}=${value}`),
    version: Description.Engine?.EngineVersion ?? '',
  };
}

const STATES: Readonly<Record<string, string>> = { drain: 'drained', pause: 'paused' };

function share(tasks: readonly Task[], of: (task: Task) => number, all: number) {
  return all === 0 ? undefined : tasks.reduce((sum, task) => sum + of(task), 0) / all;
}

/** Shortens an image reference by removing its digest and the default registry prefix. */
export function imageName(image: string): string {
  return withoutDigest(image).replace(/^docker\.io\/(library\/)?/, '');
}

/** Sorts tasks. Tasks that should be running come first, by service and slot. The others follow, newest first. */
export function sortedTasks(tasks: readonly Task[], names: ReadonlyMap<string, string>): Task[] {
  const name = ({ serviceId }: Task) => names.get(serviceId) ?? serviceId;
  const byNameAndSlot = (a: Task, b: Task) => collator.compare(name(a), name(b)) || a.slot - b.slot;
  const byAge = (a: Task, b: Task) => (a.at < b.at ? 1 : a.at > b.at ? -1 : 0);
  return [
    ...tasks.filter(({ isWanted }) => isWanted).sort(byNameAndSlot),
    ...tasks.filter(({ isWanted }) => !isWanted).sort(byAge),
  ];
}

export function taskLevel({ state, isWanted }: Task): Level {
  if (FAILED.has(state)) return 'bad';
  if (!isWanted || ENDED.has(state)) return 'off';
  return state === 'running' ? 'ok' : 'busy';
}
