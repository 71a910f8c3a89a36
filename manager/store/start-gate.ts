// Rejects a write that lets a task start beside another writer of its data, unless the gate for writing has permitted it.
// As for stops, only the manager that proposes the write checks it.
import { ShoalError } from '../../shared/errors.ts';
import {
  type Service,
  type ServiceSpec,
  type Task,
  type TaskSpec,
  TaskState,
} from '../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../shared/gen/shoal/v1/store.ts';
import { isPreStart } from '../../shared/model/service/pre-start.ts';
import { runsSeveralTasks } from '../../shared/model/service/several-tasks.ts';
import { isOnNode } from '../../shared/model/service/task-state.ts';
import { isWritable } from '../../shared/model/volume/shared-mounts.ts';
import type { ReadView } from './types.ts';

type View = Pick<ReadView, 'get' | 'tasksOfService'>;

/** The approved actions that start a task, and the approved specs. A copy is not approved. */
const APPROVED = new WeakSet<StoreAction | ServiceSpec>();

/** Lets an action or a spec pass `checkStarts`. The layer check allows only `safety/start.ts` to call it. */
export function approveStart<T extends StoreAction | ServiceSpec>(subject: T): T {
  APPROVED.add(subject);
  return subject;
}

/** Throws ShoalError `internal` if the transaction adds a writer without the approval that this requires. */
export function checkStarts(view: View, actions: readonly StoreAction[]): void {
  for (const action of actions) {
    if (APPROVED.has(action)) continue;
    const task = startedBy(view, action);
    if (task !== undefined && writes(task.spec) && mayHaveRival(view, task))
      throw rejection(`start task ${task.id}`);
    const object = action.action?.$case === 'update' ? action.action.value.kind : undefined;
    if (object?.$case !== 'service') continue;
    if (addsWriters(view, object.value))
      throw rejection(`run several tasks of service ${object.value.spec?.name}`);
  }
}

/** An update of an outdated version adds none, because the store rejects it as a conflict. */
function addsWriters(view: View, { id, meta, spec }: Service): boolean {
  const stored = view.get('service', id);
  if (spec === undefined || stored?.spec === undefined) return false;
  if (spec === stored.spec || APPROVED.has(spec) || meta?.version !== stored.meta?.version)
    return false;
  return hasSeveralWriters(spec) && !hasSeveralWriters(stored.spec);
}

/** Returns the task that an action allows to run for the first time. */
function startedBy(view: View, { action }: StoreAction): Task | undefined {
  const isWaiting = (task: Task | undefined) => (task?.desiredState ?? 0) < TaskState.RUNNING;
  if (action?.$case === 'taskDesiredState') {
    if (action.value.desiredState !== TaskState.RUNNING) return undefined;
    const task = view.get('task', action.value.taskId);
    return isWaiting(task) ? task : undefined;
  }
  const object =
    action?.$case === 'create' || action?.$case === 'update' ? action.value.kind : undefined;
  if (object?.$case !== 'task' || object.value.desiredState !== TaskState.RUNNING) return undefined;
  return isWaiting(view.get('task', object.value.id)) ? object.value : undefined;
}

/** A step can meet any task. A replica can meet those of its slot, because the approval of the spec covers the other slots. */
function mayHaveRival(view: View, task: Task): boolean {
  if (isPreStart(task)) return true;
  for (const other of view.tasksOfService(task.serviceId)) {
    if (other.slot !== task.slot || (task.slot === 0 && other.nodeId !== task.nodeId)) continue;
    const hasStarted = other.desiredState >= TaskState.RUNNING && isOnNode(other);
    if (hasStarted && !isPreStart(other) && writes(other.spec)) return true;
  }
  return false;
}

function writes(spec: TaskSpec | undefined): boolean {
  return spec?.container?.mounts.some(isWritable) === true;
}

function hasSeveralWriters(spec: ServiceSpec): boolean {
  return writes(spec.task) && runsSeveralTasks(spec);
}

function rejection(what: string): ShoalError {
  return new ShoalError('internal', `cannot ${what}: the gate for writing has not permitted it`);
}
