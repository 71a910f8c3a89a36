import { type Service, type Task, TaskState } from '../../shared/gen/shoal/v1/objects.ts';
import { isJob } from '../../shared/model/jobs.ts';
import { replicasOf } from '../../shared/model/replicas.ts';
import { rolloutOf } from '../../shared/model/rollout-labels.ts';
import { isTerminal, isWanted } from '../../shared/model/task-state.ts';
import { nsToMs } from '../../shared/model/units.ts';

export type RestartPolicy = Readonly<{
  condition: 'none' | 'on-failure' | 'any';
  /** Undefined: not given, then the pause grows with failures in a row. */
  delayMs: number | undefined;
  /** 0: no limit. */
  maxAttempts: number;
  /** Only restarts this short before a failure count as attempts; 0: all do. */
  windowMs: number;
}>;

export function restartPolicyOf(task: Task): RestartPolicy {
  const restart = task.spec?.restart;
  const condition = restart?.condition;
  // A job's task that completed has done its work, whatever the policy.
  const otherwise = task.jobIteration === undefined ? 'any' : 'on-failure';
  return {
    condition: condition === 'none' || condition === 'on-failure' ? condition : otherwise,
    delayMs: restart?.delayNs === undefined ? undefined : nsToMs(restart.delayNs),
    maxAttempts: restart?.maxAttempts ?? 0,
    windowMs: nsToMs(restart?.windowNs ?? 0),
  };
}

export type UpdatePolicy = Readonly<{
  /** 0: all at once. */
  parallelism: number;
  delayMs: number;
  failureAction: 'pause' | 'continue' | 'rollback';
  /** How long a new task is watched after it came up. */
  monitorMs: number;
  /** 0 to 1: failed slots over slots to update. */
  maxFailureRatio: number;
  order: 'stop-first' | 'start-first';
  /** A new task that does not run by then counts as failed; undefined: it is waited for. */
  deadlineMs: number | undefined;
  /** Tasks that are updated before the operator says whether the others follow; 0: all are. */
  canary: number;
}>;

const DEFAULT_MONITOR_MS = 5000; // Swarm's
/** How long an image's tasks may take to stop when their service does not say: Docker's. */
const DEFAULT_STOP_GRACE_MS = 10_000;

/** A rollback that fails pauses: it is never rolled back itself. */
export function updatePolicyOf(service: Service, rollback: boolean): UpdatePolicy {
  const config = rollback ? service.spec?.rollback : service.spec?.update;
  const action = config?.failureAction;
  const { deadlineMs, canary } = rolloutOf(service.spec?.labels ?? {});
  const mayRollBack = action === 'rollback' && !rollback;
  return {
    parallelism: config === undefined ? 1 : config.parallelism,
    delayMs: nsToMs(config?.delayNs ?? 0),
    failureAction: action === 'continue' ? action : mayRollBack ? 'rollback' : 'pause',
    monitorMs: config?.monitorNs ? nsToMs(config.monitorNs) : DEFAULT_MONITOR_MS,
    maxFailureRatio: config?.maxFailureRatio ?? 0,
    order: config?.order === 'start-first' ? 'start-first' : 'stop-first',
    deadlineMs,
    canary: rollback || service.updateStatus?.promoted === true ? 0 : canary,
  };
}

/**
 * How many tasks of the service may stop now without leaving fewer than its updates do. Jobs promise nothing, and with
 * start-first all have to run.
 */
export function spareTasks(service: Service, tasks: Iterable<Task>): number {
  if (isJob(service.spec)) return Number.POSITIVE_INFINITY;
  // Slots, not tasks: one with an old and a new task is about to lose the old one.
  const serving = new Set<number | string>();
  const nodes = new Set<string>();
  for (const { desiredState, status, nodeId, slot } of tasks) {
    // Also of a task that was just told to stop: its successor is yet to be made.
    if (!isTerminal(status?.state ?? TaskState.NEW)) nodes.add(nodeId);
    if (!isWanted(desiredState)) continue;
    if (status?.state === TaskState.RUNNING && status.healthy) serving.add(slot || nodeId);
  }
  const { parallelism, order } = updatePolicyOf(service, false);
  if (order === 'start-first') return 0;
  const all = replicasOf(service.spec) ?? nodes.size;
  const mayMiss = parallelism === 0 ? all : parallelism;
  return Math.max(0, serving.size - (all - mayMiss));
}

export function stopGraceMs(task: Task): number {
  const graceNs = task.spec?.container?.stopGracePeriodNs;
  return graceNs === undefined ? DEFAULT_STOP_GRACE_MS : nsToMs(graceNs);
}
