// The restart policy of a task. Its node applies it if the task restarts in place, and the leader otherwise.
import { nsToMs } from '../../docker/units.ts';
import { type Task, TaskState, type TaskStatus } from '../../gen/shoal/v1/objects.ts';
import { type RestartCondition, restartCondition } from './lifecycle.ts';

/**
 * Restart backoff for services without a configured delay. A single failure is retried almost immediately, and a crash
 * loop every 30 s.
 */
export const BACKOFF_MS = [100, 1000, 5000, 10_000, 30_000] as const;
/** A task that ran for this long resets the backoff. */
export const STABLE_MS = 30_000;
/** Maximum number of exits that a node remembers for a task, and that one status can add to the history. */
export const MAX_EXITS = 5;

export type RestartPolicy = Readonly<{
  condition: RestartCondition;
  /** The restart delay. If it is undefined, a backoff that grows with consecutive failures is used. */
  delayMs: number | undefined;
  /** Maximum number of restarts, or 0 for no limit. */
  maxAttempts: number;
  /** Only restarts within this period before a failure count as attempts. If it is 0, all restarts count. */
  windowMs: number;
}>;

export function restartPolicyOf(task: Task): RestartPolicy {
  const restart = task.spec?.restart;
  const isJob = task.jobIteration !== undefined;
  return {
    condition: restartCondition(restart?.condition, isJob, task.serviceLabels, task.ports),
    delayMs: restart?.delayNs === undefined ? undefined : nsToMs(restart.delayNs),
    maxAttempts: restart?.maxAttempts ?? 0,
    windowMs: nsToMs(restart?.windowNs ?? 0),
  };
}

/** Returns the number of a task's runs before the one that the status describes. */
export function restartsOf(status: TaskStatus | undefined): number {
  return status?.restarts ?? 0;
}

/** Reports whether a task's process has exited, and its node has yet to start the container again. */
export function isBetweenRuns({ status }: Pick<Task, 'status'>): boolean {
  return restartsOf(status) > 0 && status?.state === TaskState.READY;
}

/** Reports whether the managers have requested a restart that the task's node has not reported yet. */
export function awaitsRestart({ restartRequest, status }: Task): boolean {
  return (restartRequest?.restarts ?? 0) > restartsOf(status);
}
