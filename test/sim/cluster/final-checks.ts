import { AssignmentIndex } from '../../../manager/nodes/dispatcher/assignments.ts';
import type { ReadView } from '../../../manager/store/types.ts';
import {
  NodeAvailability,
  NodeState,
  type Service,
  type Task,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { isJob } from '../../../shared/model/jobs/jobs.ts';
import { replicasOf } from '../../../shared/model/service/replicas.ts';
import { silent, whole } from '../../manager/nodes/dispatcher/full-assignments.ts';
import type { Cluster } from './nemesis.ts';
import { nameOf, type Observer } from './observer.ts';
import {
  isSchedulable,
  meets,
  nodesWithCapacity,
  placeOf,
  reservesResources,
  shallRun,
  stateOf,
} from './placement.ts';
import type { Breach } from './world.ts';

type Faults = Generator<readonly [rule: string, detail: string]>;

const SPECS = 'equals the specs';
const isPending = (task: Task): boolean => stateOf(task) === TaskState.PENDING;

/** Yields each difference between the cluster's state and its specs. */
export function* differences({ agents, managers }: Cluster, observer: Observer): Generator<Breach> {
  const view = observer.store;
  const about = (subject: string, faults: Faults) =>
    faults.map(([rule, detail]) => ({ rule, subject, detail }));
  for (const task of view.all('task')) yield* about(task.serviceName, ofTask(view, task));
  for (const service of view.all('service')) {
    const tasks = [...view.tasksOfService(service.id)].filter(shallRun);
    const faults = isJob(service.spec)
      ? ofJob(observer, service, tasks)
      : ofService(view, service, tasks);
    yield* about(service.spec?.name ?? '', faults);
    yield* about(service.spec?.name ?? '', ofPriority(view, service, tasks.find(isPending)));
  }
  const index = new AssignmentIndex(view, silent);
  for (const { host, containers, assignedKeys } of agents) {
    if (view.get('node', host) !== undefined) {
      const full = whole(index, host);
      const key = [...full.keys(), ...assignedKeys].find(
        (one) => full.has(one) !== assignedKeys.has(one),
      );
      if (key !== undefined) yield { rule: 'assignments', subject: host, detail: `${key} differs` };
    }
    yield* about(host, ofHost(view, host, containers.running()));
  }
  for (const { host, serving } of managers) yield* about(host, ofReplica(view, serving?.store));
}

function* ofTask(view: ReadView, task: Task): Faults {
  const name = nameOf(task);
  const node = view.get('node', task.nodeId);
  if (view.get('service', task.serviceId) === undefined) yield [SPECS, `${name} has no service`];
  if (!shallRun(task)) {
    if (stateOf(task) <= TaskState.RUNNING) yield [SPECS, `${name} does not stop`];
  } else if (isPending(task)) {
    const [free] = nodesWithCapacity(view, task);
    if (!task.status?.err) yield ['pending', `${name} has no reason`];
    if (free !== undefined) yield ['pending', `${name} fits on ${free.id}: ${task.status?.err}`];
  } else if (stateOf(task) !== TaskState.RUNNING || task.jobIteration !== undefined) {
    yield [SPECS, `${name} is stuck`];
  } else if (node === undefined || node.spec?.availability === NodeAvailability.DRAIN) {
    yield [SPECS, `${name} is on a node that it has to leave`];
  }
}

/** Checks that no pending task could be placed by preempting one task of a lower-priority service. */
function* ofPriority(view: ReadView, service: Service, waiting: Task | undefined): Faults {
  if (waiting === undefined) return;
  const priorityOf = ({ spec }: Service) => Number(spec?.labels['shoal.place-priority'] ?? 0);
  for (const other of view.all('service')) {
    const { name, update } = other.spec ?? {};
    if (priorityOf(other) >= priorityOf(service) || update?.order === 'start-first') continue;
    const tasks = [...view.tasksOfService(other.id)].filter(shallRun);
    if (tasks.some(isPending) || service.spec?.labels['shoal.place-near'] === name) continue;
    const victim = tasks.find((task) => nodesWithCapacity(view, waiting, task).length > 0);
    if (victim) yield ['pending', `${nameOf(waiting)} could displace ${nameOf(victim)}`];
  }
}

function* ofService(view: ReadView, service: Service, tasks: readonly Task[]): Faults {
  const { spec, updateStatus } = service;
  const places = Map.groupBy(tasks, placeOf);
  const replicas = replicasOf(spec);
  if (replicas === undefined) {
    const bare = nodesFor(view, service).find((id) => !places.has(id));
    if (bare !== undefined) yield [SPECS, `no task on ${bare}`];
  } else if (places.size !== replicas) yield [SPECS, `${places.size} of ${replicas} replicas`];
  for (const [place, own] of places) {
    if (own.filter(reservesResources).length > 1) yield [SPECS, `slot ${place} runs twice`];
  }
  if (updateStatus !== undefined && !updateStatus.state.endsWith('completed')) {
    const { message } = updateStatus;
    const isWaiting = tasks.some(isPending) && message.includes('no suitable node');
    if (!isWaiting && !message.includes('paused due to no progress')) {
      yield [SPECS, `the update does not end: ${message}`];
    }
    return;
  }
  for (const task of tasks) {
    // An update that continues on failure can leave the old task running next to a pending replacement.
    const isRelieved = places.get(placeOf(task))?.some((one) => one !== task && isPending(one));
    if (!isRelieved && !isCurrent(view, service, task)) yield [SPECS, `${nameOf(task)} is old`];
  }
  if (service.moves !== undefined) yield ['rebalancing', 'moves do not end'];
  if (!tasks.some(isPending)) yield* ofSpread(view, service, tasks);
}

function isCurrent(view: ReadView, { spec }: Service, task: Task): boolean {
  const node = view.get('node', task.nodeId);
  if (node !== undefined && isSchedulable(node) && !meets(node, spec?.task)) return false;
  return sameValue({ ...task.spec, placement: 0 }, { ...spec?.task, placement: 0 });
}

/**
 * Checks that a service with an ample rebalancing budget is spread evenly. No node has two more tasks than a node with
 * free capacity. With a zone preference, the same holds between zones and between the nodes of a zone.
 */
function* ofSpread(view: ReadView, { id, spec }: Service, tasks: readonly Task[]): Faults {
  const [first] = tasks;
  if (first === undefined || spec?.labels['shoal.rebalance-budget'] !== '1000') return;
  const isByZone = spec.task?.placement?.spreadOver.length === 1;
  const zoneOf = (nodeId: string) => isByZone && view.get('node', nodeId)?.spec?.labels.zone;
  const failed = [...view.tasksOfService(id)].filter((task) => stateOf(task) === TaskState.FAILED);
  const free = nodesWithCapacity(view, { ...first, spec: spec.task });
  // No task moves if the scheduler could choose a node that the rebalancer avoids.
  if (free.some((to) => failed.filter(({ nodeId }) => nodeId === to.id).length > 1)) return;
  for (const { id: to } of free) {
    for (const { nodeId: from } of tasks) {
      // No task moves from a paused node.
      if (view.get('node', from)?.spec?.availability === NodeAvailability.PAUSE) continue;
      const keyOf = zoneOf(from) === zoneOf(to) ? String : zoneOf;
      const count = (at: string) =>
        tasks.filter(({ nodeId }) => keyOf(nodeId) === keyOf(at)).length;
      if (count(from) - count(to) < 2) continue;
      yield ['rebalancing', `${keyOf(from)} has ${count(from)}, ${keyOf(to)} has ${count(to)}`];
    }
  }
}

function* ofJob(observer: Observer, service: Service, tasks: readonly Task[]): Faults {
  const mode = service.spec?.mode;
  for (const run of service.cron?.openRuns ?? [service.specVersion - 1]) {
    const waiting = tasks.filter(({ jobIteration }) => jobIteration === run).map(placeOf);
    if (service.cron !== undefined && waiting.length === 0) yield ['cron', `run ${run} stays open`];
    if (mode?.$case === 'replicatedJob' && waiting.length === mode.value.maxConcurrent) continue;
    const left =
      mode?.$case === 'globalJob'
        ? nodesFor(observer.store, service).filter((id) => !observer.isDone(service, run, id))
        : observer.slotsLeft(service, run);
    const lost = left.filter((place) => !waiting.includes(place));
    if (lost.length > 0) yield ['job completions', `run ${run} lacks ${lost.join(' ')}`];
  }
}

function nodesFor(view: ReadView, { spec }: Service): string[] {
  const nodes = [...view.all('node')].filter(
    (node) => isSchedulable(node) && meets(node, spec?.task),
  );
  return nodes.map(({ id }) => id);
}

function* ofHost(view: ReadView, host: string, running: readonly Task[]): Faults {
  const node = view.get('node', host);
  if (node === undefined) return;
  if (node.status?.state !== NodeState.READY) yield [SPECS, 'the node is not ready'];
  const real = new Set(running.map(nameOf));
  const stored = new Set([...view.tasksOfNode(host)].filter(reservesResources).map(nameOf));
  for (const name of [...real, ...stored]) {
    if (real.has(name) && stored.has(name)) continue;
    yield [SPECS, `${name} runs ${real.has(name) ? 'on the host' : 'in the store'} only`];
  }
}

function* ofReplica(view: ReadView, replica: ReadView | undefined): Faults {
  for (const table of ['node', 'service', 'task', 'network'] as const) {
    const isSame =
      replica?.count(table) === view.count(table) &&
      [...view.all(table)].every((one) => sameValue(one, replica.get(table, one.id)));
    if (!isSame) yield ['equal replicas', `the table ${table} differs`];
  }
}
