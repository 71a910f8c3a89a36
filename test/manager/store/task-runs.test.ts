import test from 'ava';
import { withRestartRequest } from '../../../manager/model/services/restart-request.ts';
import { checkStops } from '../../../manager/store/stop-gate.ts';
import { updateAction } from '../../../manager/store/tables.ts';
import { tasksAfterStatus } from '../../../manager/store/task-runs.ts';
import { type Task, TaskState, TaskStatus } from '../../../shared/gen/shoal/v1/objects.ts';
import { isId } from '../../../shared/ids.ts';
import { newestFirst } from '../../../shared/model/service/task-order.ts';
import { taskFixture } from '../../support/objects.ts';
import { storeOf } from '../safety/support.ts';

const { FAILED, ORPHANED, READY, REMOVE, RUNNING, SHUTDOWN } = TaskState;
const COMMIT = { index: 9, atMs: 5_000 };

const status = (state: TaskState, restarts: number, fields: Partial<TaskStatus> = {}) =>
  TaskStatus.fromPartial({ state, restarts, atMs: 100, ...fields });
const withExits = (state: TaskState, restarts: number, runs: readonly number[]) =>
  status(state, restarts, { exits: { statuses: runs.map((run) => status(FAILED, run)) } });
const taskIn = (stored: TaskStatus, fields: Partial<Task> = {}) =>
  taskFixture({
    meta: { version: 1, createdAtMs: 1_000, updatedAtMs: 1_000 },
    serviceId: 'web',
    nodeId: 'h1',
    desiredState: RUNNING,
    status: stored,
    ...fields,
  });

const cases: [string, TaskStatus, TaskStatus, [TaskState, number][]][] = [
  [
    'an exit',
    status(RUNNING, 0),
    withExits(READY, 1, [0]),
    [
      [FAILED, 0],
      [READY, 1],
    ],
  ],
  ['a recorded exit', status(READY, 1), withExits(RUNNING, 1, [0]), [[RUNNING, 1]]],
  [
    'several exits, of which one is new',
    status(RUNNING, 2),
    withExits(RUNNING, 3, [0, 1, 2]),
    [
      [FAILED, 2],
      [RUNNING, 3],
    ],
  ],
  ['a late status of an earlier run', status(READY, 1), status(RUNNING, 0, { atMs: 900 }), []],
  ['a further run of a task that has ended', status(ORPHANED, 0), withExits(RUNNING, 1, [0]), []],
  ['the end of a task whose run is unknown', status(RUNNING, 4), status(FAILED, 0), [[FAILED, 4]]],
  [
    'an exit of a run that has not ended',
    status(RUNNING, 0),
    withExits(READY, 1, [1]),
    [[READY, 1]],
  ],
];
for (const [title, stored, reported, expected] of cases) {
  test(`tasksAfterStatus() handles ${title}`, (t) => {
    const tasks = tasksAfterStatus(taskIn(stored), reported, COMMIT);
    t.deepEqual(
      tasks.map((task) => [task.status?.state, task.status?.restarts]),
      expected,
    );
    t.true(tasks.every((task) => task.status?.exits === undefined));
  });
}

test('the exits of a node that was cut off are ordered alike by run and by creation time', (t) => {
  const task = taskIn(status(RUNNING, 0));
  const report = { ...withExits(READY, 50, [43, 44, 45, 46, 47, 48, 49]), restartDelayMs: 30_000 };
  const tasks = tasksAfterStatus(task, report, COMMIT);
  const times = tasks.map(({ meta }) => meta?.createdAtMs ?? 0);
  t.deepEqual(tasks.toSorted(newestFirst), tasks.toReversed());
  t.deepEqual(
    times,
    [...new Set(times)].sort((a, b) => a - b),
  );
  t.is(new Set(tasks.map(({ id }) => id.slice(0, 12))).size, 6);
  t.like(tasks.pop(), { id: task.id, desiredState: RUNNING, startNotBeforeMs: 35_000 });
  t.true(
    tasks.every((one) => isId(one.id) && one.exitOf === task.id && one.desiredState === SHUTDOWN),
  );
});

test('the records of a removed task are removed too', (t) => {
  const task = taskIn(status(RUNNING, 0), { desiredState: REMOVE });
  const tasks = tasksAfterStatus(task, withExits(SHUTDOWN, 1, [0]), COMMIT);
  t.deepEqual(
    tasks.map(({ desiredState }) => desiredState),
    [REMOVE, REMOVE],
  );
});

test('a task is not ready between the request of a restart and its next run', (t) => {
  const task = withRestartRequest(taskIn(status(RUNNING, 0, { healthy: true })), false);
  const isReadyIn = (run: number) =>
    tasksAfterStatus(task, status(RUNNING, run, { healthy: true, message: 'started' }), COMMIT).at(
      -1,
    )?.status?.healthy;
  t.deepEqual([task.status?.healthy, isReadyIn(0), isReadyIn(1)], [false, false, true]);
});

test('the request of a restart needs the same approval as a stop', (t) => {
  const given = taskIn(status(RUNNING, 0));
  const store = storeOf({ task: [given] });
  const requested = withRestartRequest(store.get('task', given.id) as Task, false);
  t.throws(() => checkStops(store, [updateAction('task', requested)]), {
    message: /cannot restart task .* no permit/,
  });
});
