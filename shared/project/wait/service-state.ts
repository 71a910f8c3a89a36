import { CRON_SCHEDULE_LABEL } from '../../labels/names.ts';
import { routePorts, routesOf } from '../../model/http/routes.ts';
import { causeOf } from '../../model/replica/cause.ts';
import {
  checkRemedy,
  diagnosisOf,
  readinessWaitOf,
  runsServer,
} from '../../model/replica/diagnosis.ts';
import { type Failure, isUp, type Replica } from '../../model/replica/replica.ts';
import { hasClients, isEnded, isRunning, type TaskFacts } from '../../model/replica/task.ts';
import { hasComposeLifecycle, mayFinish } from '../../model/service/lifecycle.ts';
import type { Reason } from '../../reasons/codes.ts';
import { findReason, isAvailabilityRefusal } from '../../reasons/read.ts';
import { placementDetails, reasonText } from '../../reasons/text.ts';
import { printable } from '../../text/text.ts';
import type { Wait } from '../compose/stack.ts';
import { withRemedy } from './remedies.ts';

/** A service, independent of whether it was read from the store or from the Engine API. */
export type ServiceFacts = Readonly<{
  name: string;
  labels: Readonly<Record<string, string>>;
  /** Undefined unless the service is replicated. */
  replicas: number | undefined;
  job: Readonly<{ done: number; total: number }> | undefined;
  /** The managers' count, which excludes the tasks on a node that is down. */
  runningTasks: number | undefined;
  desiredTasks: number;
  maxAttempts: number;
  /** The update's monitor period, or 0 for the default. */
  monitorMs: number;
  /** The targets of the published ports. */
  targetPorts: readonly number[];
  /** The state is empty if the service has had no update. */
  update: Readonly<{ state: string; message: string; reason: Reason | undefined }>;
  /** Set until all `pre_start` steps of the spec have succeeded. */
  steps: StepFacts | undefined;
  /** Whether the spec has a command or an entrypoint. */
  hasCommand: boolean;
  /** Whether the spec has worked before, and no task of another spec is left. Its tasks then need no monitor period. */
  isProven?: boolean;
  /** Whether a release rolls the update back, so that it does not stay paused. */
  isAtomic?: boolean;
}>;

type StepFacts = Readonly<{
  failedTaskId: string | undefined;
  /** The reason in the status of the outstanding step's task. */
  reason: Reason | undefined;
}>;

/** The part of a task that is needed to read its log. */
export type FailedTask = Pick<TaskFacts, 'id' | 'hasTty'>;

/** A replica whose last task to end has failed. */
export type FailingReplica = Replica & Readonly<{ failure: Failure<TaskFacts> }>;

/** Why a task gets no node. A `permanent` obstacle would remain even if all nodes were available and empty. */
export type Obstacle = Readonly<{ kind: 'permanent' | 'lasting'; reason: string; remedy: string }>;

/** The progress of a service in converging to its spec. */
export type ServiceState = Readonly<{
  name: string;
  /** A summary such as `2/3 tasks running`. */
  text: string;
  reached: Readonly<Record<Wait, boolean>>;
  /** Whether an update has made all of its new tasks ready, so that dependents can start during its monitor period. */
  hasReadyTasks?: boolean;
  /** The reason why the service cannot converge without intervention. */
  failure: string | undefined;
  /** The task whose output explains `failure`, `rollbackReason` or `lastError`. */
  failedTask: FailedTask | undefined;
  /** Whether the running tasks listen on their routed or published ports, and are not awaited to respond. A dependent service may be the one that opens them. */
  isListening: boolean;
  /** The error of a task that listens, but not on the port of a route or on a published one, or that blocks an update because it does not respond. The task may still recover. */
  wrongPort: string | undefined;
  /** The error of a task that listens on none of its published ports, if the service still counts as ready. */
  portWarning?: string | undefined;
  /** Whether the tasks exit with status 0, and are then restarted. */
  isRepeating: boolean;
  /** Why the last update was rolled back. Undefined if it was not. */
  rollbackReason: string | undefined;
  /** The reason why the update is delayed, or else the most recent error of a task. For a task that has not started, that is the step that it waits for. */
  lastError: string | undefined;
  /** A progress message for `lastError` that distinguishes a failed task from a waiting one. */
  notice: string | undefined;
  /** Absent if `notice` describes a wait. */
  noticeKind?: 'failure' | 'advice' | undefined;
  /** Whether the service has a published port or a route, but all of its tasks have finished. */
  isUnserved: boolean;
  /** Whether the service is a server, but a task has exited with status 0 and is not restarted. */
  hasExited: boolean;
  /** Whether the service has no command and no restart policy, and its tasks have exited with status 0 just after their start. */
  lacksCommand?: boolean;
  /** Whether a running task has no health check. */
  isUnchecked?: boolean;
  /** Why the service cannot complete, if that is certain. It is a failure only if another service waits for the completion. */
  endless?: string | undefined;
  /** Whether an update or a rollback has begun and has not completed. */
  isUpdating: boolean;
  /** Whether the update is paused because its canary waits for the operator. `failure` then describes how to continue. */
  awaitsPromotion: boolean;
  /** False while a running task is in its monitor period. Only `monitor` can determine that, from the fields below. */
  isStable: boolean;
  /** The tasks that have to stay up for `monitorMs`, with their start by the clocks of the nodes. */
  running: readonly Readonly<{ id: string; sinceMs: number }>[];
  monitorMs: number;
  /** The replicas with a failure that counts for a deployment, the latest failure first. */
  failing: readonly FailingReplica[];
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
/** The monitor period of a proven spec without a health check. Such a task can be ready just before it crashes. */
const UNCHECKED_MONITOR_MS = 1_000;
/** A replica has failed after `min` crashes. A restart policy with `max_attempts` can raise that up to `max`. */
const CRASHES = { min: 3, max: 10 };

/** A shell or an interpreter without input exits at once. The rest of this time is for the pull and the start. */
const IMMEDIATE_EXIT_MS = 60_000;
const REMEDIES = {
  step: 'A step must exit: give it a command such as a migration, and not the one that starts the server. If the step needs the port for longer, set its "x-timeout".',
  job: 'Wait for a server with "condition: service_healthy" or "service_started", and remove this job with "shoal service rm". If it is a job that needs the port for longer, set "healthcheck: {disable: true}".',
  signal: 'Its process has no handler for the signal: add one, or set "init: true".',
  restarted:
    'Wait for a server with "condition: service_healthy" or "service_started". For a job, remove "deploy.mode".',
};

const STOPPED = ['paused', 'rollback_paused'];
const STARTED = ['starting', 'running', 'complete'];
const EXITED = ['complete', 'failed'];

const latestFirst = (a: TaskFacts, b: TaskFacts) => b.statusAtMs - a.statusAtMs;

/**
 * Computes the progress of a service. `replicas` must contain only tasks that match the service's current spec.
 * `replaced` has the service's tasks of the spec before that, which explain a rollback.
 */
export function serviceState(
  service: ServiceFacts,
  replicas: readonly Replica[],
  replaced: readonly TaskFacts[] = [],
): ServiceState {
  const { name, labels, job, update, desiredTasks: desired } = service;
  if (service.steps !== undefined) return stepState(service, service.steps);
  const tasks = replicas.flatMap((replica) => replica.tasks);
  const started = job ? [] : tasks.filter(isRunning);
  // A client cannot see that a task's node is down, but the managers do not count such a task.
  const running = Math.min(replicas.filter(isUp).length, service.runningTasks ?? Infinity);
  const wanted = service.replicas ?? desired;
  const failing = replicas
    .filter(isFailing)
    .sort((a, b) => latestFirst(a.failure.task, b.failure.task));
  const down = failing.filter((replica) => !isUp(replica));
  const isOver = replicas.length > 0 && tasks.every(({ state }) => isEnded(state));
  const isJobOver = job !== undefined && isOver && desired === 0;
  // The other slots of a job can still supply its completions, unless nothing is retried.
  const isFinal = ({ state, newest }: Replica) =>
    state === 'abandoned' && (!job || isOver || newest.restart.condition === 'none');
  const final = (isJobOver ? down[0] : down.find(isFinal))?.failure;
  const completed = replicas.filter(hasCompleted).length;
  const isDone = job
    ? job.total > 0 && job.done >= job.total
    : isOver &&
      completed > 0 &&
      failing.length === 0 &&
      replicas.every((one) => hasCompleted(one) || one.state === 'stopped');
  const hasGivenUp = final !== undefined || isJobOver;
  const hasAllTasks =
    running + completed >= Math.min(wanted, desired) && (desired > 0 || wanted === 0);
  const hasSchedule = labels[CRON_SCHEDULE_LABEL] !== undefined;
  const isStopped = STOPPED.includes(update.state);
  const isBusy = update.state === 'updating' || update.state === 'rollback_started';
  const older = isStopped || isBusy ? (service.runningTasks ?? 0) - started.length : 0;
  const ports = portState(service, started);
  const isUnchecked = started.some((task) => task.isUnchecked);
  const hasReadyTasks =
    hasAllTasks &&
    started.length > 0 &&
    failing.length === 0 &&
    ports.isListening &&
    replicas.every(({ state }) => state !== 'running');
  const skipsMonitor = service.isProven === true && hasReadyTasks && !isStopped;
  const monitorMs = Math.min(service.monitorMs || DEFAULT_MONITOR_MS, MAX_MONITOR_MS);
  const isReplicated = hasAllTasks && (!isBusy || skipsMonitor);
  // If the new tasks have finished beside old ones, the old version is still the one that runs.
  const isReady = job ? isDone || hasSchedule : isDone ? older <= 0 : isReplicated;
  const isRolledBack = update.state === 'rollback_completed';
  // The reason of a paused update names its task, but not that task's error. A finished rollback names neither.
  const culpritId = isStopped ? findReason(update.reason, 'task-failed')?.taskId : undefined;
  const culprit = isRolledBack
    ? replaced.filter(({ state }) => ['rejected', ...EXITED].includes(state)).sort(latestFirst)[0]
    : tasks.find(({ id }) => id === culpritId);
  const cause = culprit && causeOf(culprit);
  const causeText = cause?.reason && withRemedy(cause.reason, cause.remedy);
  const isDelayed =
    isAvailabilityRefusal(update.reason) || findReason(update.reason, 'awaits-image');
  const delay = isBusy && isDelayed ? update.message : undefined;
  const [last] = [
    ...down.map(({ failure }) => failure.task),
    ...tasks.filter(isHeldUp),
    ...replaced.filter((task) => !task.isWanted && isHeldUp(task)),
  ].sort(latestFirst);
  const hasFailed = last !== undefined && isEnded(last.state);
  const lastError = last && (hasFailed ? causeOf(last).reason : waitText(last));
  const exited = [culprit, last].find((task) => EXITED.includes(task?.state ?? ''));
  const disk = isBusy && findReason(update.reason, 'node-disk-pressure');
  const repeating = new Set(replicas.filter(isRepeating));
  const isEverRestarted = started.length > 0 && started[0]?.restart.condition === 'any';
  const server = tasks.find((task) => isRunning(task) && runsServer(task.reason));

  return {
    name,
    text: job ? `${job.done}/${job.total} completed` : countText(running, wanted, older),
    reached: {
      started: tasks.some(({ state }) => STARTED.includes(state)) || isReady,
      healthy: isReady,
      completed: isDone,
    },
    hasReadyTasks: hasReadyTasks && update.state === 'updating',
    failure:
      hasGivenUp && !isDone
        ? withRemedy(
            `${job ? "the job's tasks" : 'a task'} failed and will not be retried: ${final?.cause.reason || 'see "service ps"'}`,
            final?.cause.remedy,
          )
        : isStopped
          ? `${pausedText(service)}${causeText ? `: ${causeText}` : ''}`
          : undefined,
    failedTask: hasGivenUp && !isDone ? final?.task : exited,
    ...ports,
    isRepeating:
      !isStopped &&
      !isBusy &&
      failing.length === 0 &&
      repeating.size > 0 &&
      replicas.filter((one) => isUp(one) || repeating.has(one)).length >= wanted,
    rollbackReason: isRolledBack
      ? printable(findReason(update.reason, 'update-completed')?.canaryResult ?? '') ||
        causeText ||
        lastError ||
        'see "service ps"'
      : undefined,
    lastError: delay ?? lastError,
    ...noticeOf(delay, lastError, hasFailed, isBusy ? [...tasks, ...replaced] : []),
    isUnserved: !job && isDone && hasClients(labels, service.targetPorts),
    hasExited: replicas.some(({ state }) => state === 'exited'),
    lacksCommand:
      !job &&
      isDone &&
      !service.hasCommand &&
      mayFinish(labels) &&
      replicas.every(({ newest }) => newest.lifetimeMs < IMMEDIATE_EXIT_MS),
    isUnchecked,
    endless: server?.reason
      ? withRemedy(printable(reasonText(server.reason)), REMEDIES.job)
      : isEverRestarted
        ? withRemedy('it is restarted whenever it exits', REMEDIES.restarted)
        : undefined,
    isUpdating: isStopped || isBusy,
    awaitsPromotion: isStopped && !hasGivenUp && update.reason?.code === 'awaits-promotion',
    isStable: true,
    running: started.map(({ id, statusAtMs, createdAtMs }) => ({
      id,
      sinceMs: Math.max(statusAtMs, createdAtMs),
    })),
    monitorMs: skipsMonitor
      ? Math.min(monitorMs, isUnchecked ? UNCHECKED_MONITOR_MS : 0)
      : monitorMs,
    failing: hasSchedule ? [] : failing,
    maxCrashes: Math.min(Math.max(CRASHES.min, service.maxAttempts + 1), CRASHES.max),
    findObstacle: disk
      ? () => ({
          kind: 'lasting',
          reason: printable(`the update waits for ${reasonText(disk)}`),
          remedy: DISK_REMEDY,
        })
      : undefined,
  };
}

/** `updated` has the old and new tasks of an update in progress. */
function noticeOf(
  delay: string | undefined,
  lastError: string | undefined,
  hasFailed: boolean,
  updated: readonly TaskFacts[],
): Pick<ServiceState, 'notice' | 'noticeKind'> {
  if (delay !== undefined) return { notice: delay };
  if (lastError && hasFailed)
    return { notice: `a task failed: ${lastError}`, noticeKind: 'failure' };
  if (lastError) return { notice: `a task is waiting: ${lastError}` };
  const notice = slowStopText(updated);
  return notice === undefined ? { notice } : { notice, noticeKind: 'advice' };
}

function slowStopText(tasks: readonly TaskFacts[]): string | undefined {
  const reason = tasks.find(
    (task) => !isEnded(task.state) && task.reason?.code === 'stop-slow',
  )?.reason;
  if (reason?.code !== 'stop-slow') return undefined;
  return `an old task is ${reasonText(reason)}${reason.isIgnored ? `. ${REMEDIES.signal}` : ''}`;
}

function pausedText({ update: { reason, message }, isAtomic }: ServiceFacts): string {
  const isFailed = reason?.code === 'update-failed' && !reason.isRollback;
  const summary = isAtomic ? 'the update was stopped' : 'the update is paused';
  return printable(
    isFailed ? `${summary} due to ${reasonText(reason.cause)}` : `${summary}: ${message}`,
  );
}

/** `older` is the number of running tasks that an update has not replaced. */
function countText(running: number, wanted: number, older: number): string {
  if (older <= 0) return `${running}/${wanted} tasks running`;
  return `${running}/${wanted} new tasks running, and ${older} old ${older === 1 ? 'one' : 'ones'}`;
}

/** A deployment only warns about a process without clients that exits with 0. */
function isFailing(replica: Replica): replica is FailingReplica {
  return replica.failure !== undefined && replica.failure.cause.kind !== 'early-exit';
}

/** Reports whether a replica has exited with 0, and is not restarted. */
function hasCompleted(replica: Replica): boolean {
  const { state } = replica;
  return (
    state === 'finished' || state === 'exited' || (state === 'abandoned' && !isFailing(replica))
  );
}

/** Reports whether the last task of a replica to end has exited with 0, and is restarted. */
function isRepeating({ tasks }: Replica): boolean {
  const last = tasks.find(({ state }) => isEnded(state));
  return last?.state === 'complete' && last.restart.condition === 'any' && !last.hasClients;
}

/** Compares the ports that the running tasks listen on with the routed and the published ones. */
function portState(
  { labels, targetPorts, update }: ServiceFacts,
  running: readonly TaskFacts[],
): Pick<ServiceState, 'isListening' | 'wrongPort' | 'portWarning'> {
  const routed = routePorts(routesOf(labels));
  const listensElsewhere = (task: TaskFacts) =>
    (task.closedPorts ?? task.closedTargets)?.listensElsewhere === true;
  const unserved = running.filter(({ closedTargets }) =>
    closedTargets?.ports.some((port) => targetPorts.includes(port)),
  );
  // A task that has opened no port within its readiness wait may be a slow starter, so it causes only a warning. So does
  // any task of a service that has Swarm's lifecycle.
  const tolerated = unserved.filter(
    (task) => task.error && !(listensElsewhere(task) && hasComposeLifecycle(labels)),
  );
  const closed = [
    ...running.filter(({ closedPorts }) =>
      closedPorts?.ports.some((port) => routed.includes(port)),
    ),
    ...unserved.filter((task) => !tolerated.includes(task)),
  ];
  const unresponsive = findReason(update.reason, 'not-responding');
  return {
    isListening: closed.length === 0 && !running.some((task) => task.awaitsResponse),
    wrongPort:
      closed.find(listensElsewhere)?.error || (unresponsive && printable(reasonText(unresponsive))),
    ...(tolerated[0] && { portWarning: tolerated[0].error }),
  };
}

/** Reports whether a task that is meant to run has an error that delays it. A task that is being stopped delays its successor. */
function isHeldUp(task: TaskFacts): boolean {
  if (isEnded(task.state)) return false;
  if (!task.error)
    return (
      task.isWanted && (diagnosisOf(task.reason) ?? readinessWaitOf(task.reason)) !== undefined
    );
  if (!task.isWanted)
    return task.reason?.code === 'drain-slow' || task.reason?.code === 'awaits-import';
  return task.state !== 'running' || (task.closedPorts ?? task.closedTargets) !== undefined;
}

/** Returns the error of a task that has not ended, with the scheduler's detailed reasons if it is pending. */
function waitText({ error, reason }: TaskFacts): string {
  const diagnosis = diagnosisOf(reason);
  if (diagnosis !== undefined) {
    const remedy = diagnosis.code === 'runs-server' ? REMEDIES.job : checkRemedy(diagnosis);
    return `${printable(reasonText(diagnosis))}. ${remedy}`;
  }
  const wait = readinessWaitOf(reason);
  if (wait !== undefined) return printable(reasonText(wait));
  const details = placementDetails(reason);
  return printable(details === undefined ? error : `${error}: ${details}`);
}

/** Returns the state of a service whose `pre_start` steps have not all succeeded. Its tasks belong to an earlier spec. */
function stepState(service: ServiceFacts, { failedTaskId, reason }: StepFacts): ServiceState {
  const { name, update } = service;
  const message = printable(update.message);
  const isStopped = STOPPED.includes(update.state);
  const isOfStep = findReason(update.reason, 'step-active', 'step-waiting', 'step-failed');
  if (isOfStep?.code === 'step-active' && reason?.code === 'runs-server') {
    const cause = printable(`${isOfStep.step}: ${reasonText(reason)}`);
    return {
      ...waitingState(name, cause),
      failure: runsServer(reason) ? withRemedy(cause, REMEDIES.step) : undefined,
      notice: `${cause}. ${REMEDIES.step}`,
    };
  }
  return {
    ...waitingState(name, message),
    failure: isStopped ? pausedText(service) : undefined,
    failedTask: failedTaskId === undefined ? undefined : { id: failedTaskId, hasTty: false },
    notice: isStopped || !isOfStep ? undefined : message,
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
    failing: [],
    hasExited: false,
    maxCrashes: CRASHES.min,
    findObstacle: undefined,
  };
}
