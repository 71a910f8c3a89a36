import {
  type Service,
  type Task,
  TaskState,
  type UpdateStatus,
} from '../../shared/gen/shoal/v1/objects.ts';
import { slotName } from '../../shared/model/task-name.ts';
import { isTerminal } from '../../shared/model/task-state.ts';
import { isDirty, type ServiceContext } from './context.ts';
import { diskPressureCheck } from './disk-pressure.ts';
import { type Entry, isRunning, observed, type ServiceDraft, type Slot } from './draft.ts';
import { mayStillRun } from './partition.ts';
import { type UpdatePolicy, updatePolicyOf } from './policy.ts';
import { endedItself, isPaused } from './restart.ts';
import { isOccupied } from './scale.ts';
import { newTask } from './tasks.ts';

/** A failure nobody saw begin (another manager led) counts when the task lived this much longer than the monitor. */
const START_ALLOWANCE_MS = 30_000;
/** A running task that is not ready holds up the next step for so long: agents do not wait longer for an open port. */
const READY_WITHIN_MS = 30_000;
/** What an update waits for is told at most this often. */
const TELL_MS = 1000;

export function isUpdating(service: Service): boolean {
  const state = service.updateStatus?.state;
  return state === 'updating' || state === 'rollback_started';
}

/**
 * One step of a rolling update: everything it has to know is in the store (which tasks are of which
 * version, when they were made, how they ended), so that it goes on under any leader. At most
 * `parallelism` slots are between their old and their new task at a time, each until its new task
 * has run for long enough (`pauseAfterStart`); slots that do not run anyway come first.
 */
export function stepUpdate(draft: ServiceDraft, service: Service, context: ServiceContext): void {
  const slots = [...draft.slots.values()].filter(isOccupied);
  for (const slot of slots) finishSlot(draft, slot, context);
  if (isPaused(service)) return;
  const dirty = slots.filter((slot) => isDirtySlot(slot, context));
  const active = isUpdating(service);
  if (!active && dirty.length === 0) return;

  const rollback = service.updateStatus?.state === 'rollback_started';
  const policy = updatePolicyOf(service, rollback);
  const status = active ? service.updateStatus : undefined;
  const startedAtMs = status?.startedAtMs || context.nowMs;
  const progress = measure(draft, slots, service, { policy, startedAtMs }, context);
  const updated = progress.updatedSlots + dirty.length;
  if (progress.failed.length > policy.maxFailureRatio * Math.max(1, updated)) {
    if (fail(draft, service, policy, progress.failed[0], context)) return;
  }
  const busy = progress.inFlight + progress.unready;
  const count = policy.parallelism === 0 ? dirty.length : policy.parallelism - busy;
  const isHeld = policy.canary > 0 && dirty.length > 0;
  const canaries = isHeld ? policy.canary - countNew(slots, service) : count;
  if (canaries <= 0 && isHeld && isQuiet(progress, context)) {
    hold(draft, service, startedAtMs, slots.length - dirty.length, slots.length);
    return;
  }
  const most = Math.max(0, Math.min(count, canaries));
  const blocker = diskPressureCheck(service, context);
  const picked = dirty
    .filter((slot) => blocker(slot) === undefined)
    .sort(brokenFirst)
    .slice(0, most);
  for (const slot of picked) updateSlot(draft, service, slot, policy, context);

  const done = dirty.length === 0 && progress.waitingFor.length === 0 && progress.inFlight === 0;
  // The operator looks at the first tasks once they have lived through the monitor period.
  if (isHeld && picked.length === 0) draft.wakeAt(progress.watchedUntilMs);
  if (done && progress.watchedUntilMs <= context.nowMs) {
    const completedAtMs = context.nowMs;
    const [state, message] = rollback
      ? ['rollback_completed', 'rollback completed']
      : ['completed', 'update completed'];
    draft.service = { ...service, updateStatus: { state, startedAtMs, completedAtMs, message } };
    return;
  }
  if (done) draft.wakeAt(progress.watchedUntilMs);
  const stuck = progress.waitingFor.find((task) => task.status?.err);
  const obstacle =
    stuck === undefined
      ? dirty.map(blocker).find(Boolean)
      : `task ${slotName(stuck)}: ${stuck.status?.err ?? ''}`;
  tell(draft, service, obstacle, startedAtMs, context);
}

/** Slots whose task was made by this version of the service. */
function countNew(slots: readonly Slot[], { specVersion }: Service): number {
  return slots.filter(({ wanted }) => wanted.some(({ task }) => task.specVersion === specVersion))
    .length;
}

function isQuiet(progress: Progress, { nowMs }: ServiceContext): boolean {
  const { waitingFor, inFlight, unready, watchedUntilMs } = progress;
  return waitingFor.length === 0 && inFlight === 0 && unready === 0 && watchedUntilMs <= nowMs;
}

/** The first tasks are well: whether the others follow is the operator's decision. */
function hold(
  draft: ServiceDraft,
  service: Service,
  startedAtMs: number,
  updated: number,
  all: number,
): void {
  const name = service.spec?.name ?? '';
  const message = `${updated} of ${all} tasks are updated: use "shoal service promote ${name}" for the others, or "shoal service abort ${name}"`;
  const updateStatus = {
    state: 'paused',
    startedAtMs,
    completedAtMs: 0,
    message,
    heldBy: 'canary',
  };
  draft.service = { ...service, updateStatus };
}

/** A slot whose new task is ready needs no other. Outside of updates this ends duplicates as well. */
export function finishSlot(draft: ServiceDraft, slot: Slot, context: ServiceContext): void {
  const { wanted } = slot;
  if (wanted.length < 2) return;
  const staying = wanted.filter(({ task }) => !context.leaving(task));
  const upToDate = staying.filter(({ task }) => !isDirty(context, task));
  // Of a paused update also the task that takes an old one's place on another node is old.
  const clean = upToDate.length > 0 || staying.length === wanted.length ? upToDate : staying;
  // Two clean ones (or two old ones) come of a write whose outcome was not known: one is enough.
  const best = furthest(clean);
  const bestDirty = furthest(wanted.filter((entry) => !clean.includes(entry)));
  for (const entry of wanted) {
    if (entry === best || entry === bestDirty) continue;
    draft.want(entry, TaskState.SHUTDOWN);
  }
  if (best === undefined || bestDirty === undefined || !isRunning(best)) return;
  const isServing = isRunning(bestDirty) && bestDirty.task.status?.healthy === true;
  const untilMs = isServing ? unreadyUntilMs(draft, best, context) : 0;
  if (untilMs > context.nowMs) draft.wakeAt(untilMs);
  else draft.want(bestDirty, TaskState.SHUTDOWN);
}

/** Until when clients are better served if nothing follows this running task; 0: it is ready, or has no clients. */
function unreadyUntilMs(draft: ServiceDraft, { task }: Entry, context: ServiceContext): number {
  const { status } = task;
  if (status === undefined || status.healthy) return 0;
  draft.hasClients ??= hasClients(draft, context);
  if (!draft.hasClients) return 0;
  const seenMs = context.cluster.life(task.id)?.runningSinceMs;
  return (seenMs ?? Math.min(context.nowMs, status.atMs)) + READY_WITHIN_MS;
}

/** Not of a service whose old tasks all are silent, nor once a new one is: a port that nobody opens costs one wait. */
function hasClients(draft: ServiceDraft, context: ServiceContext): boolean {
  const running = [...draft.slots.values()].flatMap(({ wanted }) => wanted.filter(isRunning));
  const isSilent = ({ task }: Entry) => task.status?.silent === true;
  const old = running.filter(({ task }) => isDirty(context, task));
  if (old.length > 0 && old.every(isSilent)) return false;
  return !running.some((entry) => isSilent(entry) && !isDirty(context, entry.task));
}

function furthest(entries: readonly Entry[]): Entry | undefined {
  const rank = (entry: Entry) => (isTerminal(observed(entry)) ? -1 : observed(entry));
  return [...entries].sort((a, b) => rank(b) - rank(a) || (a.task.id < b.task.id ? -1 : 1))[0];
}

/** Nothing in it is, or is about to be, what the service asks for. */
function isDirtySlot(slot: Slot, context: ServiceContext): boolean {
  const { wanted, newest } = slot;
  if (wanted.length > 0) return wanted.every((entry) => isDirty(context, entry.task));
  return newest !== undefined && isDirty(context, newest.task);
}

/** `lateMs`: it did not fail, but does not run for so long either. */
type Failure = Readonly<{ task: Task; lateMs?: number }>;

type Progress = {
  /** Slots of which a task was made by this update. */
  updatedSlots: number;
  inFlight: number;
  /** Slots beside them whose new task runs and takes no connections yet. */
  unready: number;
  /** New tasks that are not up yet. */
  waitingFor: Task[];
  /** First failed task of each slot. */
  failed: Failure[];
  /** Until when the new tasks that are up have to be watched. */
  watchedUntilMs: number;
};

function measure(
  draft: ServiceDraft,
  slots: readonly Slot[],
  service: Service,
  { policy, startedAtMs }: { policy: UpdatePolicy; startedAtMs: number },
  context: ServiceContext,
): Progress {
  const { nowMs, cluster } = context;
  const progress: Progress = {
    updatedSlots: 0,
    inFlight: 0,
    unready: 0,
    waitingFor: [],
    failed: [],
    watchedUntilMs: nowMs,
  };
  const holdsUntil = (untilMs: number) => {
    if (untilMs <= nowMs) return;
    progress.inFlight += 1;
    draft.wakeAt(untilMs);
  };
  const up: { sinceMs: number; unreadyUntilMs: number }[] = [];
  for (const slot of slots) {
    const made = slot.entries.filter(({ task }) => isMadeBy(service, startedAtMs, task));
    if (made.length > 0) progress.updatedSlots += 1;
    const failed = made.findLast(({ task }) => failedEarly(task, policy, context));
    if (failed !== undefined) progress.failed.push({ task: failed.task });
    const current = slot.wanted.find(({ task }) => !isDirty(context, task));
    if (current === undefined) continue;
    const runningSinceMs = cluster.life(current.task.id)?.runningSinceMs;
    if (isRunning(current)) {
      if (runningSinceMs === undefined) continue;
      if (failed === undefined) {
        const untilMs = unreadyUntilMs(draft, current, context);
        up.push({ sinceMs: runningSinceMs, unreadyUntilMs: untilMs });
      } else holdsUntil(runningSinceMs + policy.delayMs);
      const watchedUntilMs = runningSinceMs + policy.monitorMs;
      progress.watchedUntilMs = Math.max(progress.watchedUntilMs, watchedUntilMs);
    } else if (failed !== undefined) {
      // The slot had its turn. Restarts go on, but an update that may go on is not held up by them.
      const endedAtMs = cluster.life(failed.task.id)?.endedAtMs ?? failed.task.status?.atMs ?? 0;
      holdsUntil(Math.min(endedAtMs, nowMs) + policy.delayMs);
    } else {
      const { deadlineMs } = policy;
      // A task of this round has no time of creation yet.
      const sinceMs = Math.max(
        dueMs(current.task),
        current.stored === undefined ? nowMs : startedAtMs,
      );
      const lateAtMs = deadlineMs === undefined ? undefined : sinceMs + deadlineMs;
      if (deadlineMs !== undefined && lateAtMs !== undefined && lateAtMs <= nowMs) {
        // An update that may fail goes on without it.
        progress.failed.push({ task: current.task, lateMs: deadlineMs });
        continue;
      }
      if (lateAtMs !== undefined) draft.wakeAt(lateAtMs);
      progress.inFlight += 1;
      progress.waitingFor.push(current.task);
    }
  }
  const upSinceMs = up.map(({ sinceMs }) => sinceMs);
  const pauseMs = pauseAfterStart(policy, upSinceMs, progress.failed.length > 0, nowMs);
  for (const { sinceMs, unreadyUntilMs: untilMs } of up) {
    if (sinceMs + pauseMs > nowMs || untilMs <= nowMs) holdsUntil(sinceMs + pauseMs);
    else {
      progress.unready += 1;
      draft.wakeAt(untilMs);
    }
  }
  return progress;
}

/**
 * How long a new task has to run before another slot follows it. The first ones have to live through the monitor
 * period, or a version that does not work would take every slot before its first task fails. Once one has, the delay is
 * enough, until a task fails after all: to wait for each would make an update of 20 tasks take minutes.
 */
function pauseAfterStart(
  { delayMs, monitorMs, failureAction }: UpdatePolicy,
  upSinceMs: readonly number[],
  hasFailed: boolean,
  nowMs: number,
): number {
  const isProven = !hasFailed && upSinceMs.some((sinceMs) => sinceMs + monitorMs <= nowMs);
  return isProven || failureAction === 'continue' ? delayMs : Math.max(delayMs, monitorMs);
}

function isMadeBy(service: Service, startedAtMs: number, task: Task): boolean {
  const madeAtMs = task.meta?.createdAtMs ?? startedAtMs;
  return task.specVersion === service.specVersion && madeAtMs >= startedAtMs;
}

/** Ended by itself before it ran, or not longer after than the monitor. */
function failedEarly(
  task: Task,
  { monitorMs }: UpdatePolicy,
  { cluster }: ServiceContext,
): boolean {
  if (!endedItself(task)) return false;
  const life = cluster.life(task.id);
  if (life?.runningSinceMs !== undefined && life.endedAtMs !== undefined) {
    return life.endedAtMs - life.runningSinceMs <= monitorMs;
  }
  return (task.status?.atMs ?? 0) - dueMs(task) <= monitorMs + START_ALLOWANCE_MS;
}

function dueMs(task: Task): number {
  return Math.max(task.meta?.createdAtMs ?? 0, task.startNotBeforeMs);
}

function becauseOf({ task, lateMs }: Failure): string {
  if (lateMs === undefined) return `due to failure or early termination of task ${task.id}`;
  const why = task.status?.err || task.status?.message || 'not started';
  return `due to no progress for ${lateMs / 1000} s: task ${slotName(task)}: ${why}`;
}

/** Carries out the failure action; false: the update goes on. */
function fail(
  draft: ServiceDraft,
  service: Service,
  policy: UpdatePolicy,
  failure: Failure | undefined,
  { nowMs }: ServiceContext,
): boolean {
  if (policy.failureAction === 'continue' || failure === undefined) return false;
  const because = becauseOf(failure);
  const rollback = service.updateStatus?.state === 'rollback_started';
  const startedAtMs = service.updateStatus?.startedAtMs || nowMs;
  if (policy.failureAction === 'rollback' && service.previousSpec !== undefined) {
    const updateStatus: UpdateStatus = {
      state: 'rollback_started',
      startedAtMs: nowMs,
      completedAtMs: 0,
      message: `update rolled back ${because}`,
    };
    draft.service = {
      ...service,
      spec: service.previousSpec,
      previousSpec: undefined,
      // Any number that no task has: those that kept the spec are told by comparing it.
      specVersion: service.specVersion + 1,
      updateStatus,
    };
    return true;
  }
  const [state, what] = rollback ? ['rollback_paused', 'rollback'] : ['paused', 'update'];
  const message = `${what} paused ${because}`;
  draft.service = { ...service, updateStatus: { state, startedAtMs, completedAtMs: 0, message } };
  return true;
}

function updateSlot(
  draft: ServiceDraft,
  service: Service,
  slot: Slot,
  policy: UpdatePolicy,
  context: ServiceContext,
): void {
  const { cluster } = context;
  const { wanted } = slot;
  if (policy.order === 'start-first' && wanted.some(isRunning)) {
    draft.create(slot, newTask(cluster, service, { slot, desiredState: TaskState.RUNNING }));
    return;
  }
  for (const entry of wanted) draft.want(entry, TaskState.SHUTDOWN);
  // READY until what runs has stopped (`start.ts`): the image is pulled meanwhile.
  const stopping = slot.entries.some((entry) => !entry.removed && mayStillRun(entry.task, context));
  const desiredState = stopping ? TaskState.READY : TaskState.RUNNING;
  draft.create(slot, newTask(cluster, service, { slot, desiredState }));
}

function brokenFirst(a: Slot, b: Slot): number {
  const broken = (slot: Slot) => (slot.wanted.some(isRunning) ? 1 : 0);
  return broken(a) - broken(b) || a.number - b.number || (a.key < b.key ? -1 : 1);
}

/** Keeps the update's status: that it goes on, and what it waits for if there is something to say. */
function tell(
  draft: ServiceDraft,
  service: Service,
  obstacle: string | undefined,
  startedAtMs: number,
  { nowMs }: ServiceContext,
): void {
  const current = service.updateStatus;
  const rollback = current?.state === 'rollback_started';
  const basis = rollback ? (current.message.split(WAITING)[0] ?? '') : 'update in progress';
  const message = obstacle === undefined ? basis : `${basis}${WAITING}${obstacle}`;
  if (isUpdating(service)) {
    if (current?.message === message && current.startedAtMs === startedAtMs) return;
    const dueMs = (service.meta?.updatedAtMs ?? 0) + TELL_MS;
    if (current?.startedAtMs === startedAtMs && dueMs > nowMs) {
      draft.wakeAt(dueMs);
      return;
    }
  }
  const state = rollback ? 'rollback_started' : 'updating';
  const updateStatus = { state, startedAtMs, completedAtMs: 0, message };
  const isPromoted = isUpdating(service) && current?.promoted === true;
  draft.service = {
    ...service,
    updateStatus: isPromoted ? { ...updateStatus, promoted: true } : updateStatus,
  };
}

const WAITING = '; waiting for ';
