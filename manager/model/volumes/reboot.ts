import type { Node, Service, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { isCordoned } from '../../../shared/maintenance/plan.ts';
import { isDown } from '../nodes/node-state.ts';
import { hasDataOnNode, hasWrittenData } from './task-data.ts';

/**
 * Returns what the reboot of its node means for a task of a replicated service. The task either moves to another node, or
 * stops and restarts on the same node. Returns undefined for other tasks, and if the node is not being rebooted.
 */
export function rebootEffect(
  node: Node | undefined,
  service: Service,
  task: Task,
): 'move' | 'restart' | undefined {
  if (node === undefined || !isCordoned(node) || !isReplicatedService(service)) return undefined;
  // Only data is a reason to wait for a node that has not returned.
  if (isDown(node) && !hasDataOnNode(service, task.spec)) return undefined;
  const pinnedIds = node.maintenance?.pinnedServiceIds ?? [];
  return staysThroughReboot(service, task, node, pinnedIds) ? 'restart' : 'move';
}

/** Reports whether a task stays on its node during a reboot. `pinnedIds` are the services that no other node can run. */
export function staysThroughReboot(
  service: Service,
  task: Task,
  node: Node,
  pinnedIds: readonly string[],
): boolean {
  return (
    !isReplicatedService(service) ||
    pinnedIds.includes(service.id) ||
    task.status?.hasFiles === true ||
    hasWrittenData(service, task, node)
  );
}

export function isReplicatedService({ spec }: Service): boolean {
  return (spec?.mode?.$case ?? 'replicated') === 'replicated';
}
