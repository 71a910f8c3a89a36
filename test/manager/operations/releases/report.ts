import { updateAction } from '../../../../manager/store/tables.ts';
import { TaskStatus } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { StackFixture } from '../../../sim/operations/scripts/stack.ts';

/** Adds fields that the fake hosts do not report to the statuses of a service's tasks. */
export function report(world: StackFixture, key: string, fields: Partial<TaskStatus>): void {
  const changed = [...world.store.tasksOfService(world.service(key)?.id ?? '')].map((task) => ({
    ...task,
    status: TaskStatus.fromPartial({ ...task.status, ...fields }),
  }));
  world.cluster.commit(
    'test',
    changed.map((task) => updateAction('task', task)),
  );
}
