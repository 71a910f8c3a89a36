import {
  type Node,
  type Task,
  type TaskSpec,
  TaskState,
} from '../../shared/gen/shoal/v1/objects.ts';
import { isDown } from '../../shared/model/node/down.ts';
import { isPreStart } from '../../shared/model/service/pre-start.ts';
import { isWanted } from '../../shared/model/service/task-state.ts';
import type { TaskCounts, TaskGroup } from './types.ts';

type Counts = { -readonly [K in keyof TaskCounts]: number } & { all: number };

const NO_TASKS: TaskCounts = { wanted: 0, running: 0, completed: 0 };

/** The tasks of one service. The tallies stay small, because tasks share their spec and labels with the service. */
class Group implements TaskGroup {
  readonly tasks = new Map<string, Task>();
  readonly serviceNames = new Map<string, number>();
  readonly labelSets = new Map<Task['serviceLabels'], number>();
  readonly specs = new Map<TaskSpec | undefined, number>();
  /** Counts by job iteration, which is undefined if the service is not a job. */
  readonly counts = new Map<number | undefined, Counts>();
  pending = 0;

  tally(task: Task, by: 1 | -1): void {
    addTo(this.serviceNames, task.serviceName, by);
    addTo(this.labelSets, task.serviceLabels, by);
    addTo(this.specs, task.spec, by);
  }
}

/** Indexes and counts the tasks by service, node and state. A task change takes constant time. */
export class TaskIndex {
  /** Network attachments are grouped under the empty service id. */
  readonly #groups = new Map<string, Group>();
  /** Unassigned tasks are not indexed by node. */
  readonly #ofNode = new Map<string, Map<string, Task>>();
  readonly #inState = new Map<TaskState, number>();
  readonly #downNodes = new Set<string>();

  ofService(serviceId: string): Iterable<Task> {
    return this.#groups.get(serviceId)?.tasks.values() ?? [];
  }

  ofNode(nodeId: string): Iterable<Task> {
    return this.#ofNode.get(nodeId)?.values() ?? [];
  }

  groups(): Iterable<TaskGroup> {
    return this.#groups.values();
  }

  counts(serviceId: string, jobIteration: number | undefined): TaskCounts {
    const counts = this.#groups.get(serviceId)?.counts.get(jobIteration) ?? NO_TASKS;
    return { wanted: counts.wanted, running: counts.running, completed: counts.completed };
  }

  countInState(state: TaskState): number {
    return this.#inState.get(state) ?? 0;
  }

  /** Replaces `previous` with `next`. Both have the same id, and either can be absent. */
  replaceTask(previous: Task | undefined, next: Task | undefined): void {
    if (next !== undefined) this.#add(next, previous);
    if (previous !== undefined) this.#remove(previous, next);
  }

  /** Adjusts the running counts when a node goes down or returns. `node` is undefined if it was removed. */
  replaceNode(id: string, node: Node | undefined): void {
    const isMarked = node !== undefined && isDown(node);
    if (isMarked === this.#downNodes.has(id)) return;
    if (isMarked) this.#downNodes.add(id);
    else this.#downNodes.delete(id);
    for (const task of this.ofNode(id)) {
      const counts = this.#groups.get(task.serviceId)?.counts.get(task.jobIteration);
      if (counts !== undefined && isRunning(task)) counts.running += isMarked ? -1 : 1;
    }
  }

  #add(task: Task, previous: Task | undefined): void {
    let group = this.#groups.get(task.serviceId);
    if (group === undefined) {
      group = new Group();
      this.#groups.set(task.serviceId, group);
    }
    group.tasks.set(task.id, task);
    if (!hasSameTallies(task, previous)) group.tally(task, 1);
    this.#count(group, task, 1);
    if (task.nodeId === '') return;
    const ofNode = this.#ofNode.get(task.nodeId);
    if (ofNode === undefined) this.#ofNode.set(task.nodeId, new Map([[task.id, task]]));
    else ofNode.set(task.id, task);
  }

  /** Removes the entries of `task` that `next` has not overwritten. */
  #remove(task: Task, next: Task | undefined): void {
    const group = this.#groups.get(task.serviceId);
    if (group === undefined) return;
    if (!hasSameTallies(task, next)) group.tally(task, -1);
    this.#count(group, task, -1);
    if (next?.serviceId !== task.serviceId) {
      group.tasks.delete(task.id);
      if (group.tasks.size === 0) this.#groups.delete(task.serviceId);
    }
    if (next?.nodeId === task.nodeId) return;
    const ofNode = this.#ofNode.get(task.nodeId);
    if (ofNode?.delete(task.id) && ofNode.size === 0) this.#ofNode.delete(task.nodeId);
  }

  #count(group: Group, task: Task, by: 1 | -1): void {
    const { jobIteration } = task;
    const state = task.status?.state ?? TaskState.NEW;
    this.#inState.set(state, this.countInState(state) + by);
    let counts = group.counts.get(jobIteration);
    if (counts === undefined) {
      counts = { all: 0, wanted: 0, running: 0, completed: 0 };
      group.counts.set(jobIteration, counts);
    }
    const isComplete = state === TaskState.COMPLETE;
    const isFinishedJob = isComplete && jobIteration !== undefined;
    if (isComplete && !isPreStart(task)) counts.completed += by;
    if (isWanted(task.desiredState) && !isFinishedJob && !isPreStart(task)) counts.wanted += by;
    if (isRunning(task) && !this.#downNodes.has(task.nodeId)) counts.running += by;
    if (isPending(task)) group.pending += by;
    counts.all += by;
    if (counts.all === 0) group.counts.delete(jobIteration);
  }
}

/** Reports whether a task should run but has not been assigned yet. */
export function isPending({ desiredState, status }: Task): boolean {
  return isWanted(desiredState) && (status?.state ?? TaskState.NEW) <= TaskState.PENDING;
}

function isRunning(task: Task): boolean {
  return (
    task.status?.state === TaskState.RUNNING && isWanted(task.desiredState) && !isPreStart(task)
  );
}

function hasSameTallies(task: Task, other: Task | undefined): boolean {
  return (
    other !== undefined &&
    task.spec === other.spec &&
    task.serviceLabels === other.serviceLabels &&
    task.serviceId === other.serviceId &&
    task.serviceName === other.serviceName
  );
}

function addTo<K>(tally: Map<K, number>, key: K, by: number): void {
  const count = (tally.get(key) ?? 0) + by;
  if (count === 0) tally.delete(key);
  else tally.set(key, count);
}
