import { type Service, type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import type { ReadView } from '../../store/types.ts';
import { Slot } from './draft.ts';
import { newReplacement } from './restart.ts';
import { newTask } from './tasks.ts';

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
