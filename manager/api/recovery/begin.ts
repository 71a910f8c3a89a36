import { type Service, type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { Recovery } from '../../../shared/gen/shoal/v1/recovery.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { newestFirst } from '../../../shared/model/service/task-order.ts';
import type { RecoveryStart } from '../../../shared/process/manager-start.ts';
import { progressAfter, runnableVersion, withFailedStep } from '../../model/services/pre-start.ts';
import { replicaTasks } from '../../model/services/replica-tasks.ts';
import { isActive } from '../../model/volumes/locations/volume-set.ts';
import { claimExemption } from '../../safety/stop.ts';
import { Slot } from '../../scheduling/orchestrator/draft.ts';
import { newTask } from '../../scheduling/orchestrator/tasks.ts';
import { createAction, removeAction, updateAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';

type Context = Readonly<{ nowMs: number; newId: () => string }>;

const FIRST_REASON = 'the new nodes have not replaced the lost ones yet';

/** Returns the writes that hold every service of a restored cluster. Commit them before the manager starts any loop. */
export function beginRecovery(
  view: ReadView,
  start: RecoveryStart,
  context: Context,
): StoreAction[] {
  const cluster = view.cluster();
  if (cluster === undefined) return [];
  const services = [...view.sorted('service')];
  const hold = { reason: FIRST_REASON, hasNewNodes: false };
  return [
    updateAction('cluster', { ...cluster, recovery: Recovery.fromPartial(start) }),
    ...services.flatMap((service) => [
      updateAction('service', {
        ...withoutRunningStep(service),
        hold,
        moves: undefined,
        volumeMove: undefined,
      }),
      ...restartSlots(view, { ...service, hold }, context),
    ]),
  ];
}

/** A step that was outstanding at the time of the backup may have run since, so only a user can start it. */
function withoutRunningStep(service: Service): Service {
  const { preStart } = service;
  if (preStart === undefined || preStart.failed) return service;
  const reason = 'the cluster was restored from a backup, so its result is unknown';
  return withFailedStep({ ...service, preStart: progressAfter(preStart.completed) }, reason);
}

/**
 * Gives each slot that was running a new task in place of its history. The orchestrator would delay that for a mass outage
 * or a partition policy, and would not restart a task with the restart condition `none`.
 */
function restartSlots(view: ReadView, service: Service, context: Context): StoreAction[] {
  const runnable = runnableVersion(service);
  if (runnable?.spec?.mode?.$case !== 'replicated') return [];
  const creation = { ...context, defaultLogDriver: view.cluster()?.spec?.defaultLogDriver };
  return [...slotsOf(view, service)].flatMap(([number, tasks]) => {
    if (!tasks.some(isActive)) return [];
    const slot = new Slot('', number, '');
    for (const task of tasks) slot.entries.push({ task, stored: task, removed: false });
    const task = newTask(creation, runnable, { slot, desiredState: TaskState.RUNNING });
    const approval = claimExemption({ view, service, tasks: () => tasks }, 'recovery', tasks);
    return [
      ...tasks.map(({ id }) => approval.approve(removeAction('task', id))),
      createAction('task', task),
    ];
  });
}

/** Returns the tasks of each slot, newest first. */
function slotsOf(view: ReadView, { id }: Service): Map<number, Task[]> {
  const tasks = replicaTasks(view, id).filter((task) => task.slot > 0);
  const slots = Map.groupBy(tasks, ({ slot }) => slot);
  for (const ofSlot of slots.values()) ofSlot.sort(newestFirst);
  return slots;
}
