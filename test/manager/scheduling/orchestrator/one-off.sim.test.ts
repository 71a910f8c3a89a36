// Checks the life of one-off tasks, with the real loops on fake hosts.
import test, { type ExecutionContext } from 'ava';
import { changeOneOffTask } from '../../../../manager/api/control/services/one-off-tasks.ts';
import { serviceFailures } from '../../../../manager/api/control/services/service-failures.ts';
import { tasksByNode } from '../../../../manager/api/logs/select.ts';
import { grantStop } from '../../../../manager/safety/grant.ts';
import { updateAction } from '../../../../manager/store/tables.ts';
import { TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  ChangeOneOffTaskRequest,
  type OneOffSpec,
} from '../../../../shared/gen/shoal/v1/one_off.ts';
import { newId } from '../../../../shared/ids.ts';
import { ONE_OFF_LEASE_MS } from '../../../../shared/model/service/one-off.ts';
import { imageOf, StepCluster } from '../../../support/pre-start.ts';

/** Starts a service whose commands succeed, except that `shell` keeps running and `crash` fails. */
async function start(t: ExecutionContext, fields: Parameters<StepCluster['create']>[0] = {}) {
  const the = await StepCluster.start();
  const { cluster } = the;
  t.teardown(() => cluster.stopLeading());
  the.broken.set('web:1 shell', 'hangs').set('web:1 crash', 'fails');
  await the.create(fields);
  await the.settle();
  the.started.splice(0);
  const { store, random } = cluster.fixture;
  const change = (action: string, taskId: string, spec: Partial<OneOffSpec> = {}) =>
    changeOneOffTask(
      cluster.fixture,
      ChangeOneOffTaskRequest.fromPartial({ action, taskId, spec: { service: 'web', ...spec } }),
    );
  const task = (id: string) => store.get('task', id);
  const until = (id: string, state: TaskState | undefined) =>
    cluster.until(() => task(id)?.status?.state === state, 5000);
  const prepare = async (...args: string[]) => {
    const id = newId(random);
    await change('create', id, { args });
    await until(id, TaskState.READY);
    return id;
  };
  const run = async (command: string) => {
    const id = await prepare(command);
    t.deepEqual(await change('start', id), { obstacle: '' });
    await until(id, TaskState.RUNNING);
    return id;
  };
  return { the, cluster, store, change, task, until, prepare, run };
}

test('a one-off task runs once when its client starts it, and keeps its result', async (t) => {
  const { the, cluster, store, change, task, until, prepare } = await start(t);
  const replicas = the.replicas.map(({ id }) => id);
  const id = await prepare('crash');
  await change('create', id, { args: ['crash'] });
  await cluster.run(1000);
  t.deepEqual(the.started, []);
  await change('start', id);
  await until(id, TaskState.FAILED);
  await change('start', id);
  await cluster.run(6000);
  t.deepEqual(the.started, ['web:1 crash']);
  t.is(task(id)?.status?.state, TaskState.FAILED);
  t.deepEqual(serviceFailures(store, the.service, cluster.nowMs).slots, []);
  await change('remove', id);
  await until(id, undefined);
  t.deepEqual(
    the.replicas.map((replica) => replica.id),
    replicas,
  );
  t.is(store.countByKey('task', 'kind', 'one-off'), 0);
});

test("a one-off task has the service's command, unless it replaces a part of it", async (t) => {
  const container = { command: ['init'], args: ['serve'], env: ['A=1', 'B=1'] };
  const { cluster, change, task } = await start(t, { task: { container } });
  const containerOf = async (spec: Partial<OneOffSpec>) => {
    const id = newId(cluster.fixture.random);
    await change('create', id, spec);
    return task(id)?.spec?.container;
  };
  t.like(await containerOf({ tty: true }), { ...container, tty: true });
  t.like(await containerOf({ args: ['ls'], env: ['B=2'] }), {
    command: ['init'],
    args: ['ls'],
    env: ['A=1', 'B=2'],
  });
  t.deepEqual((await containerOf({ command: ['sh'] }))?.args, []);
  await t.throwsAsync(containerOf({ args: ['x'.repeat(200_000)] }), { message: /128 KiB/ });
});

test('a one-off task is removed when its lease expires, which a new leader restarts', async (t) => {
  const { cluster, change, task, until, run } = await start(t);
  const [kept, abandoned] = [await run('shell'), await run('shell')];
  await cluster.run(ONE_OFF_LEASE_MS / 2);
  await change('renew', kept);
  await cluster.run(ONE_OFF_LEASE_MS / 2);
  await until(abandoned, undefined);
  await cluster.stopLeading();
  cluster.lead();
  await cluster.run(ONE_OFF_LEASE_MS - 1000);
  t.is(task(kept)?.desiredState, TaskState.RUNNING);
  await until(kept, undefined);
});

test('an update and its steps neither wait for a one-off task nor stop it', async (t) => {
  const { the, task, run } = await start(t);
  const id = await run('shell');
  await the.deploy('web:2');
  await the.settle();
  t.deepEqual(the.replicas.map(imageOf), ['web:2', 'web:2']);
  t.is(task(id)?.desiredState, TaskState.RUNNING);
});

test('a running one-off task delays the move of a volume, and names the override', async (t) => {
  const { the, store, change, until, run } = await start(t);
  const id = await run('shell');
  const refusal = () => grantStop(store, 'volume-move', the.replicas.slice(0, 1)).refusal;
  t.like(refusal(), { code: 'step-unfinished', oneOffTaskId: id });
  await change('remove', id);
  await until(id, undefined);
  t.is(refusal(), undefined);
});

test('a one-off task whose node is down is not replaced', async (t) => {
  const { the, cluster, task, run } = await start(t);
  const id = await run('shell');
  await cluster.down(task(id)?.nodeId ?? '');
  await cluster.run(6000);
  t.regex(task(id)?.stopReason ?? '', /is down, so its result is unknown/);
  t.deepEqual(the.started, ['web:1 shell']);
});

test('the requests change no replica, and a job has no one-off tasks', async (t) => {
  const { the, change } = await start(t);
  for (const action of ['start', 'renew', 'remove'])
    await t.throwsAsync(change(action, the.replicas[0]?.id ?? ''), {
      message: /not a one-off task/,
    });
  await the.create({
    name: 'job',
    mode: { $case: 'replicatedJob', value: {} },
    preStart: undefined,
    update: undefined,
    rollback: undefined,
  });
  await t.throwsAsync(change('create', 'a'.repeat(25), { service: 'job' }), {
    message: /it is a job/,
  });
});

test('a one-off task has no log, whatever log driver its service uses', async (t) => {
  const { the, cluster, store, task, run } = await start(t);
  const service = structuredClone(the.service);
  Object.assign(service.spec?.task ?? {}, { logDriver: { name: 'local', options: { tag: 'a' } } });
  await cluster.fixture.writer.write([updateAction('service', service)]);
  const id = await run('shell');
  t.deepEqual(task(id)?.spec?.logDriver, { name: 'none', options: {} });
  const streamed = tasksByNode(store, { serviceIds: [service.id], taskIds: [id] }, () => true);
  t.not(streamed.size, 0);
  t.false([...streamed.values()].some((ids) => ids.has(id)));
});
