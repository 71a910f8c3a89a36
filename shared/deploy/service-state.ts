import type { Wait } from '../compose/stack.ts';
import type { ServiceJson, TaskJson } from '../docker/api/swarm.ts';
import { CRON_SCHEDULE_LABEL } from '../labels/names.ts';
import { routePorts, routesOf } from '../model/http/routes.ts';
import { completions } from '../model/jobs/completions.ts';
import { finishesOnSuccess, hasComposeLifecycle } from '../model/service/lifecycle.ts';
import { updateObstacle } from '../model/service/waiting.ts';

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
}>;

/** The states of services, by name. */
export type ServiceStates = ReadonlyMap<string, ServiceState>;

/** Reports whether a service is not ready yet. */
export const isOpen = ({ reached, isListening }: ServiceState): boolean =>
  !(reached.healthy && isListening);

const STOPPED = ['paused', 'rollback_paused'];
const STARTED = ['starting', 'running', 'complete'];
const EXITED = ['complete', 'failed'];
const ENDED = ['complete', 'shutdown', 'failed', 'rejected', 'remove', 'orphaned'];

const newestFirst = (a: TaskJson, b: TaskJson) =>
  a.Status.Timestamp < b.Status.Timestamp ? 1 : -1;
const listensElsewhere = ({ ClosedPorts, ClosedTargets }: TaskJson['Status']) =>
  (ClosedPorts ?? ClosedTargets)?.ListensElsewhere === true;
const hasFailed = ({ Status }: TaskJson) => ['failed', 'rejected'].includes(Status.State);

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
  const [last] = own.filter(({ Status }) => Status.Err).sort(newestFirst);
  const lastError = last?.Status.Err;
  const outcome = ENDED.includes(last?.Status.State ?? '') ? 'failed' : 'is waiting';
  const canaryResult = /^rollback completed: (.+)/.exec(UpdateStatus?.Message ?? '')?.[1];
  const job = completions(service);
  const desired = ServiceStatus?.DesiredTasks ?? 0;
  const wanted = Spec.Mode.Replicated?.Replicas ?? desired;
  const hasEnded = states.length > 0 && states.every((state) => ENDED.includes(state));
  const { Condition = 'any', MaxAttempts = 0 } = Spec.TaskTemplate.RestartPolicy ?? {};
  const restartsOnSuccess =
    Condition === 'any' && !finishesOnSuccess(Spec.Labels, Spec.EndpointSpec?.Ports);
  const completed = states.filter((state) => state === 'complete').length;
  const failed = own.filter(hasFailed).sort(newestFirst);
  // The orchestrator creates a replacement in the transaction that shuts down the failed task.
  const isAbandoned = hasEnded && own.every(({ DesiredState }) => DesiredState === 'shutdown');
  const hasNoRetry = Condition === 'none' || (MaxAttempts > 0 && isAbandoned && completed === 0);
  const hasGivenUp =
    (failed.length > 0 && hasNoRetry) || (job !== undefined && hasEnded && desired === 0);
  const isDone = job
    ? job.total > 0 && job.done >= job.total
    : completed > 0 && hasEnded && !hasGivenUp;
  const succeeded = running + (restartsOnSuccess ? 0 : completed);
  const hasAllTasks = succeeded >= Math.min(wanted, desired) && (desired > 0 || wanted === 0);
  const hasSchedule = Spec.Labels?.[CRON_SCHEDULE_LABEL] !== undefined;
  const isStopped = STOPPED.includes(UpdateStatus?.State ?? '');
  const isReady = job
    ? isDone || hasSchedule
    : (hasAllTasks && !isBusy(UpdateStatus?.State)) || isDone;
  const isRolledBack = UpdateStatus?.State === 'rollback_completed';
  // The message of a paused update names its task, but not that task's error. A finished rollback names neither.
  const cause = isRolledBack
    ? replaced.filter(hasFailed).sort(newestFirst)[0]
    : own.find(({ ID }) => isStopped && UpdateStatus?.Message?.endsWith(` task ${ID}`));
  const causeError = cause?.Status.Err;
  const exited = [cause, last].find((task) => EXITED.includes(task?.Status.State ?? ''));
  const delay = updateObstacle(service);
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
        ? `${job ? "the job's tasks" : 'a task'} failed and will not be retried: ${lastError ?? 'see "service ps"'}`
        : isStopped
          ? `the update is paused: ${UpdateStatus?.Message}${causeError ? `: ${causeError}` : ''}`
          : undefined,
    failedTask: hasGivenUp && !isDone ? failed[0] : exited,
    isListening: notListening.length === 0,
    wrongPort: notListening.find(({ Status }) => listensElsewhere(Status))?.Status.Err,
    ...(tolerated[0] && { portWarning: tolerated[0].Status.Err }),
    isRepeating:
      !job &&
      restartsOnSuccess &&
      !isStopped &&
      !isBusy(UpdateStatus?.State) &&
      failed.length === 0 &&
      completed > 0 &&
      running + completed >= wanted,
    rollbackReason: isRolledBack
      ? (canaryResult ?? (causeError || lastError) ?? 'see "service ps"')
      : undefined,
    lastError: delay ?? lastError,
    notice: delay ?? (lastError && `a task ${outcome}: ${lastError}`),
  };
}

/** Returns the state of a service whose `pre_start` steps have not all succeeded. Its tasks belong to an earlier spec. */
function preStartState(
  { Spec, UpdateStatus }: ServiceJson,
  { Failed, TaskID }: NonNullable<ServiceJson['PreStartStatus']>,
): ServiceState {
  const { State = '', Message = '' } = UpdateStatus ?? {};
  const isStopped = STOPPED.includes(State);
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
  };
}

const isBusy = (state: string | undefined) => state === 'updating' || state === 'rollback_started';
