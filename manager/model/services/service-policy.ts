import { nsToMs } from '../../../shared/docker/units.ts';
import { type Service, type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { type UpdateOrder, updateOrderOf } from '../../../shared/model/http/update-order.ts';
import { finishesOnSuccess } from '../../../shared/model/service/lifecycle.ts';
import { rolloutOf } from '../../../shared/model/service/rollout-labels.ts';
import { isUnderAnalysis } from './canary.ts';

/** Reports whether a task of a Compose service without a restart policy has exited with 0 and stays stopped. */
export function hasFinished({ status, serviceLabels, ports }: Task): boolean {
  return status?.state === TaskState.COMPLETE && finishesOnSuccess(serviceLabels, ports);
}

export type UpdatePolicy = Readonly<{
  /** Number of slots to update at a time, or 0 for all at once. */
  parallelism: number;
  delayMs: number;
  failureAction: 'pause' | 'continue' | 'rollback';
  /** How long a new task is monitored for failure after it starts. */
  monitorMs: number;
  /** Tolerated fraction (0 to 1) of the slots to update that may fail. */
  maxFailureRatio: number;
  order: UpdateOrder;
  /** A new task that is not running within this time counts as failed. If undefined, the update waits indefinitely. */
  deadlineMs: number | undefined;
  /** Number of tasks to update before pausing for the operator's approval, or 0 for no canary. */
  canary: number;
}>;

export const DEFAULT_MONITOR_MS = 5000; // Swarm's default

/** Returns the update or rollback policy. A failed rollback is never rolled back. It pauses instead. */
export function updatePolicyOf(service: Service, rollback: boolean): UpdatePolicy {
  const config = rollback ? service.spec?.rollback : service.spec?.update;
  const action = config?.failureAction;
  const { deadlineMs, canary } = rolloutOf(service.spec?.labels ?? {});
  const canRollBack = action === 'rollback' && !rollback;
  return {
    parallelism: config === undefined ? 1 : config.parallelism,
    delayMs: nsToMs(config?.delayNs ?? 0),
    failureAction: action === 'continue' ? action : canRollBack ? 'rollback' : 'pause',
    monitorMs: config?.monitorNs ? nsToMs(config.monitorNs) : DEFAULT_MONITOR_MS,
    maxFailureRatio: config?.maxFailureRatio ?? 0,
    order: updateOrderOf(service, rollback),
    deadlineMs,
    canary: rollback || service.updateStatus?.promoted === true ? 0 : canary,
  };
}

export function isUpdating(service: Service): boolean {
  const state = service.updateStatus?.state;
  return (state === 'updating' && !isUnderAnalysis(service)) || state === 'rollback_started';
}

/** Returns the rollback policy during a rollback, and otherwise the update policy. */
export function currentPolicyOf(service: Service): UpdatePolicy {
  const state = service.updateStatus?.state;
  return updatePolicyOf(service, state === 'rollback_started' || state === 'rollback_paused');
}
