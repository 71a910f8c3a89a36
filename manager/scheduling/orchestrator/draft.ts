import { type Service, type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { isOneOff } from '../../../shared/model/service/one-off.ts';
import { isPreStart } from '../../../shared/model/service/pre-start.ts';
import { awaitsRestart } from '../../../shared/model/service/restart-policy.ts';
import { newestFirst } from '../../../shared/model/service/task-order.ts';
import { isOnNode, isTerminal, isWanted } from '../../../shared/model/service/task-state.ts';
import type { Reason } from '../../../shared/reasons/codes.ts';
import { messageFields } from '../../../shared/reasons/write.ts';
import type { Unit } from '../../model/loop/loop.ts';
import { withRestartRequest } from '../../model/services/restart-request.ts';
import { isConverting } from '../../model/volumes/replacements.ts';
import type { StopBudget } from '../../safety/availability.ts';
import type { Exemption, StopFacts } from '../../safety/causes.ts';
import { requestStart, type StartApproval } from '../../safety/start.ts';
import { claimExemption, type StopApproval } from '../../safety/stop.ts';
import { taskDesiredStateAction } from '../../store/desired-state.ts';
import { createAction, removeAction, taskStatusAction, updateAction } from '../../store/tables.ts';
import { Predecessors } from './predecessor.ts';
import { Trials } from './trials.ts';

/** A task as it will be once the writes of the current reconciliation are applied. */
export type Entry = {
  task: Task;
  /** The task in the store, or undefined if this round creates it. */
  readonly stored: Task | undefined;
  removed: boolean;
  /** The cause of the task's stop or deletion. The store rejects either without one, if the task may be running. */
  approval?: StopApproval | undefined;
  /** The permission to start. The store rejects a start without one, if another task may write the same data. */
  startApproval?: StartApproval | undefined;
};

type StoppedState = (typeof TaskState)['COMPLETE' | 'SHUTDOWN' | 'REMOVE'];
type Stores = Pick<StopFacts, 'view' | 'storage'>;

/** All tasks with one slot number, or all tasks of a global service on one node. */
export class Slot {
  readonly key: string;
  /** 0 for global services. */
  readonly number: number;
  /** Empty for replicated services. */
  readonly nodeId: string;
  /** Newest first. */
  readonly entries: Entry[] = [];

  constructor(key: string, number: number, nodeId: string) {
    this.key = key;
    this.number = number;
    this.nodeId = nodeId;
  }

  get wanted(): Entry[] {
    // Most slots have one task, and `filter` would allocate space for many more.
    const only = this.entries.length === 1 ? this.entries[0] : undefined;
    if (only !== undefined) return isWantedEntry(only) ? [only] : [];
    return this.entries.filter(isWantedEntry);
  }

  get newest(): Entry | undefined {
    return this.entries.find((entry) => !entry.removed);
  }
}

function isWantedEntry({ removed, task }: Entry): boolean {
  return !removed && isWanted(task.desiredState);
}

export function observed(entry: Entry): TaskState {
  return stateOf(entry.task);
}

export function stateOf(task: Task): TaskState {
  return task.status?.state ?? TaskState.NEW;
}

/** Reports whether a task has a process that is not about to be restarted. */
export function isRunning(entry: Entry): boolean {
  return observed(entry) === TaskState.RUNNING && !awaitsRestart(entry.task);
}

/** Reports whether a task is running and has passed its readiness check. */
export function isServing(entry: Entry): boolean {
  return isRunning(entry) && entry.task.status?.healthy === true;
}

/**
 * A working copy of a service and its tasks. Each reconciliation step sees the changes of the earlier steps, and
 * `units()` returns the resulting writes.
 */
export class ServiceDraft {
  readonly serviceId: string;
  service: Service | undefined;
  readonly #storedService: Service | undefined;
  readonly #cluster: Stores;
  #predecessors: Predecessors | undefined;
  #trials: Trials | undefined;
  readonly slots = new Map<string, Slot>();
  /** The tasks of `pre_start` steps, which belong to no slot. */
  readonly steps = new Slot('', 0, '');
  /** The tasks of `shoal run`, which belong to no slot either. */
  readonly oneOffs = new Slot('', 0, '');
  /** Whether clients connect to the service's tasks. `handover.ts` computes it on demand. */
  hasClients: boolean | undefined;
  /** Caches when the first task of the current version started to run. */
  firstUpdatedMs: number | undefined;
  /** The service's budget for planned stops. `permit.ts` creates it on demand. */
  budget: StopBudget | undefined;
  /** Whether the safety rules have limited a stop. Their decision is valid only if the draft has all slots. */
  dependsOnBudget = false;
  /** The slots that are written in one transaction with the service, such as those whose stops use the budget. */
  readonly permitted = new Set<Slot>();
  /** Why a task that has to move to another node keeps running. */
  moveProblem: Reason | undefined;
  /** When to reconcile again even if nothing changes. */
  wakeAtMs: number | undefined;

  constructor(
    serviceId: string,
    service: Service | undefined,
    tasks: Iterable<Task>,
    cluster: Stores,
  ) {
    this.#cluster = cluster;
    this.serviceId = serviceId;
    this.service = service;
    this.#storedService = service;
    for (const task of tasks) {
      const entry = { task, stored: task, removed: false };
      if (isPreStart(task)) (isOneOff(task) ? this.oneOffs : this.steps).entries.push(entry);
      else this.slot(task.slot, task.nodeId).entries.push(entry);
    }
    this.steps.entries.sort((a, b) => newestFirst(a.task, b.task));
    for (const { entries } of this.slots.values())
      if (entries.length > 1) entries.sort((a, b) => newestFirst(a.task, b.task));
  }

  get isGlobal(): boolean {
    return this.service?.spec?.mode?.$case === 'global';
  }

  /** Returns or creates a slot, identified by number (from 1) for a replicated service and by node for a global one. */
  slot(number: number, nodeId: string): Slot {
    const key = number > 0 ? String(number) : nodeId;
    const known = this.slots.get(key);
    if (known !== undefined) return known;
    const slot = new Slot(key, number, number > 0 ? '' : nodeId);
    this.slots.set(key, slot);
    return slot;
  }

  create(slot: Slot, given: Task): void {
    this.#predecessors ??= new Predecessors(this.#cluster.view);
    this.#trials ??= new Trials(this.#cluster.view);
    const task = this.#predecessors.assign(
      this.#trials.assign(given),
      slot.entries.map((entry) => entry.task),
    );
    slot.entries.unshift({ task, stored: undefined, removed: false });
    if (this.service === undefined || !isConverting(this.#cluster.view)) return;
    // The end of a conversion changes the mounts of the service and its stored tasks, so it must conflict with this write.
    this.service = { ...this.service };
    if (slot !== this.steps && slot !== this.oneOffs) this.permitted.add(slot);
  }

  /** Returns the replica tasks that this draft does not delete, or only those in the slot of `task`. */
  tasks(task?: Task): Task[] {
    const slots = task ? [this.slot(task.slot, task.nodeId)] : [...this.slots.values()];
    return slots.flatMap(({ entries }) => entries.flatMap((one) => (one.removed ? [] : one.task)));
  }

  /** Lets a task run that the store does not have as started. If the gate for writing refuses, it stays READY, and the refusal is returned. */
  start(entry: Entry): Reason | undefined {
    const { service } = this;
    const { task } = entry;
    if (service === undefined) return undefined;
    const slotTasks = isPreStart(task) ? [] : this.tasks(task);
    const { view } = this.#cluster;
    const { approval, refusal } = requestStart({ view, service, slotTasks }, task);
    const desiredState = approval === undefined ? TaskState.READY : TaskState.RUNNING;
    if (task.desiredState !== desiredState) entry.task = { ...task, desiredState };
    entry.startApproval = approval;
    return refusal;
  }

  /**
   * Stops tasks with a permit from `permit.ts`, or with an exemption. Throws if the exemption does not apply. A task that
   * was never assigned is deleted immediately.
   */
  stop(
    entries: readonly Entry[],
    cause: StopApproval | Exemption,
    desiredState: StoppedState = TaskState.SHUTDOWN,
  ): void {
    const wanted = entries.filter(({ task }) => isWanted(task.desiredState));
    if (wanted.length > 0) {
      const tasks = wanted.map(({ task }) => task);
      const approval = typeof cause === 'string' ? this.#claim(cause, tasks) : cause;
      for (const entry of wanted) entry.approval = approval;
    }
    for (const entry of entries) {
      if (entry.task.desiredState >= desiredState) continue;
      entry.task = { ...entry.task, desiredState };
      if (observed(entry) < TaskState.ASSIGNED) this.remove(entry);
    }
  }

  /** Asks the node to restart a task in its container. That needs the same cause as a stop. With `isHeld`, the task stays stopped. */
  restart(entry: Entry, cause: StopApproval | Exemption, isHeld = false): void {
    entry.approval = typeof cause === 'string' ? this.#claim(cause, [entry.task]) : cause;
    entry.task = withRestartRequest(entry.task, isHeld);
  }

  /** Marks a task as ORPHANED because its node will never report on it again. */
  orphan(entry: Entry, nowMs: number, cause: Reason): void {
    const { status } = entry.task;
    if (status === undefined || isTerminal(status.state)) return;
    const atMs = Math.max(nowMs, status.atMs);
    const { message, reason } = messageFields(cause);
    // The code belongs to the error, if the task has one.
    const coded = status.err === '' ? reason : status.reason;
    const orphaned = { ...status, atMs, state: TaskState.ORPHANED, message, reason: coded };
    entry.task = { ...entry.task, status: orphaned };
  }

  /** Deletes a task. Throws if it may still be running on a node that is not lost. */
  remove(entry: Entry): void {
    const { stored } = entry;
    entry.approval = stored && isOnNode(stored) ? this.#claim('node-lost', [stored]) : undefined;
    entry.removed = true;
  }

  #claim(exemption: Exemption, stopping: readonly Task[]): StopApproval {
    const { view, storage } = this.#cluster;
    const tasks = (task?: Task) => this.tasks(task);
    return claimExemption({ view, storage, service: this.service, tasks }, exemption, stopping);
  }

  wakeAt(atMs: number): void {
    this.wakeAtMs = Math.min(this.wakeAtMs ?? atMs, atMs);
  }

  /**
   * Returns the store writes in atomic groups. One group updates the service, the tasks of its `pre_start` steps and the
   * permitted slots. One group for each other slot stops old tasks and creates new ones.
   */
  units(): Unit[] {
    const ofService = [this.steps, ...this.permitted].flatMap(({ entries }) =>
      entries.flatMap(actionsOf),
    );
    const record = this.budget?.record(this.service) ?? [];
    if (record.length === 0 && this.service !== undefined && this.service !== this.#storedService) {
      ofService.unshift(updateAction('service', this.service));
    } else ofService.unshift(...record);
    const units: Unit[] = ofService.length > 0 ? [ofService] : [];
    for (const slot of this.slots.values()) {
      if (slot.entries.every(isUnchanged) || this.permitted.has(slot)) continue;
      const unit = slot.entries.flatMap(actionsOf);
      if (unit.length > 0) units.push(unit);
    }
    units.push(...this.oneOffs.entries.map(actionsOf).filter((unit) => unit.length > 0));
    return units;
  }
}

function isUnchanged({ task, stored, removed }: Entry): boolean {
  return task === stored && !removed;
}

function actionsOf(entry: Entry): StoreAction[] {
  const { approval, startApproval } = entry;
  const changes = changesOf(entry);
  const actions = startApproval === undefined ? changes : changes.map(startApproval);
  return approval === undefined ? actions : actions.map((action) => approval.approve(action));
}

function changesOf({ task, stored, removed }: Entry): StoreAction[] {
  if (stored === undefined) return removed ? [] : [createAction('task', task)];
  // Include the version, because the scheduler may be assigning the task concurrently.
  if (removed) return [removeAction('task', task.id, stored.meta?.version ?? 0)];
  // Only a full update can set these fields.
  if (
    task.stopReason !== stored.stopReason ||
    task.serviceLabels !== stored.serviceLabels ||
    task.ports !== stored.ports ||
    task.awaitedPorts !== stored.awaitedPorts ||
    task.restartsInPlace !== stored.restartsInPlace ||
    task.nextImage !== stored.nextImage ||
    task.wasGivenUp !== stored.wasGivenUp ||
    task.isGapExpired !== stored.isGapExpired ||
    task.restartRequest !== stored.restartRequest
  )
    return [updateAction('task', task)];
  const actions: StoreAction[] = [];
  if (task.status !== undefined && task.status !== stored.status) {
    actions.push(taskStatusAction(task.id, task.status));
  }
  if (task.desiredState !== stored.desiredState) {
    actions.push(taskDesiredStateAction(task.id, task.desiredState));
  }
  return actions;
}
