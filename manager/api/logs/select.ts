import { ShoalError } from '../../../shared/errors.ts';
import type { LogSelector } from '../../../shared/gen/shoal/v1/logs.ts';
import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { isOneOff } from '../../../shared/model/service/one-off.ts';
import type { ReadView } from '../../store/types.ts';

/** Resolves service names to ids. Throws ShoalError `not-found`, or `invalid-argument` for an empty selector. */
export function resolveSelector(view: ReadView, selector: LogSelector | undefined): LogSelector {
  const serviceIds = (selector?.serviceIds ?? []).map((reference) => {
    const service = view.get('service', reference) ?? view.byName('service', reference);
    if (service === undefined) throw new ShoalError('not-found', `service ${reference} not found`);
    return service.id;
  });
  const taskIds = (selector?.taskIds ?? []).map((reference) => {
    if (view.get('task', reference) === undefined) {
      throw new ShoalError('not-found', `task ${reference} not found`);
    }
    return reference;
  });
  if (serviceIds.length + taskIds.length === 0) {
    throw new ShoalError('invalid-argument', 'the log selector must specify a service or a task');
  }
  return { serviceIds, taskIds };
}

/**
 * Reports whether an assigned task matches. Terminated tasks match too, because their logs are often the ones needed.
 * A one-off task has no log. The lines of an earlier run are part of the log of the task that has restarted.
 */
export function matches(selector: LogSelector, task: Task): boolean {
  if (task.nodeId === '' || isOneOff(task)) return false;
  if (selector.taskIds.includes(task.id)) return true;
  return task.exitOf === undefined && selector.serviceIds.includes(task.serviceId);
}

/** Returns the ids of the matching tasks that pass `isWanted`, by node. */
export function tasksByNode(
  view: ReadView,
  selector: LogSelector,
  isWanted: (task: Task) => boolean,
): Map<string, Set<string>> {
  const found = new Map<string, Set<string>>();
  const add = (task: Task | undefined) => {
    if (task === undefined || !matches(selector, task) || !isWanted(task)) return;
    const ids = found.get(task.nodeId) ?? new Set();
    found.set(task.nodeId, ids.add(task.id));
  };
  for (const id of selector.serviceIds) for (const task of view.tasksOfService(id)) add(task);
  for (const id of selector.taskIds) add(view.get('task', id));
  return found;
}
