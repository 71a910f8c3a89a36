import {
  type Node,
  NodeAvailability,
  type Service,
  type Task,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { stopsAllTasks } from '../../../shared/maintenance/plan.ts';
import { isOnNode } from '../../../shared/model/service/task-state.ts';
import { isDown, isDrained, meets } from '../../model/nodes/node-state.ts';
import { isRestartHeld } from '../../model/services/restart-request.ts';
import { losesVolume } from '../../model/volumes/claims.ts';
import { rebootEffect } from '../../model/volumes/reboot.ts';
import { nodeOf, type ServiceContext } from './context.ts';
import { type DirtyCheck, outdatedSpecOf } from './dirty.ts';
import { awaitsFailover, isNeededPlugin, localTie } from './volumes.ts';

/** The reason why a task cannot stay on its node. */
export type EvictionReason = 'gone' | 'down' | 'drained' | 'constraint' | 'volume' | 'reboot';

/** Returns why a task must leave its node at once, if it must. */
export function evictionReasonOf(
  context: ServiceContext,
  service: Service,
  task: Task,
): EvictionReason | undefined {
  if (task.nodeId === '') return undefined;
  const node = nodeOf(context, task);
  if (node === undefined) return 'gone';
  if (losesVolume(context.cluster.storage, task)) return 'volume';
  const restarts = rebootEffect(node, service, task) === 'restart';
  if (restarts) {
    // The stopped task or its replacement waits for the node, even if the node is marked as down.
    if (!isOnNode(task) || (isRestartHeld(task) && stopsAllTasks(node)))
      return localTie(context.cluster, service, task)?.kind === 'leave' ? 'volume' : undefined;
    if (stopsAllTasks(node)) return 'reboot';
  }
  if (isDown(node)) return awaitsFailover(context.cluster, task) ? undefined : 'down';
  const tie = localTie(context.cluster, service, task);
  if (tie?.kind === 'leave') return 'volume';
  // A task stays on a drained node until its local volumes have been copied, whatever the drain's deadline is.
  if (isDrained(node) && !tie && !isNeededPlugin(context.cluster, service, node.id))
    return 'drained';
  // Tasks on a paused node are left alone. During a reboot, the replacement would be tied to the same node.
  if (restarts || node.spec?.availability !== NodeAvailability.ACTIVE) return undefined;
  return breaksConstraints(service, task, node, context.dirty) ? 'constraint' : undefined;
}

/**
 * Reports whether a task's node fails its constraints. An up-to-date task is checked against the service's current
 * constraints. A task that a rolling update has yet to replace can stay if its node meets its own constraints, or those
 * that the service had before the update.
 */
export function breaksConstraints(
  service: Service,
  task: Task,
  node: Node,
  dirty: DirtyCheck,
): boolean {
  const wanted = service.spec?.task?.placement?.constraints ?? [];
  const own = task.spec?.placement?.constraints ?? [];
  if (wanted.length === 0 && own.length === 0) return false;
  if (!dirty.isDirty(task, node)) return !meets(wanted, node);
  return (
    !meets(own, node) && !meets(outdatedSpecOf(service, task)?.placement?.constraints ?? [], node)
  );
}
