import type { Task, TaskStatus } from '../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../shared/model/equal.ts';
import { restartsOf } from '../../shared/model/service/restart-policy.ts';
import { isTerminal, taskStateName } from '../../shared/model/service/task-state.ts';

/**
 * Checks the task lifecycle rules that every replica enforces. The observed and desired states only advance, and a task
 * never changes its node. Returns the violation, or undefined if there is none.
 */
export function forbiddenTaskChange(from: Task, to: Task): string | undefined {
  const [stateFrom, stateTo] = [from.status?.state ?? 0, to.status?.state ?? 0];
  if (stateTo < stateFrom) {
    return `task ${from.id} cannot go back from ${taskStateName(stateFrom)} to ${taskStateName(stateTo)}`;
  }
  if (to.desiredState < from.desiredState) {
    const [was, is] = [taskStateName(from.desiredState), taskStateName(to.desiredState)];
    return `the desired state of task ${from.id} cannot go back to ${is} from ${was}`;
  }
  if (from.nodeId !== '' && to.nodeId !== from.nodeId) {
    return `task ${from.id} is assigned to node ${from.nodeId} and cannot be reassigned: create a new task`;
  }
  return undefined;
}

/**
 * Reports whether a status report should replace the stored status. It must have a later run or state, or the same state with
 * different content (health, ports) and a timestamp that is not older. A task that has ended gets no further run. Other reports are expected and ignored, because
 * agents resend until acknowledged and two managers can forward reports out of order.
 */
export function statusMovesForward(stored: TaskStatus | undefined, reported: TaskStatus): boolean {
  if (stored === undefined) return true;
  const runs = restartsOf(reported) - restartsOf(stored);
  if (runs !== 0) return runs > 0 && !isTerminal(stored.state);
  if (reported.state > stored.state) return true;
  if (reported.state < stored.state || reported.atMs < stored.atMs) return false;
  return !sameValue({ ...stored, atMs: 0 }, { ...reported, atMs: 0 });
}
