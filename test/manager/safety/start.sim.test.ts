// Checks that no request and no write starts a second writer without a row of the gate, with the real loops on fake hosts.
import test, { type ExecutionContext } from 'ava';
import type { ControlDeps } from '../../../manager/api/control/deps.ts';
import { changeOneOffTask } from '../../../manager/api/control/services/one-off-tasks.ts';
import { updateService } from '../../../manager/api/control/services/services.ts';
import { serviceWarnings } from '../../../manager/safety/write-warnings.ts';
import { taskDesiredStateAction } from '../../../manager/store/desired-state.ts';
import { createAction, updateAction } from '../../../manager/store/tables.ts';
import { AutoscaleSpec } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { PreStart, ServiceSpec, Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { ChangeOneOffTaskRequest, type OneOffSpec } from '../../../shared/gen/shoal/v1/one_off.ts';
import { newId } from '../../../shared/ids.ts';
import { withReplicas } from '../../../shared/model/service/replicas.ts';
import { taskReason } from '../../../shared/reasons/read.ts';
import { StepCluster, withImage } from '../../support/pre-start.ts';

const SHARED = { 'stack.shared-mounts': '/data' };
const SECOND_SERVER = { code: 'failed-precondition', message: /second server on volume data/ };
const NOT_PERMITTED = { code: 'internal', message: /gate for writing/ };

type Options = Readonly<{ replicas?: number; image?: string; source?: string; labels?: object }>;

async function start(t: ExecutionContext, options: Options = {}) {
  const { replicas = 1, image = 'web:1', source = 'data', labels } = options;
  const the = await StepCluster.start();
  const { cluster } = the;
  t.teardown(() => cluster.stopLeading());
  const { store, random, checkedWriter } = cluster.fixture;
  const deps = { ...cluster.fixture, writer: checkedWriter };
  await the.create({
    labels: { 'shoal.lifecycle': 'compose', ...labels },
    mode: { $case: 'replicated', value: { replicas } },
    preStart: undefined,
    task: { container: { args: ['serve'], mounts: [{ type: 'volume', source, target: '/data' }] } },
  });
  if (image !== 'web:1') await the.deploy(image);
  await the.settle();
  const change = (action: string, taskId: string, spec: Partial<OneOffSpec> = {}) =>
    changeOneOffTask(
      deps,
      ChangeOneOffTaskRequest.fromPartial({ action, taskId, spec: { service: 'web', ...spec } }),
    );
  const prepare = async (spec: Partial<OneOffSpec>) => {
    const id = newId(random);
    await change('create', id, spec);
    await cluster.until(() => store.get('task', id)?.status?.state === TaskState.READY, 5000);
    return id;
  };
  const run = async (spec: Partial<OneOffSpec>) => {
    const id = await prepare(spec);
    await change('start', id);
    t.is(store.get('task', id)?.desiredState, TaskState.RUNNING);
    return id;
  };
  /** Updates the service as a client's request does, and returns the codes of the warnings. */
  const request = async (edit: (spec: ServiceSpec) => ServiceSpec, more = {}) => {
    const before = the.service.spec as ServiceSpec;
    const version = the.service.meta?.version ?? 0;
    const all = { version, rollback: false, registryAuthFrom: '', removeAutoscale: false, ...more };
    await updateService(deps as unknown as ControlDeps, the.id, edit(before), all);
    const warnings = serviceWarnings(store, the.service.spec as ServiceSpec, before);
    await the.settle();
    return warnings.map(({ code }) => code);
  };
  return { the, cluster, store, checkedWriter, change, prepare, run, request };
}

const scaled = (replicas: number) => (spec: ServiceSpec) => withReplicas(spec, replicas);
const autoscaled =
  (fields: object = { max: 3 }) =>
  (spec: ServiceSpec): ServiceSpec => ({
    ...spec,
    autoscale: AutoscaleSpec.fromPartial({
      ...fields,
      metrics: [{ kind: { $case: 'cpu', value: { average: 1 } } }],
    }),
  });

test('a one-off task does not start a second server on live data', async (t) => {
  const { store, prepare, run } = await start(t);
  for (const spec of [
    {},
    { env: ['PORT=81'] },
    { args: ['serve'] },
    { args: ['--port', '81'] },
    { args: ['postgres'] },
    { command: ['sh'], args: ['-c', 'exec serve'] },
    { args: ['of-the-image'], isReplicaCommand: true },
  ])
    await t.throwsAsync(prepare(spec), SECOND_SERVER, JSON.stringify(spec));
  t.is(store.countByKey('task', 'kind', 'one-off'), 0);
  for (const args of [['psql'], ['psql'], ['./migrate']]) await run({ args });
  await run({ allowSharedVolumes: true });
});

test('a one-off task can be one more writer of data that is shared, except for a database', async (t) => {
  await (await start(t, { labels: SHARED })).run({});
  const { run } = await start(t, { replicas: 2 });
  await run({});
  await t.throwsAsync(run({ args: ['postgres'] }), SECOND_SERVER);
});

test('the server of a stopped service runs in one one-off task, and its replica waits', async (t) => {
  const { the, cluster, change, run, request } = await start(t);
  the.broken.set('web:1 serve', 'hangs');
  await request(scaled(0));
  await cluster.until(() => cluster.tasks(the.id).length === 0, 5000);
  const id = await run({});
  await t.throwsAsync(run({}), { message: new RegExp(`shoal run --stop ${id}`) });
  await request(scaled(1));
  t.deepEqual(the.replicas, []);
  const waiting = cluster.tasks(the.id).find((task) => task.id !== id);
  t.like(taskReason(waiting?.status), { code: 'held-for-one-off', task: id });
  await change('remove', id);
  await cluster.until(() => the.replicas.length === 1, 20_000);
});

test('a prepared one-off server does not start after its service was scaled up', async (t) => {
  const { change, prepare, request } = await start(t, { replicas: 0 });
  const id = await prepare({});
  await request(scaled(1));
  await t.throwsAsync(change('start', id), SECOND_SERVER);
});

test('a step that would start a second server fails its update, unless the mount is shared', async (t) => {
  const { the, request } = await start(t);
  const preStart = PreStart.fromPartial({ steps: [{ args: ['serve'] }] });
  await request((spec) => ({ ...withImage(spec, 'web:2'), preStart }));
  t.deepEqual(the.started, []);
  t.like(the.service.updateStatus, { state: 'paused' });
  t.regex(the.service.updateStatus?.message ?? '', /second server on volume data.*x-shared/);
  await request((spec) => ({ ...withImage(spec, 'web:3'), labels: { ...spec.labels, ...SHARED } }));
  t.deepEqual(the.started, ['web:3 serve']);
});

const SECOND_REPLICA = {
  code: 'failed-precondition',
  message: /second replica of web.*volume data/,
};

test('a database is not autoscaled on one volume, unless the mount is shared', async (t) => {
  const { the, request } = await start(t, { image: 'redis:7' });
  await t.throwsAsync(request(autoscaled()), SECOND_REPLICA);
  await t.throwsAsync(request(autoscaled(), { isDeployment: true }), SECOND_REPLICA);
  const schedules = [{ cron: '0 9 * * *', forNs: 3600e9, min: 2, max: 2 }];
  await t.throwsAsync(request(autoscaled({ max: 1, schedules })), SECOND_REPLICA);
  t.is(the.service.spec?.autoscale, undefined);
  t.deepEqual(await request(autoscaled({ max: 3, mode: 'recommend' })), []);
  for (const way of [{ labels: SHARED }, { source: 'data-{{.Task.Slot}}' }])
    t.deepEqual(await (await start(t, { image: 'redis:7', ...way })).request(autoscaled()), []);
});

test('neither scaling nor a rollback adds a database server', async (t) => {
  const { the, request } = await start(t, { image: 'redis:7', replicas: 3, labels: SHARED });
  await request((spec) => ({ ...spec, labels: { 'shoal.lifecycle': 'compose' } }));
  await request(scaled(2));
  await t.throwsAsync(request(scaled(3)), SECOND_REPLICA);
  await request(scaled(1));
  await t.throwsAsync(request(scaled(1), { rollback: true }), SECOND_REPLICA);
  t.is(the.replicas.length, 1);
});

test('the replicas of other programs share a volume without a warning', async (t) => {
  const { request } = await start(t);
  t.deepEqual(await request(scaled(2)), []);
  t.deepEqual(await request(autoscaled()), []);
});

test('an automatic rollback returns to several writers', async (t) => {
  const { the, cluster, request } = await start(t, { replicas: 2 });
  const usual = cluster.behaviour;
  cluster.behaviour = (task) =>
    task.spec?.container?.image === 'web:2'
      ? { end: { state: TaskState.FAILED, afterMs: 1 } }
      : usual(task);
  await request((spec) =>
    ServiceSpec.fromPartial({
      ...withImage(withReplicas(spec, 1), 'web:2'),
      update: { ...spec.update, failureAction: 'rollback' },
    }),
  );
  t.is(the.service.updateStatus?.state, 'rollback_completed');
  t.is(the.replicas.length, 2);
});

test("the store's writer rejects a second writer without an approval", async (t) => {
  const { the, store, checkedWriter, prepare } = await start(t);
  const oneOff = store.get('task', await prepare({ args: ['psql'] })) as Task;
  const twin = Task.fromPartial({ ...the.replicas[0], id: 'twin', meta: undefined, nodeId: '' });
  const { service } = the;
  for (const action of [
    createAction('task', twin),
    taskDesiredStateAction(oneOff.id, TaskState.RUNNING),
    updateAction('task', { ...oneOff, desiredState: TaskState.RUNNING }),
    ...[scaled(2), autoscaled()].map((edit) =>
      updateAction('service', { ...service, spec: edit(service.spec as ServiceSpec) }),
    ),
  ])
    await t.throwsAsync(checkedWriter.write([action]), NOT_PERMITTED);
  const prepared = { ...twin, desiredState: TaskState.READY };
  await t.notThrowsAsync(checkedWriter.write([createAction('task', prepared)]));
});

test('a write that a scale-down has overtaken is a conflict, and no second writer', async (t) => {
  const { the, checkedWriter, request } = await start(t, { replicas: 2 });
  const outdated = updateAction('service', the.service);
  await request(scaled(1));
  await t.throwsAsync(checkedWriter.write([outdated]), { code: 'out-of-sequence' });
});
