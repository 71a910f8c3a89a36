import type { ServiceJson, TaskJson } from '../../docker/api/swarm.ts';
import { nsToMs } from '../../docker/units.ts';
import { CRON_SCHEDULE_LABEL } from '../../labels/names.ts';
import { routePorts, routesOf } from '../../model/http/routes.ts';
import { completions } from '../../model/jobs/completions.ts';
import { finishesOnSuccess, hasComposeLifecycle } from '../../model/service/lifecycle.ts';
import { hasPromotionHint, updateObstacle } from '../../model/service/waiting.ts';
import { printable } from '../../text/text.ts';
import type { Wait } from '../compose/stack.ts';
import { withRemedy } from './causes.ts';
import {
  causeOf,
  hasEnded,
  isWanted,
  newestFirst,
  type SlotFailure,
  slotFailures,
  statusTimeMs,
} from './slots.ts';

/** Why a task gets no node. A `permanent` obstacle would remain even if all nodes were available and empty. */
export type Obstacle = Readonly<{ kind: 'permanent' | 'lasting'; reason: string; remedy: string }>;

/** The progress of a service in converging to its spec. */
export type ServiceState = Readonly<{
  name: string;
  /** A summary such as `2/3 tasks running`. */
  text: string;
  reached: Readonly<Record<Wait, boolean>>;
  /** The reason why the service cannot converge without intervention. */
  failure: string | undefined;
  /** The task whose output explains `failure`, `rollbackReason` or `lastError`. */
  failedTask: Pick<TaskJson, 'ID' | 'Spec'> | undefined;
  /** Whether the running tasks listen on their routed or published ports. A dependent service may be the one that opens them. */
  isListening: boolean;
  /** The error of a task that listens, but not on the port of a route or on a published one. The task may still open that port. */
  wrongPort: string | undefined;
  /** The error of a task that listens on none of its published ports, if the service still counts as ready. */
  portWarning?: string | undefined;
  /** Whether the tasks exit with status 0, and are then restarted. */
  isRepeating: boolean;
  /** Why the last update was rolled back. Undefined if it was not. */
  rollbackReason: string | undefined;
  /** What delays the update, or else the most recent error of a task. For a task that has not started, that is the step that it waits for. */
  lastError: string | undefined;
  /** A progress message for `lastError` that distinguishes a failed task from a waiting one. */
  notice: string | undefined;
  /** Whether the service has a published port or a route, but all of its tasks have finished. */
  isUnserved: boolean;
  /** Whether an update or a rollback has begun and has not completed. */
  isUpdating: boolean;
  /** Whether the update is paused because its canary waits for the operator. `failure` then describes how to continue. */
  awaitsPromotion: boolean;
  /** False while a running task is in its monitor period. Only `monitor` can determine that, from the fields below. */
  isStable: boolean;
  /** The tasks that have to stay up for `monitorMs`, with their start by the clocks of the nodes. */
  running: readonly Readonly<{ id: string; sinceMs: number }>[];
  monitorMs: number;
  slotFailures: readonly SlotFailure[];
  /** The number of crashes in a row after which a replica has failed. */
  maxCrashes: number;
  /** Set while a task waits for a node. Returns undefined if the task can still get one. */
  findObstacle: (() => Obstacle | undefined) | undefined;
}>;

/** The states of services, by name. */
export type ServiceStates = ReadonlyMap<string, ServiceState>;

/** Reports whether a service is not ready yet. */
export const isOpen = ({ reached, isListening, isStable }: ServiceState): boolean =>
  !(reached.healthy && isListening && isStable);

export const DISK_REMEDY = 'Free disk space on the node. "shoal node df" shows what uses it.';
/** The longest monitor period of a task outside of a rolling update. */
export const MAX_MONITOR_MS = 60_000;
/** Swarm's default for updates. */
const DEFAULT_MONITOR_MS = 5_000;
/** A replica has failed after `min` crashes. A restart policy with `max_attempts` can raise that up to `max`. */
const CRASHES = { min: 3, max: 10 };

const STOPPED = ['paused', 'rollback_paused'];
const STARTED = ['starting', 'running', 'complete'];
const EXITED = ['complete', 'failed'];

const listensElsewhere = ({ ClosedPorts, ClosedTargets }: TaskJson['Status']) =>
  (ClosedPorts ?? ClosedTargets)?.ListensElsewhere === true;

/**
 * Computes the progress of a service. `tasks` must contain only tasks that match their service's current spec.
 * `replaced` has the service's tasks of the spec before that, which explain a rollback.
 */
export function serviceState(
  service: ServiceJson,
  tasks: readonly TaskJson[],
  replaced: readonly TaskJson[] = [],
): ServiceState {
  const { Spec, ServiceStatus, UpdateStatus, PreStartStatus } = service;
  if (PreStartStatus !== undefined) return preStartState(service, PreStartStatus);
  const message = printable(UpdateStatus?.Message ?? '');
  const own = tasks.filter(({ ServiceID }) => ServiceID === service.ID);
  const states = own.map(({ Status }) => Status.State);
  const started = own.filter(
    ({ Status, DesiredState }) => Status.State === 'running' && DesiredState === 'running',
  );
  // A task on a down node keeps its last state, but the managers do not count it.
  const running = Math.min(started.length, ServiceStatus?.RunningTasks ?? started.length);
  const ports = routePorts(routesOf(Spec.Labels ?? {}));
  const targets = (Spec.EndpointSpec?.Ports ?? []).map(({ TargetPort }) => TargetPort);
  const unserved = started.filter(({ Status }) =>
    Status.ClosedTargets?.Ports.some((port) => targets.includes(port)),
  );
  // A task that has opened no port within its readiness wait may be a slow starter, so it causes only a warning. So does
  // any task of a service that has Swarm's lifecycle.
  const tolerated = unserved.filter(
    ({ Status }) => Status.Err && !(listensElsewhere(Status) && hasComposeLifecycle(Spec.Labels)),
  );
  const notListening = [
    ...started.filter(({ Status }) =>
      Status.ClosedPorts?.Ports.some((port) => ports.includes(port)),
    ),
    ...unserved.filter((task) => !tolerated.includes(task)),
  ];
  const canaryResult = /^rollback completed: (.+)/.exec(message)?.[1];
  const job = completions(service);
  const desired = ServiceStatus?.DesiredTasks ?? 0;
  const wanted = Spec.Mode.Replicated?.Replicas ?? desired;
  const isOver = own.length > 0 && own.every(hasEnded);
  const { Condition = 'any', MaxAttempts = 0 } = Spec.TaskTemplate.RestartPolicy ?? {};
  const restartsOnSuccess =
    Condition === 'any' && !finishesOnSuccess(Spec.Labels, Spec.EndpointSpec?.Ports);
  const completed = states.filter((state) => state === 'complete').length;
  const hasClients = ports.length > 0 || (Spec.EndpointSpec?.Ports?.length ?? 0) > 0;
  const failures = slotFailures(Spec, own, !job && restartsOnSuccess && hasClients);
  const down = failures.filter(({ isDown }) => isDown);
  const final =
    Condition === 'none' || (job !== undefined && isOver && desired === 0)
      ? down[0]
      : down.find(({ isAbandoned }) => isAbandoned && MaxAttempts > 0 && (!job || isOver));
  const hasGivenUp = final !== undefined || (job !== undefined && isOver && desired === 0);
  const isDone = job
    ? job.total > 0 && job.done >= job.total
    : completed > 0 && isOver && !hasGivenUp && failures.length === 0;
  const succeeded = running + (restartsOnSuccess ? 0 : completed);
  const hasAllTasks = succeeded >= Math.min(wanted, desired) && (desired > 0 || wanted === 0);
  const hasSchedule = Spec.Labels?.[CRON_SCHEDULE_LABEL] !== undefined;
  const isStopped = STOPPED.includes(UpdateStatus?.State ?? '');
  const isReady = job
    ? isDone || hasSchedule
    : (hasAllTasks && !isBusy(UpdateStatus?.State)) || isDone;
  const isRolledBack = UpdateStatus?.State === 'rollback_completed';
  // The message of a paused update names its task, but not that task's error. A finished rollback names neither.
  const culprit = isRolledBack
    ? replaced
        .filter(({ Status }) => ['rejected', ...EXITED].includes(Status.State))
        .sort(newestFirst)[0]
    : own.find(({ ID }) => isStopped && message.endsWith(` task ${ID}`));
  const cause = culprit && causeOf(culprit, Spec);
  const causeText = cause?.reason && withRemedy(cause.reason, cause.remedy);
  const delay = updateObstacle(service);
  const [last] = own
    .filter((task) => down.some((one) => one.task === task) || isHeldUp(task))
    .sort(newestFirst);
  const lastError = last && (hasEnded(last) ? causeOf(last, Spec).reason : waitText(last));
  const exited = [culprit, last].find((task) => EXITED.includes(task?.Status.State ?? ''));
  const disk =
    isBusy(UpdateStatus?.State) && /; waiting for (node \S+: disk pressure.*)/.exec(message)?.[1];
  const monitorMs = nsToMs(Spec.UpdateConfig?.Monitor ?? 0) || DEFAULT_MONITOR_MS;
  return {
    name: Spec.Name,
    text: job ? `${job.done}/${job.total} completed` : `${running}/${wanted} tasks running`,
    reached: {
      started: states.some((state) => STARTED.includes(state)) || isReady,
      healthy: isReady,
      completed: isDone,
    },
    failure:
      hasGivenUp && !isDone
        ? withRemedy(
            `${job ? "the job's tasks" : 'a task'} failed and will not be retried: ${final?.cause.reason || 'see "service ps"'}`,
            final?.cause.remedy,
          )
        : isStopped
          ? `the update is paused: ${message}${causeText ? `: ${causeText}` : ''}`
          : undefined,
    failedTask: hasGivenUp && !isDone ? final?.task : exited,
    isListening: notListening.length === 0,
    wrongPort: notListening.find(({ Status }) => listensElsewhere(Status))?.Status.Err,
    ...(tolerated[0] && { portWarning: tolerated[0].Status.Err }),
    isRepeating:
      !job &&
      restartsOnSuccess &&
      !isStopped &&
      !isBusy(UpdateStatus?.State) &&
      !hasClients &&
      failures.length === 0 &&
      completed > 0 &&
      running + completed >= wanted,
    rollbackReason: isRolledBack
      ? (canaryResult ?? (causeText || lastError) ?? 'see "service ps"')
      : undefined,
    lastError: delay ?? lastError,
    notice:
      delay ??
      (lastError && `a task ${last && hasEnded(last) ? 'failed' : 'is waiting'}: ${lastError}`),
    isUnserved: !job && hasClients && isDone,
    isUpdating: isStopped || isBusy(UpdateStatus?.State),
    awaitsPromotion: isStopped && !hasGivenUp && hasPromotionHint(message, Spec.Name),
    isStable: true,
    running: (job ? [] : started).map((task) => ({
      id: task.ID,
      sinceMs: Math.max(statusTimeMs(task), Date.parse(task.CreatedAt ?? '') || 0),
    })),
    monitorMs: Math.min(monitorMs, MAX_MONITOR_MS),
    slotFailures: hasSchedule ? [] : failures,
    maxCrashes: Math.min(Math.max(CRASHES.min, MaxAttempts + 1), CRASHES.max),
    findObstacle: disk
      ? () => ({ kind: 'lasting', reason: `the update waits for ${disk}`, remedy: DISK_REMEDY })
      : undefined,
  };
}

/** Reports whether a task that is meant to run has an error that delays it. A task that is being stopped delays its successor. */
function isHeldUp(task: TaskJson): boolean {
  const { State, Err, Message, ClosedPorts, ClosedTargets } = task.Status;
  if (!Err || hasEnded(task)) return false;
  if (!isWanted(task)) return Message === 'stopping';
  return State !== 'running' || (ClosedPorts ?? ClosedTargets) !== undefined;
}

/** Returns the error of a task that has not ended, with the scheduler's detailed reasons if it is pending. */
function waitText({ Status: { Err = '', Message = '' } }: TaskJson): string {
  const detail = /^pending task scheduling: (.+)/s.exec(Message)?.[1];
  return printable(detail === undefined ? Err : `${Err}: ${detail}`);
}

/** Returns the state of a service whose `pre_start` steps have not all succeeded. Its tasks belong to an earlier spec. */
function preStartState(
  { Spec, UpdateStatus }: ServiceJson,
  { Failed, TaskID }: NonNullable<ServiceJson['PreStartStatus']>,
): ServiceState {
  const Message = printable(UpdateStatus?.Message ?? '');
  const isStopped = STOPPED.includes(UpdateStatus?.State ?? '');
  return {
    ...waitingState(Spec.Name, Message),
    failure: isStopped ? `the update is paused: ${Message}` : undefined,
    failedTask: Failed && TaskID !== undefined ? { ID: TaskID, Spec: {} } : undefined,
    notice: isStopped || !Message.startsWith('pre_start') ? undefined : Message,
  };
}

/** Returns the state of a service that has no tasks of its new spec yet, for the reason in `text`. */
export function waitingState(name: string, text: string): ServiceState {
  return {
    name,
    text,
    reached: { started: false, healthy: false, completed: false },
    failure: undefined,
    failedTask: undefined,
    isListening: true,
    wrongPort: undefined,
    isRepeating: false,
    rollbackReason: undefined,
    lastError: undefined,
    notice: text,
    isUnserved: false,
    isUpdating: true,
    awaitsPromotion: false,
    isStable: true,
    running: [],
    monitorMs: 0,
    slotFailures: [],
    maxCrashes: CRASHES.min,
    findObstacle: undefined,
  };
}

const isBusy = (state: string | undefined) => state === 'updating' || state === 'rollback_started';
