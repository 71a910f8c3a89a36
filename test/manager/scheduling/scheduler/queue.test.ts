import test from 'ava';
import { Queue } from '../../../../manager/scheduling/scheduler/queue.ts';
import { taskFixture, taskSpecFixture } from '../../../support/objects.ts';

test('tasks of one cron run wait in separate groups when the job was updated in between', (t) => {
  const queue = new Queue();
  const tasks = [1, 1, 9].map((memoryBytes) =>
    taskFixture({
      serviceId: 'cron',
      jobIteration: 1,
      spec: taskSpecFixture({ resources: { reservations: { memoryBytes } } }),
    }),
  );
  for (const task of tasks) queue.put(task);
  t.deepEqual(
    queue.fresh().map((group) => group.tasks.size),
    [2, 1],
  );
  for (const group of queue.fresh()) queue.refused(group);
  t.deepEqual(queue.fresh(), []);
  for (const task of tasks) queue.delete(task);
  t.is(queue.size, 0);
});
