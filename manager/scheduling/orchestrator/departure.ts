// Which tasks have to move to another node although they have not failed. `move.ts` moves them.
import { adjustDeadline } from '../../../shared/clock-steps.ts';
import {
  type Node,
  NodeAvailability,
  type Service,
  type Task,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { isDown, isDrained } from '../../model/nodes/node-state.ts';
import { losesVolume } from '../../model/volumes/claims.ts';
import { MOVE_TIMEOUT_MS } from '../../model/volumes/move-timeouts.ts';
import { isReplicatedService, rebootEffect } from '../../model/volumes/reboot.ts';
import { isStateful } from '../../model/volumes/task-data.ts';
import type { ClusterContext, Departure } from './context.ts';
import type { DirtyCheck } from './dirty.ts';
import { breaksConstraints } from './eviction-reason.ts';
import { leavesUnreachableNode } from './outward-only.ts';
import { isNeededPlugin, localTie } from './volumes.ts';

/** A move for a reboot ends with the maintenance plan, and a move from an unreachable node has no deadline. */
const NO_DEADLINE = Number.POSITIVE_INFINITY;

/**
 * Returns a function that reports why a task has to move gracefully. Only tasks of replicated services can move. A task
 * without data does not move after the deadline of an operator's drain, or because of a constraint. It is evicted instead.
 */
export function leavingCheck(
  service: Service,
  cluster: ClusterContext,
  dirty: DirtyCheck,
): (task: Task) => Departure | undefined {
  if (!isReplicatedService(service)) return () => undefined;
  const requested = new Set(movesOf(service, cluster));
  const departureOf = (task: Task, node: Node): Departure | undefined => {
    const effect = rebootEffect(node, service, task);
    if (effect === 'restart') return undefined;
    if (isDrained(node)) {
      const cause = isScaledIn(node, cluster) ? 'scale-in' : 'drain';
      const untilMs = drainUntilMs(task, cluster);
      const isEvicted =
        cause === 'drain' && untilMs <= cluster.nowMs && !isStateful(service, task.spec);
      return isEvicted ? undefined : { cause, untilMs };
    }
    if (effect === 'move') return { cause: 'reboot', untilMs: NO_DEADLINE };
    if (requested.has(task.id))
      return { cause: 'rebalance', untilMs: movesUntilMs(service, cluster) };
    // Tasks on a paused node are left alone.
    if (node.spec?.availability !== NodeAvailability.ACTIVE) return undefined;
    if (breaksConstraints(service, task, node, dirty))
      return isStateful(service, task.spec) ? { cause: 'constraint', untilMs: 0 } : undefined;
    if (leavesUnreachableNode(cluster, service, task))
      return { cause: 'unreachable', untilMs: NO_DEADLINE };
    return undefined;
  };
  return (task) => {
    const node = task.nodeId === '' ? undefined : cluster.node(task.nodeId);
    if (node === undefined || isDown(node)) return undefined;
    const departure = departureOf(task, node);
    if (departure === undefined || localTie(cluster, service, task) !== undefined) return undefined;
    return losesVolume(cluster.storage, task) || isNeededPlugin(cluster, service, node.id)
      ? undefined
      : departure;
  };
}

/** Reports whether node autoscaling has drained the node. */
function isScaledIn({ id }: Node, { view }: ClusterContext): boolean {
  const hosts = view.cluster()?.hostPool?.hosts ?? [];
  return hosts.some(({ nodeId, state }) => nodeId === id && state === 'draining');
}

export function movesOf(service: Service, cluster: ClusterContext): readonly string[] {
  return movesUntilMs(service, cluster) > cluster.nowMs ? (service.moves?.taskIds ?? []) : [];
}

function movesUntilMs({ moves }: Service, { adjust }: ClusterContext): number {
  if (moves === undefined) return 0;
  return adjustDeadline(adjust, moves.untilMs, moves.untilMs - MOVE_TIMEOUT_MS);
}

/** Returns the drain deadline. It is 0 (immediately) if there is none. */
function drainUntilMs({ nodeId }: Task, cluster: ClusterContext): number {
  const { spec, meta } = cluster.node(nodeId) ?? {};
  if (!spec?.drainUntilMs) return 0;
  return adjustDeadline(cluster.adjust, spec.drainUntilMs, meta?.updatedAtMs ?? cluster.nowMs);
}
