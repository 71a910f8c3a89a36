import type { Wait } from '../../shared/compose/stack.ts';
import type { ServiceJson, TaskJson } from '../../shared/docker/api/swarm.ts';
import { CRON_SCHEDULE_LABEL } from '../../shared/labels/names.ts';
import { completions } from '../jobs/job-progress.ts';

/** The progress of a service in converging to its spec. */
export type ServiceState = Readonly<{
  name: string;
  /** A summary such as `2/3 tasks running`. */
  text: string;
  reached: Readonly<Record<Wait, boolean>>;
  /** The reason why the service cannot converge without intervention. */
  failure: string | undefined;
  /** Whether the last update was rolled back. */
  isRolledBack: boolean;
  /** The error of the most recent failed task. */
  lastError: string | undefined;
}>;

const STOPPED = ['paused', 'rollback_paused'];
const STARTED = ['starting', 'running', 'complete'];
const ENDED = ['complete', 'shutdown', 'failed', 'rejected', 'remove', 'orphaned'];

/** Computes the progress of a service. `tasks` must contain only tasks that match their service's current spec. */
export function serviceState(service: ServiceJson, tasks: readonly TaskJson[]): ServiceState {
  const { Spec, ServiceStatus, UpdateStatus } = service;
  const own = tasks.filter(({ ServiceID }) => ServiceID === service.ID);
  const states = own.map(({ Status }) => Status.State);
  const running = own.filter(
    ({ Status, DesiredState }) => Status.State === 'running' && DesiredState === 'running',
  ).length;
  const lastError = own
    .filter(({ Status }) => Status.Err)
    .sort((a, b) => (a.Status.Timestamp < b.Status.Timestamp ? 1 : -1))[0]?.Status.Err;
  const job = completions(service);
  const desired = ServiceStatus?.DesiredTasks ?? 0;
  const wanted = Spec.Mode.Replicated?.Replicas ?? desired;
  const hasAllTasks = running >= Math.min(wanted, desired) && (desired > 0 || wanted === 0);
  const hasEnded = states.length > 0 && states.every((state) => ENDED.includes(state));
  const isDone = job
    ? job.total > 0 && job.done >= job.total
    : states.includes('complete') && hasEnded;
  const hasSchedule = Spec.Labels?.[CRON_SCHEDULE_LABEL] !== undefined;
  const isStopped = STOPPED.includes(UpdateStatus?.State ?? '');
  const isReady = job
    ? isDone || hasSchedule
    : (hasAllTasks && !isBusy(UpdateStatus?.State)) || isDone;
  return {
    name: Spec.Name,
    text: job ? `${job.done}/${job.total} completed` : `${running}/${wanted} tasks running`,
    reached: {
      started: states.some((state) => STARTED.includes(state)) || isReady,
      healthy: isReady,
      completed: isDone,
    },
    failure: isStopped
      ? `the update is paused: ${UpdateStatus?.Message}`
      : job && !isDone && hasEnded && desired === 0
        ? `the job's tasks failed and will not be retried: ${lastError ?? 'see "service ps"'}`
        : undefined,
    isRolledBack: UpdateStatus?.State === 'rollback_completed',
    lastError,
  };
}

const isBusy = (state: string | undefined) => state === 'updating' || state === 'rollback_started';
