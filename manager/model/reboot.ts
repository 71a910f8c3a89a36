import type { Node, Service, Task } from '../../shared/gen/shoal/v1/objects.ts';
import { isCordoned } from '../../shared/maintenance/plan.ts';
import { hasLocalVolume } from './local-volume.ts';
import { type LocationView, setOfTask } from './locations/volume-set.ts';

/**
 * Returns what the reboot of its node means for a task of a replicated service. The task either moves to another node, or
 * stops and restarts on the same node. Returns undefined for other tasks, and if the node is not being rebooted.
 */
export function rebootEffect(
  view: LocationView | undefined,
  node: Node | undefined,
  service: Service,
  task: Task,
): 'move' | 'restart' | undefined {
  if (!isCordoned(node) || !isReplicatedService(service)) return undefined;
  const isPinned = node?.maintenance?.pinnedServiceIds.includes(service.id);
  return isPinned || hasDataOnNode(view, service, task) ? 'restart' : 'move';
}

export function isReplicatedService({ spec }: Service): boolean {
  return (spec?.mode?.$case ?? 'replicated') === 'replicated';
}

/** Reports whether a task has a local volume or a bind mount, or belongs to a placement group. */
export function hasDataOnNode(
  view: LocationView | undefined,
  service: Service,
  task: Task,
): boolean {
  return (
    hasLocalVolume(task.spec) ||
    (task.spec?.container?.mounts ?? []).some(({ type }) => type === 'bind') ||
    (view !== undefined && setOfTask(view, service, task) !== undefined)
  );
}
