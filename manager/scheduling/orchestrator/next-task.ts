import { type Service, type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { isPreStart } from '../../../shared/model/service/pre-start.ts';
import { isOnNode, isWanted } from '../../../shared/model/service/task-state.ts';
import type { ReadView } from '../../store/types.ts';
import { Slot } from './draft.ts';
import { newReplacement } from './restart.ts';
import { newTask } from './tasks.ts';
import { versionForAddedTasks } from './working-version.ts';

/** Returns a hypothetical next task of the service, without a slot. */
export function nextTask(
  store: Pick<ReadView, 'cluster'>,
  service: Service,
  nowMs: number,
  newId: () => string,
): Task {
  const defaultLogDriver = store.cluster()?.spec?.defaultLogDriver;
  const slot = new Slot('', 0, '');
  const context = { nowMs, defaultLogDriver, newId };
  return newTask(context, service, { slot, desiredState: TaskState.RUNNING });
}

/** Returns a hypothetical task for each replica that has no node yet if the service is scaled to `replicas`. */
export function missingTasks(view: ReadView, service: Service, replicas: number): Task[] {
  const placed = new Set<number>();
  for (const task of view.tasksOfService(service.id))
    if (task.slot > 0 && isOnNode(task) && isWanted(task.desiredState) && !isPreStart(task))
      placed.add(task.slot);
  const next = nextTask(view, versionForAddedTasks(view, service) ?? service, 0, () => service.id);
  const tasks: Task[] = [];
  for (let slot = 1; placed.size + tasks.length < replicas; slot++)
    if (!placed.has(slot)) tasks.push({ ...next, id: `${service.id}/${slot}`, slot });
  return tasks;
}

/**
 * Returns the task that would replace `task` on another node, for a check of where it fits. It has the id, the slot and
 * the volumes of `task`, but the spec that the orchestrator would give it, because the service's rules can have changed.
 */
export function hypotheticalReplacement(
  store: Pick<ReadView, 'cluster' | 'get'>,
  task: Task,
): Task {
  const unassigned = { ...task, nodeId: '', assignedResources: [] };
  const service = store.get('service', task.serviceId);
  if (service === undefined) return unassigned;
  const defaultLogDriver = store.cluster()?.spec?.defaultLogDriver;
  const context = { nowMs: 0, defaultLogDriver, newId: () => task.id };
  const options = { slot: new Slot('', task.slot, ''), desiredState: TaskState.RUNNING };
  const { spec, specVersion, serviceLabels, ports } = newReplacement(
    context,
    service,
    task,
    options,
  );
  return { ...unassigned, spec, specVersion, serviceLabels, ports };
}
