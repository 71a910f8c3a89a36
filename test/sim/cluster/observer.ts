import { Store } from '../../../manager/store/store.ts';
import type { Change } from '../../../manager/store/types.ts';
import { type Service, type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { slotName } from '../../../shared/model/service/task-name.ts';
import { newestFirst } from '../../../shared/model/service/task-order.ts';
import { taskStateName } from '../../../shared/model/service/task-state.ts';
import type { Witness } from './containers.ts';
import {
  isSchedulable,
  meets,
  missingResource,
  placeOf,
  reservesResources,
  shallRun,
  stateOf,
} from './placement.ts';
import { DEADLINE_MS } from './specs.ts';
import type { World } from './world.ts';

/** Every schedule of the simulation is `* * * * *`. */
const PERIOD_MS = 60_000;
/** Maximum delay of a cron run. It is longer than the longest period without a leader. */
const CRON_LATE_MS = 45_000;
/** Maximum number of moves of a slot away from one node. Faults cause a few, but more indicate a rebalancing loop. */
const MOST_MOVES = 4;
/** Allowance for the delay between a decision and its commit. */
const RACE_MS = 2_000;

/** Checks invariants at each committed entry, and at each start and exit of a container. */
export class Observer implements Witness {
  /** The committed state. */
  readonly store = new Store();
  readonly #world: World;
  readonly #tasks = new Map<string, Task>();
  readonly #started = new Set<string>();
  /** Running tasks of `stop-after` services, by slot. */
  readonly #alone = new Map<string, Task>();
  /** Ids of the job tasks whose process succeeded, by run and slot. */
  readonly #completions = new Map<string, string[]>();
  /** Tasks that the managers gave up on without learning how they ended. */
  readonly #givenUp = new Set<string>();
  /** Number of times that each slot was moved off each node. */
  readonly #moves = new Map<string, number>();
  /** The next due time of each scheduled job. */
  readonly #dueMs = new Map<string, number>();
  /** The true time of each commit, by store index, and of the start of each service's update. */
  readonly #committedMs = new Map<number, number>();
  readonly #updateStartedMs = new Map<string, number>();

  constructor(world: World) {
    this.#world = world;
    this.store.onCommit(({ index, changes }) => {
      this.#committedMs.set(index, world.clock.monotonicMs());
      for (const change of changes) this.#note(change);
      for (const change of changes) {
        if (change.action === 'remove') continue;
        if (change.table === 'task') this.#checkTask(change.object, change.previous);
        if (change.table === 'service') this.#checkService(change.object, change.previous);
      }
    });
  }

  applied(index: number, data: Uint8Array): void {
    if (index > this.store.index) this.store.apply(index, data);
  }

  task(id: string): Task {
    const task = this.#tasks.get(id);
    if (task === undefined) throw new Error(`task ${id} was never committed`);
    return task;
  }

  started(task: Task): void {
    this.#world.note(`${nameOf(task)} starts`);
    this.#world.count('containers');
    if (this.#started.has(task.id)) this.#fail('one container a task', task, 'starts again');
    this.#started.add(task.id);
    if (!task.serviceLabels['shoal.partition']?.startsWith('stop-after')) return;
    const other = this.#alone.get(exclusiveKey(task));
    if (other !== undefined) this.#fail('stop-after', task, `runs beside ${nameOf(other)}`);
    this.#alone.set(exclusiveKey(task), task);
  }

  exited(task: Task, exitCode: number): void {
    this.#world.note(`${nameOf(task)} exits with ${exitCode}`);
    this.#alone.delete(exclusiveKey(task));
    if (exitCode !== 0) return;
    const key = workKey(task.serviceId, task.jobIteration, placeOf(task));
    const done = [...(this.#completions.get(key) ?? []), task.id];
    this.#completions.set(key, done);
    this.#world.count(done.length === 1 ? 'completions' : 'completions after a task was given up');
    if (done.filter((id) => !this.#givenUp.has(id)).length > 1) {
      this.#fail('job completions', task, 'does work that was done');
    }
  }

  /** Reports whether a run's work has been completed for `place`, which is a slot or the node of a global job. */
  isDone(service: Service, run: number, place: number | string): boolean {
    return this.#completions.has(workKey(service.id, run, place));
  }

  /** Returns the slots of a replicated job's run that no process has completed. */
  slotsLeft(service: Service, run: number): number[] {
    const mode = service.spec?.mode;
    const length = mode?.$case === 'replicatedJob' ? (mode.value.totalCompletions ?? 0) : 0;
    const slots = Array.from({ length }, (_, i) => i + 1);
    return slots.filter((slot) => !this.isDone(service, run, slot));
  }

  #checkTask(task: Task, before: Task | undefined): void {
    this.#tasks.set(task.id, task);
    if (before === undefined) {
      this.#checkOrder(task);
      this.#checkJobSize(task);
      return;
    }
    if (!shallRun(task) && reservesResources(task)) this.#givenUp.add(task.id);
    if (shallRun(before) && task.desiredState === TaskState.SHUTDOWN)
      this.#checkCause(task, before);
    if (stateOf(task) === TaskState.ORPHANED) this.#givenUp.add(task.id);
    if (task.stopReason !== before.stopReason) this.#checkStop(task);
    const node = this.store.get('node', task.nodeId);
    if (node === undefined || reservesResources(before) || !reservesResources(task)) return;
    const lack = missingResource(this.store, node, task);
    if (lack !== undefined) this.#fail('over-booked', task, `exceeds ${lack}`);
    this.#checkAddresses(task);
  }

  /**
   * Checks that a running task on a healthy node is stopped only for a valid reason. A start-first task needs a
   * replacement that has run, and a job's task needs to be preempted.
   */
  #checkCause(task: Task, before: Task): void {
    const node = this.store.get('node', task.nodeId);
    const spec = this.store.get('service', task.serviceId)?.spec;
    if (stateOf(task) !== TaskState.RUNNING || node === undefined || spec === undefined) return;
    if (!isSchedulable(node) || !meets(node, task.spec) || !meets(node, spec.task)) return;
    // The decision to stop may predate the last change of the node or the task.
    const changed = Math.max(node.meta?.version ?? 0, before.meta?.version ?? 0);
    if (this.#world.clock.monotonicMs() - (this.#committedMs.get(changed) ?? 0) < RACE_MS) return;
    const isRelieved = [...this.store.tasksOfService(task.serviceId)].some(
      (other) =>
        other !== task &&
        placeOf(other) === placeOf(task) &&
        stateOf(other) >= TaskState.RUNNING &&
        (shallRun(other) || other.jobIteration !== undefined),
    );
    if (isRelieved) return;
    if (task.jobIteration !== undefined && task.stopReason === undefined) {
      this.#fail('job completions', task, 'is stopped without a cause');
    } else if ([spec.update, spec.rollback].every((config) => config?.order === 'start-first')) {
      this.#fail('start-first', task, 'stops before its successor runs');
    }
  }

  #checkStop(task: Task): void {
    const [why = ''] = task.stopReason?.split(/\W/) ?? [];
    this.#world.count(why);
    if (!reservesResources(task))
      this.#fail('stop reason', task, `ended by itself, and is called ${why}`);
    if (why !== 'rebalanced') return;
    const key = `${slotName(task)}/${task.specVersion}/${task.nodeId}`;
    const times = (this.#moves.get(key) ?? 0) + 1;
    this.#moves.set(key, times);
    if (times > MOST_MOVES) this.#fail('rebalancing', task, `leaves this node ${times} times`);
  }

  #checkAddresses(task: Task): void {
    const own = task.networks.flatMap(({ addresses }) => addresses);
    if (own.length === 0) return;
    for (const other of this.store.all('task')) {
      const isShared =
        reservesResources(other) &&
        other.networks.some(({ addresses }) => addresses.some((one) => own.includes(one)));
      if (other !== task && isShared) this.#fail('addresses', task, `shares ${nameOf(other)}'s`);
    }
  }

  /** Checks that a new task sorts before the history of its slot. Otherwise it would be the first to be deleted. */
  #checkOrder(task: Task): void {
    for (const other of this.store.tasksOfService(task.serviceId)) {
      const isHistory =
        !shallRun(other) &&
        placeOf(other) === placeOf(task) &&
        other.jobIteration === task.jobIteration;
      if (isHistory && other !== task && newestFirst(other, task) < 0)
        this.#fail('history', task, `is older than ${nameOf(other)}`);
    }
  }

  #checkJobSize(task: Task): void {
    const mode = this.store.get('service', task.serviceId)?.spec?.mode;
    if (mode?.$case !== 'replicatedJob') return;
    const { maxConcurrent = 0, totalCompletions = 0 } = mode.value;
    const { length } = [...this.store.tasksOfService(task.serviceId)].filter(
      (other) => other.jobIteration === task.jobIteration && shallRun(other),
    );
    if (length > maxConcurrent) this.#fail('job completions', task, `is one of ${length} at once`);
    if (task.slot > totalCompletions) this.#fail('job completions', task, 'was not asked for');
  }

  #checkService(service: Service, before: Service | undefined): void {
    const { id, spec, cron, updateStatus, specVersion } = service;
    const state = before?.updateStatus?.state;
    const nowMs = this.#world.clock.monotonicMs();
    const isGivenUp =
      updateStatus?.state !== state && updateStatus?.message.includes('no progress');
    if (isGivenUp && nowMs < (this.#updateStartedMs.get(id) ?? 0) + DEADLINE_MS - RACE_MS) {
      this.#world.fail('deadline', spec?.name ?? id, `too early: ${updateStatus?.message}`);
    }
    if (specVersion !== before?.specVersion) this.#updateStartedMs.set(id, nowMs);
    if (spec === undefined || cron === undefined) return;
    const fault =
      before &&
      (this.#world.hasClockSteps ? repeatedRun(service, before) : this.#cronFault(service, before));
    if (fault !== undefined) this.#world.fail('cron', spec.name, fault);
    const nextMs = (Math.floor(cron.followedUntilMs / PERIOD_MS) + 1) * PERIOD_MS;
    this.#dueMs.set(id, 'cron.suspend' in spec.labels ? Number.POSITIVE_INFINITY : nextMs);
  }

  #cronFault(service: Service, before: Service): string | undefined {
    const { id, spec, cron, specVersion } = service;
    const dueMs = this.#dueMs.get(id) ?? 0;
    if (this.#world.clock.now() > dueMs + CRON_LATE_MS) return 'a run is overdue';
    const wereOpen = before.cron?.openRuns ?? [];
    const concurrency = spec?.labels['cron.concurrency'];
    const isDue = spec === before.spec && cron?.followedUntilMs !== before.cron?.followedUntilMs;
    if (isDue && cron?.followedUntilMs !== dueMs) return 'a time was lost or taken twice';
    const isSkipped = concurrency === 'forbid' && wereOpen.length > 0;
    const isForced = spec?.task?.forceUpdate !== before.spec?.task?.forceUpdate;
    const expected = Number((isDue || isForced) && !isSkipped);
    const begun = specVersion - before.specVersion;
    if (begun !== expected) return `${begun} runs began, not ${expected}`;
    if (isDue) this.#world.count(isSkipped ? 'cron skips' : 'cron runs');
    if (begun > 0 && concurrency === 'replace') return undefined;
    const lost = wereOpen.find(
      (run) => !cron?.openRuns.includes(run) && this.slotsLeft(service, run).length > 0,
    );
    return lost === undefined ? undefined : `run ${lost} is closed with work left`;
  }

  #fail(rule: string, task: Task, detail: string): void {
    this.#world.fail(rule, task.serviceName, `${nameOf(task)} ${detail}`);
  }

  #note(change: Change): void {
    const text = textOf(change);
    if (change.action === 'remove') this.#world.note(`${text}: removed`);
    else this.#world.note(text);
  }
}

/** Checks that a schedule goes back only after a step of hours, because it would otherwise repeat runs. */
function repeatedRun({ cron }: Service, before: Service): string | undefined {
  const backMs = (before.cron?.followedUntilMs ?? 0) - (cron?.followedUntilMs ?? 0);
  return backMs > 0 && backMs < 3_600_000 ? 'a time can be taken twice' : undefined;
}

export function nameOf(task: Task): string {
  return `${slotName(task)} (${task.id.slice(-4)} v${task.specVersion} on ${task.nodeId || 'no node'})`;
}

function workKey(serviceId: string, run: number | undefined, place: number | string): string {
  return `${serviceId}/${run}/${place}`;
}

function exclusiveKey(task: Task): string {
  const mayOverlap = task.serviceLabels['cron.concurrency'] === 'allow';
  return workKey(task.serviceId, mayOverlap ? task.jobIteration : 0, placeOf(task));
}

function textOf({ table, object, previous }: Change): string {
  if (table === 'task') {
    const states = `${taskStateName(stateOf(object))}, wanted ${taskStateName(object.desiredState)}`;
    return `${nameOf(object)} ${states} ${object.stopReason ?? object.status?.err}`;
  }
  if (table === 'node') {
    return `${object.id} state ${object.status?.state}, availability ${object.spec?.availability}`;
  }
  if (table !== 'service') return `${table} ${object.id}`;
  const { spec, specVersion, updateStatus, cron, moves } = object;
  const facts = {
    status: updateStatus?.message,
    cron,
    moves: moves?.taskIds.length,
    ...(spec !== previous?.spec && spec),
  };
  const unlessEmpty = (_key: string, value: unknown) =>
    String(value) === '' ? undefined : value || undefined;
  return `${spec?.name} v${specVersion} ${JSON.stringify(facts, unlessEmpty)}`;
}
