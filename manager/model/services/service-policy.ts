import { nsToMs } from '../../../shared/docker/units.ts';
import { type Service, type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { type UpdateOrder, updateOrderOf } from '../../../shared/model/http/update-order.ts';
import { finishesOnSuccess, hasComposeLifecycle } from '../../../shared/model/service/lifecycle.ts';
import { rolloutOf } from '../../../shared/model/service/rollout-labels.ts';
import { availabilityGroupOf } from './availability-group.ts';
import { isUnderAnalysis } from './canary.ts';
import { replacesTasks } from './spec-change.ts';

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
  /**
   * The tasks for whose monitor period the update waits. It waits for the others only until they are ready.
   * - `each`: as in Swarm, or because the user has set the period.
   * - `first`: one task proves the version.
   * - `none`: the version has already run.
   */
  monitored: 'each' | 'first' | 'none';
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
    monitored: config?.monitorNs ? 'each' : monitoredByDefault(service, rollback),
    maxFailureRatio: config?.maxFailureRatio ?? 0,
    order: updateOrderOf(service, rollback),
    deadlineMs,
    canary: rollback || service.updateStatus?.promoted === true ? 0 : canary,
  };
}

function monitoredByDefault(service: Service, rollback: boolean): UpdatePolicy['monitored'] {
  // The members of a group use the period to rejoin each other.
  if (!hasComposeLifecycle(service.spec?.labels) || availabilityGroupOf(service) !== undefined)
    return 'each';
  // Only a failure within the period can start the rollback that the user has asked for.
  const asksForRollback = !rollback && service.spec?.update?.failureAction === 'rollback';
  return hasRunBefore(service, rollback) && !asksForRollback ? 'none' : 'first';
}

/** Reports whether an update only restarts a working version, or returns to one. */
function hasRunBefore(service: Service, rollback: boolean): boolean {
  const { spec, specVersion, restartSpecVersion, workingVersion: known } = service;
  if (known?.spec === undefined || spec === undefined)
    return rollback || restartSpecVersion === specVersion;
  // After several failed updates in a row, a rollback can return to one of their versions.
  return rollback && (known.specVersion === specVersion - 1 || !replacesTasks(known.spec, spec));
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
