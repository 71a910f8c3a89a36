// The oracle's own reading of the store. No file in this directory imports `manager/safety`.

import type { ReadView, Tables } from '../../../../manager/store/types.ts';
import {
  MovePhase,
  type Node,
  NodeAvailability,
  NodeState,
  type Service,
  type Task,
  TaskState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { PLACE_GROUP_LABEL, STACK_LABEL } from '../../../../shared/labels/names.ts';
import { boundServices, isCurrentCopy } from '../../../../shared/model/volume/copy-records.ts';
import type { Write } from '../world/environment.ts';

export const GROUP_LABEL = 'shoal.availability-group';

export function isUp(node: Node | undefined): boolean {
  return node !== undefined && node.status?.state !== NodeState.DOWN;
}

export function isDrained(node: Node | undefined): boolean {
  return node?.spec?.availability === NodeAvailability.DRAIN;
}

export function isInPhase(node: Node | undefined, ...phases: string[]): boolean {
  return phases.includes(node?.maintenance?.phase ?? '');
}

export function isRebooting(node: Node | undefined): boolean {
  return isInPhase(node, 'moving', 'stopping', 'rebooting');
}

/** Reports whether a task is meant to run and has not exited. */
export function isLive({ desiredState, status }: Task): boolean {
  return desiredState <= TaskState.RUNNING && (status?.state ?? 0) <= TaskState.RUNNING;
}

/** Reports whether a replica serves. The tasks of jobs and steps never do. */
export function isReady(view: ReadView, task: Task): boolean {
  const { status, nodeId, preStart, jobIteration } = task;
  if (preStart !== undefined || jobIteration !== undefined || !isLive(task)) return false;
  return status?.state === TaskState.RUNNING && status.healthy && isUp(view.get('node', nodeId));
}

/** Reports whether a reboot or a move has received the permission to stop a task. */
export function isStopGranted(view: ReadView, task: Task): boolean {
  return (
    isInPhase(view.get('node', task.nodeId), 'stopping', 'rebooting') ||
    locationsOf(view, task).some(({ move }) => move?.phase === MovePhase.STOPPING)
  );
}

/** Reports whether a record is that of the current copy of a volume, and not of a host path. */
export function isCurrentVolume(record: Tables['location']): boolean {
  return isCurrentCopy(record) && !record.volume.startsWith('/');
}

/** Returns the records on a task's node of its own volumes, and of those of its placement group. */
export function locationsOf(
  view: ReadView,
  { localVolumes, nodeId, serviceLabels }: Task,
): Tables['location'][] {
  const group = serviceLabels[PLACE_GROUP_LABEL];
  const isInGroup = (name: string) =>
    group !== undefined && view.byName('service', name)?.spec?.labels[PLACE_GROUP_LABEL] === group;
  return view
    .byKey('location', 'node', nodeId)
    .filter(
      (one) =>
        one.nodeId === nodeId &&
        (localVolumes?.uses.some(({ name }) => name === one.volume) ||
          boundServices(one).some(isInGroup)),
    );
}

/** Returns the services that share a budget with a service, including the service itself. */
export function membersOf(view: ReadView, serviceId: string): Service[] {
  const service = view.get('service', serviceId);
  const keyOf = (one: Service | undefined) => {
    const { [GROUP_LABEL]: group, [STACK_LABEL]: stack } = one?.spec?.labels ?? {};
    return group && `${stack}/${group}`;
  };
  const key = keyOf(service);
  if (key === undefined) return service ? [service] : [];
  return [...view.sorted('service')].filter((one) => keyOf(one) === key);
}

export function stackOf({ serviceLabels }: Task): string | undefined {
  return serviceLabels[STACK_LABEL];
}

/** Returns the objects of a table that a write updates, each with its stored version. */
export function updatesOf<K extends 'task' | 'node' | 'location' | 'cluster'>(
  view: ReadView,
  { actions }: Write,
  table: K,
): (readonly [next: Tables[K], stored: Tables[K]])[] {
  return actions.flatMap(({ action }) => {
    const kind = action?.$case === 'update' ? action.value.kind : undefined;
    if (kind?.$case !== table) return [];
    const next = kind.value as Tables[K];
    const stored = view.get(table, next.id);
    return stored === undefined ? [] : [[next, stored] as const];
  });
}

/** Returns the nodes that a write puts into a phase of a plan. */
export function nodesEntering(view: ReadView, write: Write, phase: string): Node[] {
  return updatesOf(view, write, 'node')
    .filter(([next, stored]) => isInPhase(next, phase) && !isInPhase(stored, phase))
    .map(([next]) => next);
}

/** Returns the records that a write puts into a phase of a move. */
export function movesEntering(
  view: ReadView,
  write: Write,
  phase: MovePhase,
): Tables['location'][] {
  return updatesOf(view, write, 'location')
    .filter(([next, stored]) => next.move?.phase === phase && stored.move?.phase !== phase)
    .map(([next]) => next);
}
