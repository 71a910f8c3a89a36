import type { ReadView } from '../../../../manager/store/types.ts';
import {
  MovePhase,
  OverlayReach,
  type Service,
  type Task,
  TaskState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { meetsConstraints, parseConstraints } from '../../../../shared/model/service/constraint.ts';
import type { Write } from '../world/environment.ts';
import {
  isDrained,
  isInPhase,
  isReady,
  isStopGranted,
  locationsOf,
  movesEntering,
  nodesEntering,
  stackOf,
  updatesOf,
} from './facts.ts';

/** `update` also stands for a changed constraint, and for a copy of a volume that the operator has chosen. */
type Cause =
  | 'update'
  | 'drain'
  | 'scale-in'
  | 'rebalance'
  | 'unreachable'
  | 'reboot'
  | 'move'
  | 'preemption';

/** The permission to stop a ready task. `isOverridden` is true if the operator has allowed downtime. */
export type Stop = Readonly<{ task: Task; service: Service; cause: Cause; isOverridden: boolean }>;

/** Returns the planned stops that a write grants, except those of a scale-down or a removal. Call it before the commit. */
export function stopsOf(view: ReadView, write: Write): Stop[] {
  const stops: Stop[] = [];
  const add = (task: Task, given?: Cause, isAllowed = false) => {
    const service = view.get('service', task.serviceId);
    if (service === undefined || !isReady(view, task) || isStopGranted(view, task)) return;
    const cause = given ?? causeOf(view, service, task);
    stops.push({
      task,
      service,
      cause,
      isOverridden: isAllowed || isOverridden(view, service, task, cause),
    });
  };
  for (const task of stoppedTasks(view, write))
    add(task, write.author === 'scheduler' ? 'preemption' : undefined);
  for (const { id } of nodesEntering(view, write, 'stopping'))
    for (const task of view.tasksOfNode(id)) add(task, 'reboot');
  for (const { id, nodeId, move } of movesEntering(view, write, MovePhase.STOPPING))
    for (const task of view.tasksOfNode(nodeId))
      if (nodeId !== move?.toNodeId && locationsOf(view, task).some((one) => one.id === id))
        add(task, 'move', move?.allowDowntime);
  return stops;
}

export function stoppedTasks(view: ReadView, write: Write): Task[] {
  const updated = updatesOf(view, write, 'task').map(([{ id, desiredState }]) => ({
    taskId: id,
    desiredState,
  }));
  const advanced = write.actions.flatMap(({ action }) =>
    action?.$case === 'taskDesiredState' ? action.value : [],
  );
  return [...updated, ...advanced].flatMap(
    ({ taskId, desiredState }) =>
      (desiredState === TaskState.SHUTDOWN && view.get('task', taskId)) || [],
  );
}

export function hasData({ spec, serviceLabels }: Task): boolean {
  const mounts = spec?.container?.mounts ?? [];
  const isCache = serviceLabels['shoal.place-volume'] === 'ignore';
  return (
    'shoal.place-group' in serviceLabels ||
    mounts.some(
      ({ type, readOnly }) =>
        (type === 'volume' && !isCache) || type === 'cluster' || (type === 'bind' && !readOnly),
    )
  );
}

/** If several causes apply, the one with the weakest guarantee is returned. */
function causeOf(view: ReadView, service: Service, task: Task): Cause {
  const node = view.get('node', task.nodeId);
  if (task.specVersion !== service.specVersion) return 'update';
  if (isDrained(node)) {
    const pool = view.cluster()?.hostPool?.hosts ?? [];
    return pool.some(({ nodeId, state }) => nodeId === task.nodeId && state === 'draining')
      ? 'scale-in'
      : 'drain';
  }
  if (locationsOf(view, task).length > 0 || task.localVolumes !== undefined) return 'update';
  if (isInPhase(node, 'moving')) return 'reboot';
  if (service.moves?.taskIds.includes(task.id)) return 'rebalance';
  const constraints = parseConstraints(service.spec?.task?.placement?.constraints ?? []);
  if (node !== undefined && !meetsConstraints(constraints, node)) return 'update';
  return node?.description?.overlayReach === OverlayReach.UNREACHABLE ? 'unreachable' : 'update';
}

function isOverridden(view: ReadView, service: Service, task: Task, cause: Cause): boolean {
  const node = view.get('node', task.nodeId);
  if (isDrained(node) && node?.spec?.allowDowntime) return true;
  const isPlanAllowed = view.cluster()?.maintenance?.plan?.spec?.allowDowntime === true;
  if (isPlanAllowed && (cause === 'reboot' || isInPhase(node, 'moving'))) return true;
  if (cause !== 'update') return false;
  return (
    service.downtimeSpecVersion === service.specVersion ||
    view
      .byKey('release', 'stack', stackOf(task) ?? '')
      .some(
        ({ allowDowntime, state }) =>
          allowDowntime && (state === 'deploying' || state === 'paused'),
      )
  );
}
