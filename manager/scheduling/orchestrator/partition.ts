import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { maxStopMs } from '../../../shared/model/http/stop-time.ts';
import { partitionPolicyOf } from '../../../shared/model/service/partition.ts';
import { isOnNode } from '../../../shared/model/service/task-state.ts';
import { isDown } from '../../model/nodes/node-state.ts';
import { nodeOf, type ServiceContext } from './context.ts';

/** Margin for a node to stop a task beyond the service's configured delays, and for clock drift. */
const STOP_MARGIN_MS = 15_000;

/**
 * Returns the time until which a task on a down node must not be replaced, according to its partition policy. The time
 * may be in the past. The wait starts when this leader saw the node go down. The node's own timer for stopping the task
 * starts earlier, at the node's last heartbeat that a leader confirmed.
 */
export function awaitedUntilMs(task: Task, context: ServiceContext): number {
  const policy = partitionPolicyOf(task.serviceLabels);
  const node = nodeOf(context, task);
  if (policy.kind === 'keep' || node === undefined || !isDown(node) || !isOnNode(task)) return 0;
  const stopMs = maxStopMs(task) + STOP_MARGIN_MS;
  const waitMs = policy.afterMs + (policy.kind === 'stop-after' ? stopMs : 0);
  return context.nowMs + waitMs - context.cluster.downForMs(node.id);
}

/** Reports whether a task that is being stopped may still be running. */
export function mayStillRun(task: Task, context: ServiceContext): boolean {
  const node = nodeOf(context, task);
  if (!isOnNode(task) || node === undefined) return false;
  return !isDown(node) || awaitedUntilMs(task, context) > context.nowMs;
}

/** Reports whether this task must have stopped for certain before its replacement starts. */
export function isExclusive(task: Task): boolean {
  return partitionPolicyOf(task.serviceLabels).kind === 'stop-after';
}
