import test from 'ava';
import { ProgressDelay } from '../../../../agent/cluster/task/progress-delay.ts';
import { Task, TaskState, TaskStatus } from '../../../../shared/gen/shoal/v1/objects.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const { ACCEPTED, PREPARING, READY, STARTING, RUNNING, REJECTED, SHUTDOWN } = TaskState;
const WEB = Task.fromPartial({ id: 'web' });

function setUp(startingTasks = () => 0) {
  const clock = new ManualClock();
  const sent: [string, TaskState][] = [];
  const delay = new ProgressDelay(clock, (id, { state }) => sent.push([id, state]), startingTasks);
  const report = (task: Task, states: TaskState[], err = '') => {
    for (const state of states)
      delay.report(
        task,
        TaskStatus.fromPartial({ state, err, healthy: state === RUNNING && err === '' }),
      );
  };
  return { clock, sent, report };
}

test('a fast start or failure is reported once and immediately', async (t) => {
  for (const last of [RUNNING, REJECTED, SHUTDOWN]) {
    const { clock, sent, report } = setUp();
    report(WEB, [ACCEPTED, PREPARING, READY, STARTING, last]);
    t.deepEqual(sent, [['web', last]]);
    await clock.advance(10_000);
    t.is(sent.length, 1);
  }
});

test('a slow task reports its latest status, also while other tasks start', async (t) => {
  const { clock, sent, report } = setUp();
  report(WEB, [ACCEPTED, PREPARING]);
  await clock.advance(499);
  report(Task.fromPartial({ id: 'other' }), [ACCEPTED, RUNNING]);
  await clock.advance(1);
  report(WEB, [READY]);
  await clock.advance(500);
  t.deepEqual(sent, [
    ['other', RUNNING],
    ['web', PREPARING],
    ['web', READY],
  ]);
});

test('the reason for a delay is reported immediately', (t) => {
  const { sent, report } = setUp();
  report(WEB, [PREPARING], 'attaching networks');
  t.deepEqual(sent, [['web', PREPARING]]);
});

test('STARTING is reported immediately for a job and for a task with a volume', (t) => {
  const job = Task.fromPartial({ id: 'job', jobIteration: 0 });
  const mounts = [{ type: 'volume', source: 'data', target: '/data' }];
  const database = Task.fromPartial({ id: 'database', spec: { container: { mounts } } });
  for (const task of [job, database]) {
    const { sent, report } = setUp();
    report(task, [ACCEPTED, PREPARING, READY, STARTING]);
    t.deepEqual(sent, [[task.id, STARTING]]);
  }
});

test('the tasks of a burst are reported together, and the last ones immediately', async (t) => {
  let starting = 6;
  const { clock, sent, report } = setUp(() => --starting);
  const start = (id: string) => report(Task.fromPartial({ id }), [STARTING, RUNNING]);
  const takeSent = () => sent.splice(0).map(([id]) => id);
  start('a');
  await clock.advance(249);
  start('b');
  t.deepEqual(takeSent(), []);
  await clock.advance(1);
  t.deepEqual(takeSent(), ['a', 'b']);
  start('c');
  start('d');
  t.deepEqual(takeSent(), ['c', 'd']);
  await clock.advance(10_000);
  t.deepEqual(takeSent(), []);
});

test('a burst delays no failure, and keeps the order of the statuses', async (t) => {
  for (const last of [RUNNING, TaskState.FAILED]) {
    const { clock, sent, report } = setUp(() => 10);
    report(WEB, [RUNNING]);
    report(WEB, [last], 'unhealthy');
    t.deepEqual(sent, [
      ['web', RUNNING],
      ['web', last],
    ]);
    await clock.advance(10_000);
    t.is(sent.length, 2);
  }
});
