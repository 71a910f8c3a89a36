import { formatCompactDuration } from '../../../shared/docker/duration.ts';
import { msToNs } from '../../../shared/docker/units.ts';
import {
  type PreStartProgress,
  type Service,
  type Task,
  type TaskSpec,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { DRAIN_DELAY_LABEL, PRE_STOP_LABEL } from '../../../shared/labels/names.ts';
import { runsServer } from '../../../shared/model/replica/diagnosis.ts';
import {
  preStartSteps,
  stepTaskSpec,
  stepTimeoutMs,
} from '../../../shared/model/service/pre-start.ts';
import { isTerminal, isWanted } from '../../../shared/model/service/task-state.ts';
import type { Reason } from '../../../shared/reasons/codes.ts';
import { plainError } from '../../../shared/reasons/plain-error.ts';
import { taskReason } from '../../../shared/reasons/read.ts';
import { reasonText } from '../../../shared/reasons/text.ts';
import { messageFields, stopFields } from '../../../shared/reasons/write.ts';
import { displayName } from '../../model/find.ts';
import { isDown } from '../../model/nodes/node-state.ts';
import { progressAfter, stepTitle, withFailedStep } from '../../model/services/pre-start.ts';
import { losesVolume } from '../../model/volumes/claims.ts';
import { stepObstacle } from '../../safety/steps.ts';
import { withObstacle } from '../../safety/working-version.ts';
import { nodeOf, type ServiceContext } from './context.ts';
import { type Entry, observed, type ServiceDraft, Slot, stateOf } from './draft.ts';
import { mayStillRun } from './partition.ts';
import { RECHECK_RULES_MS } from './permit.ts';
import { exitedOnItsOwn } from './restart.ts';
import { isOccupied } from './scale.ts';
import { createdAtMs, newTask, type TaskCreationContext } from './tasks.ts';
import { localTie } from './volumes.ts';

/**
 * Runs the outstanding `pre_start` steps of a service, one at a time. A step's task is created in the same transaction
 * that records its id in the service, and is never replaced, so no failure can make a step run twice.
 */
export function stepPreStart(draft: ServiceDraft, context: ServiceContext): void {
  const { steps } = draft;
  if (draft.service === undefined) return;
  if (steps.wanted.some((entry) => observed(entry) === TaskState.COMPLETE))
    draft.service = withObstacle(draft.service, 'migrated');
  const { service } = draft;
  const progress = service.preStart;
  for (const entry of steps.wanted) {
    const isCurrent = entry.task.id === progress?.taskId;
    // A step of a superseded update can finish once it has started, because stopping a migration can do harm.
    const isCancelled = !isCurrent && entry.task.desiredState < TaskState.RUNNING;
    // A step that runs a server would hold up the update that corrects it until its timeout.
    const isEndless = !isCurrent && runsServer(taskReason(entry.task.status));
    if (isCancelled || isEndless || exitedOnItsOwn(entry.task)) draft.stop([entry], 'step');
    else supervise(draft, service, entry, context);
  }
  if (progress === undefined || progress.failed) return;
  if (progress.taskId === '') createStep(draft, service, progress, context);
  else followStep(draft, service, progress, context);
}

/** Stops a step that has lost its node or its volume, or has exceeded its timeout. */
function supervise(
  draft: ServiceDraft,
  service: Service,
  entry: Entry,
  context: ServiceContext,
): void {
  const { cluster, nowMs } = context;
  const { task } = entry;
  const timeoutMs = task.preStart?.timeoutMs ?? 0;
  // A new leader restarts the timeout, because its clock can be ahead of the one that recorded the creation.
  const dueMs = Math.max(createdAtMs(task, cluster), cluster.leadingSinceMs) + timeoutMs;
  const reason =
    lossReason(service, task, context) ?? (dueMs <= nowMs ? timeoutReason(task) : undefined);
  if (reason === undefined) {
    draft.wakeAt(dueMs);
    return;
  }
  entry.task = { ...task, ...stopFields(reason) };
  draft.stop([entry], 'step');
}

/** Returns why the task of a step cannot continue on its node, if it cannot. */
export function lossReason(
  service: Service,
  task: Task,
  context: ServiceContext,
): Reason | undefined {
  // The node was removed or has shut down.
  if (isTerminal(stateOf(task)))
    return { code: 'node-stopped-task', message: task.status?.message ?? '' };
  const node = nodeOf(context, task);
  if (node === undefined) return undefined;
  if (isDown(node)) {
    const mayHaveRun = task.desiredState === TaskState.RUNNING;
    return { code: 'node-down', node: displayName('node', node), mayHaveRun };
  }
  if (losesVolume(context.cluster.storage, task)) return { code: 'volume-lost' };
  const tie = localTie(context.cluster, service, task);
  return tie?.kind === 'leave' ? tie.reason : undefined;
}

function timeoutReason({ preStart, status }: Task): Reason {
  const timeout = formatCompactDuration(msToNs(preStart?.timeoutMs ?? 0));
  return { code: 'step-timeout', timeout, error: status?.err || undefined };
}

function createStep(
  draft: ServiceDraft,
  service: Service,
  progress: PreStartProgress,
  context: ServiceContext,
): void {
  const { spec, updateStatus } = service;
  const step = preStartSteps(spec)[progress.completed];
  if (step === undefined || spec?.task === undefined || updateStatus?.state !== 'updating') return;
  if (draft.steps.entries.some(({ task }) => mayStillRun(task, context))) {
    report(draft, service, { code: 'step-waiting', step: stepTitle(service) });
    return;
  }
  const ports = (spec.endpoint?.ports ?? []).map(({ targetPort }) => targetPort);
  const created: Task = {
    ...newStepTask(context.cluster, draft, service, stepTaskSpec(spec.task, step)),
    sequence: (draft.steps.entries[0]?.task.sequence ?? 0) + 1,
    preStart: {
      step: progress.completed + 1,
      timeoutMs: stepTimeoutMs(step),
      ...(step.timeoutNs === 0 && { servicePorts: { ports } }),
    },
  };
  draft.create(draft.steps, created);
  const started = { ...service, preStart: { ...progress, taskId: created.id } };
  report(draft, started, { code: 'step-active', step: stepTitle(service), isRunning: false });
}

/** Returns a task with the volumes of the first replica. It stays READY until its container exists. See `followStep`. */
export function newStepTask(
  cluster: TaskCreationContext,
  draft: ServiceDraft,
  service: Service,
  task: TaskSpec,
): Task {
  const { spec } = service;
  const { [PRE_STOP_LABEL]: _hook, [DRAIN_DELAY_LABEL]: _delay, ...labels } = spec?.labels ?? {};
  return newTask(
    cluster,
    { ...service, spec: spec && { ...spec, labels, task, endpoint: undefined } },
    { slot: firstSlot(draft), desiredState: TaskState.READY },
  );
}

/** Returns the slot whose volumes a step uses. The step of a global service runs on any eligible node. */
function firstSlot(draft: ServiceDraft): Slot {
  if (draft.isGlobal) return new Slot('', 0, '');
  const [first] = [...draft.slots.values()].filter(isOccupied).sort((a, b) => a.number - b.number);
  return first ?? new Slot('1', 1, '');
}

function followStep(
  draft: ServiceDraft,
  service: Service,
  progress: PreStartProgress,
  context: ServiceContext,
): void {
  const entry = draft.steps.entries.find(({ task }) => task.id === progress.taskId);
  if (entry === undefined) {
    draft.service = withFailedStep(service, 'its task was deleted, so its result is unknown');
  } else if (observed(entry) === TaskState.COMPLETE) {
    finishStep(draft, service, progress.completed + 1, context);
  } else if (!isWanted(entry.task.desiredState)) {
    const { stopReason, status } = entry.task;
    const error = stopReason || plainError(status?.err ?? '') || status?.message;
    draft.service = withFailedStep(service, error ?? '');
  } else if (service.updateStatus?.state === 'updating') {
    // A node never creates a container for a step that is allowed to run, even if it has lost the first container.
    const isDue =
      observed(entry) === TaskState.READY && entry.task.desiredState < TaskState.RUNNING;
    const obstacle = isDue ? stepObstacle(context.cluster.view, service) : undefined;
    if (obstacle !== undefined) draft.wakeAt(context.nowMs + RECHECK_RULES_MS);
    const refusal = isDue && obstacle === undefined ? draft.start(entry) : undefined;
    if (refusal !== undefined) {
      entry.task = { ...entry.task, ...stopFields(refusal) };
      draft.stop([entry], 'step');
      draft.service = withFailedStep(service, reasonText(refusal));
      return;
    }
    report(draft, service, activityOf(stepTitle(service), entry.task, obstacle));
  }
}

function activityOf(step: string, task: Task, refusal: string | undefined): Reason {
  const isRunning = task.desiredState === TaskState.RUNNING;
  const obstacle = refusal ?? (isRunning ? undefined : task.status?.err);
  return obstacle
    ? { code: 'step-waiting', step, obstacle }
    : { code: 'step-active', step, isRunning };
}

function finishStep(
  draft: ServiceDraft,
  service: Service,
  completed: number,
  context: ServiceContext,
): void {
  if (completed < preStartSteps(service.spec).length) {
    const progress = progressAfter(completed);
    draft.service = { ...service, preStart: progress };
    createStep(draft, draft.service, progress, context);
    return;
  }
  // The first tasks of a service are not an update, so the update's failure action must not apply to them.
  const isNew = service.previousSpec === undefined;
  const updateStatus = isNew ? undefined : service.updateStatus;
  draft.service = { ...service, preStart: undefined, updateStatus };
}

function report(draft: ServiceDraft, service: Service, reason: Reason): void {
  const fields = messageFields(reason);
  const { updateStatus: status } = service;
  draft.service =
    status === undefined || status.message === fields.message
      ? service
      : { ...service, updateStatus: { ...status, ...fields } };
}

/** Reports whether a service has outstanding steps, or the task of a step that has not terminated. */
export function hasOpenSteps({ service, steps }: ServiceDraft): boolean {
  return (
    service?.preStart !== undefined || steps.entries.some(({ task }) => !isTerminal(stateOf(task)))
  );
}
