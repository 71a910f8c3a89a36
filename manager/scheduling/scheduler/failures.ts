import { isFuture } from '../../../shared/clock-steps.ts';
import { type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { conditionOf } from '../../../shared/model/replica/task.ts';
import { taskStateName } from '../../../shared/model/service/task-state.ts';
import type { Change } from '../../store/types.ts';
import { groupKey } from './plan.ts';
import { FAILURES_TO_AVOID } from './spread.ts';

const FAILURE_WINDOW_MS = 5 * 60_000; // Same as Swarm.

/** Records the task failures of the last five minutes, including those of tasks that have since been deleted. */
export class FailureHistory {
  /** Failure times by node id and group key, oldest first. At most `FAILURES_TO_AVOID` are kept. */
  readonly #times = new Map<string, Map<string, number[]>>();
  #nowMs = 0;

  /** Records the failures among tasks that were stored before the first call to `apply`. */
  load(tasks: Iterable<Task>, nowMs: number): void {
    this.#nowMs = nowMs;
    for (const task of tasks) {
      if (hasFailed(task)) this.#record(task, Math.min(nowMs, task.status?.atMs ?? 0));
    }
  }

  apply(change: Change, nowMs: number): void {
    this.#nowMs = nowMs;
    if (change.action === 'remove') {
      if (change.table === 'node') this.#times.delete(change.object.id);
    } else if (change.table === 'task') {
      const { object, previous } = change;
      if (hasFailed(object) && !(previous && hasFailed(previous))) this.#record(object, nowMs);
      // The node has restarted the task often enough, even if some of those failures are old or were never recorded.
      if (keepsFailing(object) && !(previous && keepsFailing(previous)))
        for (let count = 0; count < FAILURES_TO_AVOID; count++) this.#record(object, nowMs);
    }
  }

  /** Returns how many tasks of the group have recently failed on the node. */
  count(nodeId: string, key: string): number {
    const times = this.#times.get(nodeId)?.get(key);
    if (times === undefined) return 0;
    const sinceMs = this.#nowMs - FAILURE_WINDOW_MS;
    return times.filter((atMs) => atMs >= sinceMs && !isFuture(atMs, this.#nowMs)).length;
  }

  /** Removes expired failures. It must be called periodically, because `count` only filters them. */
  prune(nowMs: number): void {
    this.#nowMs = nowMs;
    for (const [nodeId, groups] of this.#times) {
      for (const key of groups.keys()) if (this.count(nodeId, key) === 0) groups.delete(key);
      if (groups.size === 0) this.#times.delete(nodeId);
    }
  }

  #record(task: Task, atMs: number): void {
    if (atMs < this.#nowMs - FAILURE_WINDOW_MS) return;
    const groups = this.#times.get(task.nodeId) ?? new Map<string, number[]>();
    this.#times.set(task.nodeId, groups);
    const key = groupKey(task);
    const known = (groups.get(key) ?? []).filter((one) => !isFuture(one, this.#nowMs));
    const times = [...known, atMs].sort((a, b) => a - b);
    groups.set(key, times.slice(-FAILURES_TO_AVOID));
  }
}

const keepsFailing = ({ stopCode }: Task) => stopCode?.code === 'keeps-failing';

function hasFailed(task: Task): boolean {
  const state = taskStateName(task.status?.state ?? TaskState.NEW);
  return task.nodeId !== '' && conditionOf({ state, isWanted: true }) === 'failed';
}
