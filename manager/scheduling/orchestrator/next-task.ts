import { type Service, type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import type { ReadView } from '../../store/types.ts';
import { Slot } from './draft.ts';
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
