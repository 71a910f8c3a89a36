import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { contactFile } from '../../../../agent/cluster/task/io/contact-file.ts';
import {
  type ContactFile,
  PartitionGuard,
} from '../../../../agent/cluster/task/partition-guard.ts';
import type { Task } from '../../../../shared/gen/shoal/v1/objects.ts';
import { TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { silentLog } from '../../../../shared/log.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { taskFixture } from '../../../support/objects.ts';

const labelled = (id: string, partition?: string): Task =>
  taskFixture({
    id,
    serviceLabels: partition === undefined ? {} : { 'shoal.partition': partition },
  });

const guarding = (...tasks: Task[]) => guardingWith({ clock: new ManualClock() }, tasks);

function guardingWith(deps: { clock: ManualClock; contactFile?: ContactFile }, tasks: Task[]) {
  const { clock } = deps;
  const stopped: string[] = [];
  const held = new Map(tasks.map((task) => [task.id, task]));
  const guard = new PartitionGuard(
    deps,
    () => held.values(),
    (task) => {
      stopped.push(task.id);
      held.set(task.id, { ...task, desiredState: TaskState.SHUTDOWN });
    },
  );
  guard.resume();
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

test('the partition timeout continues through restarts of the daemon, but not through a reboot', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'shoal-contact-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  const clock = new ManualClock();
  const start = (bootId: string) => {
    const file = contactFile(join(directory, 'f'), bootId, silentLog, () => clock.monotonicMs());
    const tasks = [labelled('a', 'stop-after 10s'), labelled('b', 'stop-after 30s')];
    return guardingWith({ clock, contactFile: file }, tasks);
  };
  const first = start('one');
  await clock.advance(5_000);
  first.guard.seen(clock.monotonicMs());
  first.guard.close();
  await clock.advance(9_000);
  const second = start('one');
  t.deepEqual(second.stopped, []);
  second.guard.close();
  await clock.advance(6_000);
  const third = start('one');
  t.deepEqual(third.stopped, ['a']);
  await clock.advance(15_000);
  t.deepEqual(third.stopped, ['a', 'b']);
  t.deepEqual(start('two').stopped, []);
});
