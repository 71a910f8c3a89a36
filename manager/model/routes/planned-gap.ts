// A planned gap is the time in which a service has no ready task because Shoal is replacing, restarting or moving it.
// The nodes hold new connections and requests meanwhile, as they do for a service that scales from zero.

import { type Service, type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { isJob } from '../../../shared/model/jobs/jobs.ts';
import { isPreStart } from '../../../shared/model/service/pre-start.ts';
import { replicasOf } from '../../../shared/model/service/replicas.ts';
import { awaitsRestart, restartsOf } from '../../../shared/model/service/restart-policy.ts';
import { newestFirst } from '../../../shared/model/service/task-order.ts';
import { isTerminal, isWanted } from '../../../shared/model/service/task-state.ts';
import { getsTraffic } from '../../../shared/model/serving/serving.ts';
import { taskReason } from '../../../shared/reasons/read.ts';
import type { ReadView } from '../../store/types.ts';
import type { GapPhase } from '../nodes/items.ts';
import { isDown } from '../nodes/node-state.ts';
import { isGuardedByRelease } from '../services/releases.ts';
import { replicaTasks, slotIdOf } from '../services/replica-tasks.ts';
import { isUpdating } from '../services/service-policy.ts';
import { isLateToListen } from './route-readiness.ts';

/** Maximum length of a gap after the old task has exited. Linux gives up a connection attempt after about the same time. */
export const MAX_GAP_MS = 120_000;

/**
 * Returns the phase of a service's planned gap, or undefined if it has none. The gap begins with the commit that stops the
 * last ready task, so each node starts to hold in the same update in which it removes that backend.
 */
export function plannedGapOf(
  view: Pick<ReadView, 'get' | 'byKey' | 'tasksOfService'>,
  service: Service,
): GapPhase | undefined {
  if (!canHaveGap(service)) return undefined;
  let hasEndedRun = false;
  for (const task of view.tasksOfService(service.id)) {
    if (isPreStart(task)) continue;
    if (hasEnded(task)) hasEndedRun = true;
    else if (getsTraffic(task) && !isDown(view.get('node', task.nodeId))) return undefined;
  }
  if (!hasEndedRun) return undefined;
  const slots = [...Map.groupBy(replicaTasks(view, service.id), slotIdOf).values()];
  const open = slots.filter((tasks) => gapOpenerOf(view, service, tasks) !== undefined);
  if (open.length === 0) return undefined;
  return open.flat().some(isJoining) ? 'joining' : 'replacing';
}

/**
 * Returns the task whose stop has opened a gap in a slot, or undefined if the slot has no planned gap. A failure opens
 * one only during an update, a rollback, or a release that rolls back, because Shoal then still replaces the tasks.
 */
export function gapOpenerOf(
  view: Pick<ReadView, 'get' | 'byKey'>,
  service: Service,
  slotTasks: readonly Task[],
): Task | undefined {
  if (!slotTasks.some(hasEnded) || !canHaveGap(service)) return undefined;
  if (slotTasks.some((task) => !hasEnded(task) && hasStartedUp(task))) return undefined;
  const [last] = slotTasks.filter(hasEnded).sort(lastChangedFirst);
  if (last === undefined || last.isGapExpired || last.desiredState === TaskState.REMOVE)
    return undefined;
  if (isDown(view.get('node', last.nodeId))) return undefined;
  if (isUpdating(service) || isGuardedByRelease(view, service)) return last;
  // A move of volumes stops a task, and the orchestrator creates the replacement in a later commit.
  const isReplaced =
    last.stopReason !== undefined || slotTasks.some((task) => isWanted(task.desiredState));
  return isReplaced && wasStoppedOnRequest(last) ? last : undefined;
}

function canHaveGap({ spec, endpoint }: Service): boolean {
  return Boolean(endpoint?.virtualIps.length) && !isJob(spec) && replicasOf(spec) !== 0;
}

/** Reports whether a task's process has exited, or has been asked to. */
function hasEnded(task: Task): boolean {
  const state = task.status?.state ?? TaskState.NEW;
  return !isWanted(task.desiredState) || awaitsRestart(task) || isTerminal(state);
}

function wasStoppedOnRequest(task: Task): boolean {
  const state = task.status?.state ?? TaskState.NEW;
  if (task.stopCode?.code === 'keeps-failing') return false;
  if (!isTerminal(state)) return true;
  return state === TaskState.SHUTDOWN && taskReason(task.status)?.code !== 'host-shutdown';
}

/** Reports whether a task is ready, has been ready, or is no longer expected to open its port. */
function hasStartedUp(task: Task): boolean {
  const { status } = task;
  if (status?.healthy) return getsTraffic(task) || isLateToListen(task);
  // A task keeps that time through its restarts.
  return status?.readyAtMs !== undefined && restartsOf(status) === 0;
}

function isJoining(task: Task): boolean {
  return !hasEnded(task) && task.status?.listensUnhealthy === true;
}

function lastChangedFirst(a: Task, b: Task): number {
  return (b.meta?.version ?? 0) - (a.meta?.version ?? 0) || newestFirst(a, b);
}
