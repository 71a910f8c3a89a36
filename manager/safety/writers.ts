// The rule of one writer. If writable data passes from one service to another, the new service starts only after the
// tasks of the old one have exited. File locks do not protect the data, because each container has its own process ids.

import {
  type Service,
  type ServiceSpec,
  type Task,
  TaskState,
} from '../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import { isPreStart } from '../../shared/model/service/pre-start.ts';
import { isTerminal, isWanted } from '../../shared/model/service/task-state.ts';
import { isClusterMount } from '../../shared/model/volume/cluster-mounts.ts';
import { isWritable } from '../../shared/model/volume/shared-mounts.ts';
import { nodeReference } from '../model/find.ts';
import { isDown } from '../model/nodes/node-state.ts';
import { isRecreation } from '../model/services/releases.ts';
import { hostnameOf } from '../model/volumes/claims.ts';
import { deletingNodes } from '../model/volumes/locations/deletions.ts';
import { slotCount } from '../model/volumes/locations/slot-volumes.ts';
import type { ReadView } from '../store/types.ts';
import { outsideStorageOf } from './outside-storage.ts';
import { permissionFor } from './write-gate.ts';
import {
  type Data,
  dataOf,
  intersects,
  overlap,
  uncovered,
  writesOf,
  writesOfTask,
} from './written-data.ts';

/** The spec of a service now and after a release. A spec is undefined while the service does not exist. */
export type Transition = Readonly<{
  name: string;
  before: ServiceSpec | undefined;
  after: ServiceSpec | undefined;
}>;

/** The service `to` starts to write to data that the service `from` writes to now. */
export type Handover = Readonly<{ from: string; to: string; data: Data }>;

/** A service that can still write to the data that another one is about to get. */
export type FormerWriter = Readonly<{ service: string; reason: string; task?: Task }>;

/** Returns the data that passes from one service to another. Data that both services keep is shared on purpose. */
export function handoversOf(transitions: readonly Transition[]): Handover[] {
  return matches(transitions, ({ before, after }) => exclusive(dataOf(before), dataOf(after)));
}

/**
 * Returns the data that a service would start to share with another one by accident. `declaredOf` returns the spec that
 * the user has asked for together with the change, or undefined for a service that is only left over.
 */
export function undeclaredSharing(
  transitions: readonly Transition[],
  declaredOf: (name: string) => ServiceSpec | undefined,
): Handover[] {
  return matches(transitions, ({ name, after }) =>
    slotCount(after) === 0 ? [] : exclusive(dataOf(after), dataOf(declaredOf(name))),
  );
}

/** Returns why the change of one service has to wait. `transitions` has all services of its stack. */
export function formerWriterOf(
  view: ReadView,
  taker: Transition,
  transitions: readonly Transition[],
): FormerWriter | undefined {
  const gained = gainedData(taker);
  if (gained.length === 0) return undefined;
  for (const { name, after } of transitions) {
    const service = name === taker.name ? undefined : view.byName('service', name);
    const data = service && overlap(gained, exclusive(startableData(service), dataOf(after)));
    if (data) return { service: name, reason: `waiting for ${name} to stop writing to ${data}` };
  }
  const [found] = formerTasks(view, taker, transitions);
  if (found === undefined) return undefined;
  const { task, data } = found;
  const waiting = `waiting for a task of ${task.serviceName} to exit, because it writes to ${data}`;
  const reason = isOnLostNode(view, task) ? `${waiting}. ${lostNodeText(view, task)}` : waiting;
  return { service: task.serviceName, reason, task };
}

/**
 * Returns why a change would stop the old service without being able to start the new one. That is the case if a node
 * is down, so that it cannot confirm the exit of a task.
 */
export function unreachableWriter(
  view: ReadView,
  taker: Transition,
  transitions: readonly Transition[],
): string | undefined {
  const found = formerTasks(view, taker, transitions).find(({ task }) => isOnLostNode(view, task));
  return (
    found &&
    `a task of ${found.task.serviceName} may still write to ${found.data}. ${lostNodeText(view, found.task)}`
  );
}

/**
 * Reports whether the record of a stopped task must be kept while its node is down, because a release has taken data
 * away from its service. Without the record, the next writer would start before the node has stopped the task.
 */
export function isAwaitedWriter(view: Pick<ReadView, 'get' | 'byKey'>, task: Task): boolean {
  const service = view.get('service', task.serviceId);
  if (exclusive(dataOfTask(view, task, true), dataOf(service?.spec)).length === 0) return false;
  return view
    .byKey('release', 'stack', task.serviceLabels[STACK_LABEL] ?? '')
    .flatMap(({ services }) => services)
    .some((entry) =>
      isRecreation(entry)
        ? entry.name === task.serviceName
        : entry.serviceId === task.serviceId && entry.action === (service ? 'update' : 'remove'),
    );
}

function matches(
  transitions: readonly Transition[],
  dataOfOther: (other: Transition) => readonly Data[],
): Handover[] {
  const takers = transitions
    .map((one) => ({ to: one.name, gained: gainedData(one) }))
    .filter(({ gained }) => gained.length > 0);
  if (takers.length === 0) return [];
  return transitions.flatMap((other) => {
    const own = dataOfOther(other);
    return (own.length === 0 ? [] : takers).flatMap(({ to, gained }) => {
      const data = to === other.name ? undefined : overlap(gained, own);
      return data === undefined ? [] : [{ from: other.name, to, data }];
    });
  });
}

/** Returns the tasks that can still write to the data that `taker` gains, although their service will not. */
export function formerTasks(view: ReadView, taker: Transition, transitions: readonly Transition[]) {
  const gained = gainedData(taker);
  const found: Readonly<{ task: Task; data: Data }>[] = [];
  if (gained.length === 0) return found;
  const others = new Map(transitions.map(({ name, after }) => [name, after]));
  others.delete(taker.name);
  for (const { specs, tasks } of view.taskGroups()) {
    if (!specs.keys().some((spec) => spec?.container?.mounts.some(isWritable))) continue;
    for (const task of tasks.values()) {
      const exists = view.get('service', task.serviceId) !== undefined;
      if ((exists && !others.has(task.serviceName)) || !mayWrite(task, exists)) continue;
      const kept = exists ? dataOf(others.get(task.serviceName)) : [];
      // The claims of a cluster volume decide when it can leave a node that is down.
      const written = dataOfTask(view, task, isOnLostNode(view, task));
      const data =
        overlap(gained, exclusive(written, kept)) ??
        (exists ? undefined : sameStorage(taker, gained, task));
      if (data !== undefined) found.push({ task, data });
    }
  }
  return found;
}

/** Returns the gained data whose host path, device or share the task writes, whatever the names of the volumes are. */
function sameStorage({ after }: Transition, gained: readonly Data[], task: Task): Data | undefined {
  const written = writesOfTask(task).flatMap((write) => outsideStorageOf(write)?.name ?? []);
  return writesOf(after).find((write) => {
    const name = gained.includes(write.data) ? outsideStorageOf(write)?.name : undefined;
    return name !== undefined && written.some((other) => intersects(name, other));
  })?.data;
}

/** Reports whether a task can be running, or can still be started or replaced with its spec. */
function mayWrite(task: Task, hasService: boolean): boolean {
  const hasExited = isTerminal(task.status?.state ?? TaskState.NEW);
  if (!isWanted(task.desiredState)) return task.nodeId !== '' && !hasExited;
  const runsOnce = task.jobIteration !== undefined || isPreStart(task);
  return !(hasExited && hasService && runsOnce);
}

/** Returns the data of the specs from which the orchestrator can create a task without a further request. */
function startableData({ spec, previousSpec, preStart, updateStatus }: Service): readonly Data[] {
  const isUnfinished = ['updating', 'paused'].includes(updateStatus?.state ?? '');
  const canRollBack = isUnfinished && spec?.update?.failureAction === 'rollback';
  const canReturn = preStart !== undefined || canRollBack;
  return [...dataOf(spec), ...(canReturn ? dataOf(previousSpec) : [])];
}

function gainedData({ before, after }: Transition): Data[] {
  return uncovered(dataOf(after), dataOf(before));
}

/** Returns the part of a writer's data that no other service can start to write. `declared` is the data of its wanted spec. */
function exclusive(written: readonly Data[], declared: readonly Data[]): Data[] {
  const dropped = new Set(uncovered(written, declared));
  return written.filter((data) => !permissionFor('stack', { isDeclared: !dropped.has(data) }));
}

/** A copy that is being deleted is omitted, because no later task gets it. */
function dataOfTask(view: Pick<ReadView, 'get'>, task: Task, isLocalOnly: boolean): Data[] {
  return writesOfTask(task)
    .filter(({ source }) => !deletingNodes(view, source).includes(task.nodeId))
    .filter(({ mount }) => !(isLocalOnly && isClusterMount(mount)))
    .map(({ data }) => data);
}

function isOnLostNode(view: ReadView, { nodeId }: Task): boolean {
  return nodeId !== '' && isDown(view.get('node', nodeId));
}

function lostNodeText(view: ReadView, { nodeId }: Task): string {
  const name = hostnameOf(view, nodeId);
  return `Its node ${name} is down: wait for the node, or remove it with "shoal node rm --force ${nodeReference(view, nodeId)}"`;
}
