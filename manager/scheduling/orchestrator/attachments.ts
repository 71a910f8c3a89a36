import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { removeAction } from '../../store/tables.ts';
import type { ClusterContext, Outcome } from './context.ts';
import { ORPHAN_AFTER_MS } from './reap.ts';

/**
 * Removes the standalone containers' network attachments on nodes that were removed or have been down for a day. Other
 * nodes release their attachments themselves. A node that returns requests the attachments that its containers still
 * need.
 */
export function reapAttachments(tasks: Iterable<Task>, cluster: ClusterContext): Outcome {
  const units: Outcome['units'][number][] = [];
  let wakeAtMs: number | undefined;
  for (const task of tasks) {
    const downSinceMs = cluster.downSinceMs(task.nodeId);
    const dueMs = downSinceMs === undefined ? undefined : downSinceMs + ORPHAN_AFTER_MS;
    const isLost = dueMs !== undefined && dueMs <= cluster.nowMs;
    if (isLost || cluster.node(task.nodeId) === undefined)
      units.push([removeAction('task', task.id)]);
    else if (dueMs !== undefined) wakeAtMs = Math.min(wakeAtMs ?? dueMs, dueMs);
  }
  return { units, wakeAtMs };
}
