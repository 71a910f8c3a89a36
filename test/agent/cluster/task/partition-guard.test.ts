import test from 'ava';
import { PartitionGuard } from '../../../../agent/cluster/task/partition-guard.ts';
import type { Task } from '../../../../shared/gen/shoal/v1/objects.ts';
import { TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { taskFixture } from '../../../support/objects.ts';

const labelled = (id: string, partition?: string): Task =>
  taskFixture({
    id,
    serviceLabels: partition === undefined ? {} : { 'shoal.partition': partition },
  });

function guarding(...tasks: Task[]) {
  const clock = new ManualClock();
  const stopped: string[] = [];
  const held = new Map(tasks.map((task) => [task.id, task]));
  const guard = new PartitionGuard(
    clock,
    () => held.values(),
    (task) => {
      stopped.push(task.id);
      held.set(task.id, { ...task, desiredState: TaskState.SHUTDOWN });
    },
  );
  guard.check();
  return { clock, guard, stopped };
}

test('each task stops when its own timeout without managers expires', async (t) => {
  const { clock, stopped } = guarding(
    labelled('a', 'stop-after 10s'),
    labelled('b', 'stop-after 30s'),
    labelled('c', 'replace-after 10s'),
    labelled('d'),
  );
  await clock.advance(9_999);
  t.deepEqual(stopped, []);
  await clock.advance(1);
  t.deepEqual(stopped, ['a']);
  await clock.advance(60_000);
  t.deepEqual(stopped, ['a', 'b']);
});

test('the partition timeout starts at the last contact with the leader, despite late messages', async (t) => {
  const { clock, guard, stopped } = guarding(labelled('a', 'stop-after 10s'));
  const beganMs = clock.monotonicMs();
  for (let i = 0; i < 100; i++) {
    guard.seen(clock.monotonicMs());
    await clock.advance(1_000);
  }
  t.deepEqual(stopped, []);
  guard.seen(beganMs);
  await clock.advance(8_999);
  t.deepEqual(stopped, []);
  await clock.advance(1);
  t.deepEqual(stopped, ['a']);
});
