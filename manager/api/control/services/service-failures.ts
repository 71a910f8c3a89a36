import type {
  FailedSlot,
  GetServiceFailuresResponse,
} from '../../../../shared/gen/shoal/v1/advice.ts';
import { type Service, type Task, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { jobIterationOf } from '../../../../shared/model/jobs/jobs.ts';
import { isAbandoned } from '../../../../shared/model/replica/replica.ts';
import { isFailure } from '../../../../shared/model/replica/task.ts';
import { isOneOff } from '../../../../shared/model/service/one-off.ts';
import { isPreStart } from '../../../../shared/model/service/pre-start.ts';
import { slotName } from '../../../../shared/model/service/task-name.ts';
import { newestFirst } from '../../../../shared/model/service/task-order.ts';
import { isWanted } from '../../../../shared/model/service/task-state.ts';
import { displayName } from '../../../model/find.ts';
import { StoredTask } from '../../../model/services/replicas.ts';
import { stateOf } from '../../../scheduling/orchestrator/draft.ts';
import type { ReadView } from '../../../store/types.ts';

/** Older failures are reported only for a slot that has not recovered. */
const RECENT_MS = 3_600_000;
const MAX_SLOTS = 5;
const UNRECOVERED = new Set(['waiting', 'starting', 'abandoned', 'paused']);

type Next = Pick<FailedSlot, 'outcome'> &
  Partial<Pick<FailedSlot, 'backoffMs' | 'nextAttemptAtMs'>>;

/** Summarizes the recent failures of a service's tasks from the task history. */
export function serviceFailures(
  view: ReadView,
  service: Service,
  nowMs: number,
): GetServiceFailuresResponse {
  const affected: FailedSlot[] = [];
  let truncated = false;
  for (const tasks of slotsWithFailures(view, service)) {
    const failed = tasks.filter((task) => isReported(view, task));
    const [latest] = failed;
    const [newest] = tasks;
    if (latest === undefined || newest === undefined) continue;
    const next = isPreStart(latest)
      ? nextOfStep(service, latest)
      : nextOf(view, service, newest, tasks, nowMs);
    const recent = failed.filter((task) => nowMs - (task.status?.atMs ?? 0) <= RECENT_MS);
    if (recent.length === 0 && !UNRECOVERED.has(next.outcome)) continue;
    // A task with a restart delay replaced a failed task. If it is the oldest, that predecessor has been deleted.
    const oldest = tasks.at(-1);
    truncated ||= oldest === recent.at(-1) && (oldest?.startNotBeforeMs ?? 0) > 0;
    const node = view.get('node', latest.nodeId);
    affected.push({
      taskId: latest.id,
      name: slotName(latest),
      hostname: node === undefined ? '' : displayName('node', node),
      status: isPreStart(latest) ? statusOfStep(latest) : latest.status,
      memoryLimitBytes: latest.spec?.resources?.limits?.memoryBytes ?? 0,
      failures: Math.max(1, recent.length),
      backoffMs: 0,
      nextAttemptAtMs: 0,
      ...next,
    });
  }
  const rank = ({ outcome }: FailedSlot) =>
    Number(UNRECOVERED.has(outcome)) + Number(outcome === 'paused');
  affected.sort((a, b) => rank(b) - rank(a) || (b.status?.atMs ?? 0) - (a.status?.atMs ?? 0));
  return {
    serviceId: service.id,
    serviceName: service.spec?.name ?? '',
    failures: affected.reduce((sum, { failures }) => sum + failures, 0),
    truncated,
    slots: affected.slice(0, MAX_SLOTS),
    moreSlots: Math.max(0, affected.length - MAX_SLOTS),
  };
}

/** Returns the tasks of each slot that has a failed task, newest first. */
function slotsWithFailures(view: ReadView, service: Service): Task[][] {
  const keyOf = (task: Task) =>
    isOneOff(task)
      ? 'one-off'
      : isPreStart(task)
        ? 'steps'
        : `${task.jobIteration}/${task.slot || task.nodeId}`;
  const slots = new Map<string, Task[]>();
  for (const task of view.tasksOfService(service.id)) {
    if (isReported(view, task)) slots.set(keyOf(task), []);
  }
  if (slots.size === 0) return [];
  for (const task of view.tasksOfService(service.id)) slots.get(keyOf(task))?.push(task);
  return [...slots.values()].map((tasks) => tasks.sort(newestFirst));
}

/** The report also covers the `pre_start` steps, which fail if the managers stop them. */
function isReported(view: ReadView, task: Task): boolean {
  if (task.desiredState === TaskState.REMOVE || isOneOff(task)) return false;
  if (isPreStart(task) && task.stopReason !== undefined)
    return stateOf(task) !== TaskState.COMPLETE;
  return isFailure(new StoredTask(view, task));
}

/** Returns the status of a failed step. If the managers stopped the step, their reason is its error. */
function statusOfStep({ status, stopReason }: Task): Task['status'] {
  return status && { ...status, err: stopReason || status.err || status.message };
}

function nextOfStep({ preStart }: Service, failed: Task): Next {
  return { outcome: preStart?.taskId === failed.id ? 'paused' : 'superseded' };
}

/** Describes the state of a slot, which has `tasks`. */
function nextOf(
  view: ReadView,
  service: Service,
  newest: Task,
  tasks: readonly Task[],
  nowMs: number,
): Next {
  const state = stateOf(newest);
  if (state === TaskState.COMPLETE && !isReported(view, newest)) return { outcome: 'completed' };
  if (!isWanted(newest.desiredState)) {
    // After a failed start-first update, the slot continues with the task that was to be replaced.
    if (tasks.some((task) => isWanted(task.desiredState) && stateOf(task) === TaskState.RUNNING))
      return { outcome: 'kept' };
    const isCurrent = newest.jobIteration === jobIterationOf(service);
    const isFinal = isReported(view, newest) && isAbandoned(new StoredTask(view, newest));
    return { outcome: isCurrent && isFinal ? 'abandoned' : 'stopped' };
  }
  // This includes a task that was rejected during its delay. The orchestrator replaces it when the delay ends.
  if (newest.startNotBeforeMs > nowMs) {
    const backoffMs = newest.startNotBeforeMs - (newest.meta?.createdAtMs ?? nowMs);
    return { outcome: 'waiting', backoffMs, nextAttemptAtMs: newest.startNotBeforeMs };
  }

  return { outcome: state === TaskState.RUNNING ? 'running' : 'starting' };
}
