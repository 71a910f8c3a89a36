// Checks when and where `pre_start` steps run, with the real loops on fake hosts.
import test, { type ExecutionContext } from 'ava';
import type { ControlDeps } from '../../../../manager/api/control/deps.ts';
import { planService } from '../../../../manager/api/control/services/plan-service.ts';
import { serviceFailures } from '../../../../manager/api/control/services/service-failures.ts';
import { beginRecovery } from '../../../../manager/api/recovery/begin.ts';
import { endpointOf } from '../../../../manager/model/nodes/items.ts';
import { isUpToDate } from '../../../../manager/model/services/spec-change.ts';
import { createAction, removeAction } from '../../../../manager/store/tables.ts';
import { PlanServiceRequest } from '../../../../shared/gen/shoal/v1/control.ts';
import { ServiceSpec, type Task, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { newId } from '../../../../shared/ids.ts';
import { withReplicas } from '../../../../shared/model/service/replicas.ts';
import { networkFixture } from '../../../support/objects.ts';
import { forced, imageOf, StepCluster, stepsOf, withImage } from '../../../support/pre-start.ts';

async function start(t: ExecutionContext): Promise<StepCluster> {
  const the = await StepCluster.start();
  t.teardown(() => the.cluster.stopLeading());
  return the;
}

/** Returns a cluster that runs `web:1`, with an empty list of started steps. */
async function deployed(t: ExecutionContext, fields: Parameters<StepCluster['create']>[0] = {}) {
  const the = await start(t);
  await the.create(fields);
  await the.settle();
  t.deepEqual(the.started.splice(0), ['web:1 migrate', 'web:1 seed']);
  return the;
}

/** Returns a cluster whose update to `web:2` has failed in its second step. */
async function failed(t: ExecutionContext, fields: Parameters<StepCluster['create']>[0] = {}) {
  const the = await deployed(t, fields);
  the.broken.set('web:2 seed', 'fails');
  await the.deploy('web:2');
  await the.settle();
  t.deepEqual(the.started.splice(0), ['web:2 migrate', 'web:2 seed']);
  t.like(the.service.updateStatus, { state: 'paused' });
  the.broken.clear();
  return the;
}

const images = ({ replicas }: StepCluster) => replicas.map(imageOf).join();
const failuresOf = ({ cluster, service }: StepCluster) =>
  serviceFailures(cluster.fixture.store, service, cluster.nowMs).slots;

type Change = (the: StepCluster) => Promise<void>;
const CHANGES = {
  'a new image': (the) => the.deploy('web:3'),
  scaling: (the) => the.update((spec) => withReplicas(spec, 3)),
  'an unchanged spec': (the) => the.update((spec) => spec),
  'a forced update': (the) => the.update(forced),
  'a changed second step': (the) =>
    the.update((spec) => ({ ...spec, preStart: stepsOf('migrate', 'fill') })),
  'a changed first step': (the) =>
    the.update((spec) => ({ ...spec, preStart: stepsOf('alter', 'seed') })),
  'removing the second step': (the) =>
    the.update((spec) => ({ ...spec, preStart: stepsOf('migrate') })),
  'removing all steps': (the) => the.update((spec) => ({ ...spec, preStart: stepsOf() })),
  'a restored spec': (the) =>
    the.update((spec) => spec, {
      rollback: true,
      rollbackTo: withImage(the.service.spec as ServiceSpec, 'web:0'),
    }),
  'a rollback': (the) => the.rollBack(),
  resuming: (the) => the.act('resume'),
} satisfies Record<string, Change>;
type Row = readonly [change: keyof typeof CHANGES, started: string, images: string];

for (const [name, prepare, rows] of [
  [
    'after a success',
    deployed,
    [
      ['a new image', 'web:3 migrate,web:3 seed', 'web:3,web:3'],
      ['scaling', '', 'web:1,web:1,web:1'],
      ['an unchanged spec', '', 'web:1,web:1'],
      ['a forced update', '', 'web:1,web:1'],
      ['a changed second step', 'web:1 fill', 'web:1,web:1'],
      ['a changed first step', 'web:1 alter,web:1 seed', 'web:1,web:1'],
      ['removing the second step', '', 'web:1,web:1'],
      ['a restored spec', '', 'web:0,web:0'],
    ],
  ],
  [
    'after a failure',
    failed,
    [
      ['a new image', 'web:3 migrate,web:3 seed', 'web:3,web:3'],
      ['scaling', '', 'web:1,web:1,web:1'],
      ['an unchanged spec', '', 'web:1,web:1'],
      ['a forced update', 'web:2 seed', 'web:2,web:2'],
      ['resuming', 'web:2 seed', 'web:2,web:2'],
      ['a changed second step', 'web:2 fill', 'web:2,web:2'],
      ['removing the second step', '', 'web:2,web:2'],
      ['removing all steps', '', 'web:2,web:2'],
      ['a restored spec', '', 'web:0,web:0'],
      ['a rollback', '', 'web:1,web:1'],
    ],
  ],
] as const satisfies readonly (readonly [string, unknown, readonly Row[]])[]) {
  for (const [change, started, expected] of rows) {
    test(`${name}, ${change} runs ${started || 'no step'}`, async (t) => {
      const the = await prepare(t);
      await CHANGES[change](the);
      await the.settle();
      t.deepEqual([the.started.join(), images(the)], [started, expected]);
    });
  }
}

test('neither scaling nor a restart runs a step after a rollback', async (t) => {
  const the = await failed(t);
  for (const change of ['a rollback', 'scaling', 'a forced update'] as const) {
    await CHANGES[change](the);
    await the.settle();
  }
  t.deepEqual([the.started, images(the)], [[], 'web:1,web:1,web:1']);
});

test('a spec whose step has failed never becomes the rollback target', async (t) => {
  const the = await failed(t);
  the.broken.set('web:3 migrate', 'fails');
  await the.deploy('web:3');
  await the.settle();
  await the.rollBack();
  await the.settle();
  t.is(images(the), 'web:1,web:1');
  await t.throwsAsync(the.rollBack(), { message: /does not have a previous spec/ });
});

test('the automatic rollback of a failing version runs no step', async (t) => {
  const the = await deployed(t, { update: { failureAction: 'rollback', monitorNs: 1e9 } });
  await the.deploy('web:2');
  await the.cluster.until(() => images(the).includes('web:2'));
  for (const { id } of the.replicas) the.crashed.add(id);
  await the.settle();
  t.deepEqual([the.started, images(the)], [['web:2 migrate', 'web:2 seed'], 'web:1,web:1']);
});

test('a new service has no replica until its steps have succeeded', async (t) => {
  const the = await start(t);
  the.broken.set('web:1 migrate', 'fails');
  await the.create();
  await the.settle();
  await CHANGES.scaling(the);
  await the.settle();
  t.deepEqual(the.cluster.tasks(the.id), the.steps);
  t.like(failuresOf(the), [{ name: 'web.pre-start-1', outcome: 'paused' }]);
  the.broken.clear();
  await the.update(forced);
  await the.settle();
  t.deepEqual([images(the), the.service.updateStatus], ['web:1,web:1,web:1', undefined]);
  t.like(failuresOf(the), [{ outcome: 'superseded' }]);
});

test('a restored service starts without its steps', async (t) => {
  const the = await start(t);
  await the.create({}, true);
  await the.settle();
  t.deepEqual([the.started, images(the)], [[], 'web:1,web:1']);
});

test('after a failure, a service without replicas and a global service add old tasks', async (t) => {
  const idle = await failed(t, { mode: { $case: 'replicated', value: { replicas: 0 } } });
  await idle.update((spec) => withReplicas(spec, 1));
  await idle.settle();
  t.is(images(idle), 'web:1');
  const global = await failed(t, { mode: { $case: 'global', value: {} } });
  const nodeId = global.replicas[0]?.nodeId ?? '';
  await global.cluster.down(nodeId);
  await global.settle();
  await global.cluster.up(nodeId);
  await global.settle();
  t.is(images(global), 'web:1,web:1,web:1');
});

for (const [name, fault, reason] of [
  ['a timeout', async () => undefined, /^timed out after 2s$/],
  [
    'a lost node',
    (the, { nodeId }) => the.cluster.down(nodeId),
    /is down, so its result is unknown$/,
  ],
  [
    'a removed node',
    (the, { nodeId }) => the.cluster.fixture.writer.write([removeAction('node', nodeId)]),
    /^the task's node was removed/,
  ],
] as const satisfies readonly (readonly [
  string,
  (the: StepCluster, step: Task) => unknown,
  RegExp,
])[]) {
  test(`${name} pauses the update, and is reported as a failure`, async (t) => {
    const the = await deployed(t);
    the.broken.set('web:2 migrate', 'hangs');
    await the.deploy('web:2');
    await fault(the, await the.untilStepRuns());
    await the.settle();
    const err = failuresOf(the)[0]?.status?.err ?? '';
    t.regex(err, reason);
    const message = `pre_start step 1 of 2 failed: ${err}`;
    t.like(the.service.updateStatus, { state: 'paused', message });
    t.deepEqual([the.started, images(the)], [['web:2 migrate'], 'web:1,web:1']);
  });
}

test('a step that fits on no node reports why, and times out', async (t) => {
  const the = await start(t);
  await the.create({ task: { placement: { constraints: ['node.labels.disk==ssd'] } } });
  await the.cluster.run(500);
  t.regex(the.service.updateStatus?.message ?? '', /1 of 2 is waiting: no suitable node/);
  await the.settle();
  t.regex(the.service.updateStatus?.message ?? '', /failed: timed out after 2s: no suitable node/);
});

test('a running step finishes before the steps of a newer update, and despite a pause', async (t) => {
  const the = await deployed(t);
  await the.deploy('web:2');
  const { id } = await the.untilStepRuns();
  await the.deploy('web:3');
  await the.cluster.until(() => the.started.length === 2);
  t.like(the.cluster.fixture.store.get('task', id), { status: { state: TaskState.COMPLETE } });
  await the.act('pause');
  await the.cluster.run(1000);
  t.deepEqual(the.started, ['web:2 migrate', 'web:3 migrate']);
  await the.act('resume');
  await the.settle();
  t.deepEqual([the.started.slice(2), images(the)], [['web:3 seed'], 'web:3,web:3']);
});

test('a rollback cancels a step that has not started', async (t) => {
  const the = await deployed(t);
  await the.deploy('web:2');
  await the.cluster.until(() => Boolean(the.service.preStart?.taskId));
  await the.rollBack();
  await the.settle();
  t.deepEqual([the.started, images(the)], [[], 'web:1,web:1']);
});

test('a step has the networks of its service, but gets no traffic and is no replica', async (t) => {
  const the = await start(t);
  const { store, writer } = the.cluster.fixture;
  const network = networkFixture({ spec: { name: 'back', driver: 'overlay' } });
  await writer.write([createAction('network', network)]);
  await the.create({
    labels: { 'shoal.http.host': 'shop.example.com', 'shoal.http.port': '80' },
    endpoint: { ports: [{ targetPort: 80, publishedPort: 8080 }] },
    task: { networks: [{ target: 'back', aliases: ['shop'] }] },
  });
  const step = await the.untilStepRuns();
  t.deepEqual(
    step.networks.map(({ networkId, aliases }) => [networkId, aliases]),
    [[network.id, []]],
  );
  t.deepEqual(step.ports, []);
  t.like(endpointOf(step, network.id, true), { ready: false, starting: undefined });
  t.deepEqual(store.taskCounts(the.id, undefined), { wanted: 0, running: 0, completed: 0 });
  t.false(isUpToDate(step, the.service));
});

test('a step runs beside the replica that has the local volume, even on a full node', async (t) => {
  const the = await deployed(t, {
    labels: { 'shoal.place-apart': 'web' },
    mode: { $case: 'replicated', value: { replicas: 1 } },
    task: {
      container: { mounts: [{ type: 'volume', source: 'data', target: '/data' }] },
      placement: { maxReplicasPerNode: 1 },
      resources: { reservations: { memoryBytes: 5 * 1024 ** 3 } },
    },
  });
  await the.deploy('web:2');
  await the.settle();
  const tasks = the.cluster.tasks(the.id);
  t.deepEqual([images(the), tasks.length], ['web:2', 6]);
  t.is(new Set(tasks.map(({ localVolumes }) => localVolumes?.uses[0]?.copyId ?? {})).size, 1);
  t.is(new Set(tasks.map(({ nodeId }) => nodeId)).size, 1);
});

test('the history of steps is limited, and is removed with the service', async (t) => {
  const the = await deployed(t);
  for (const image of ['web:2', 'web:3', 'web:4']) {
    await the.deploy(image);
    await the.settle();
  }
  t.is(the.steps.length, 5);
  await the.cluster.fixture.writer.write([removeAction('service', the.id)]);
  await the.cluster.run(200);
  t.deepEqual(the.cluster.tasks(the.id), []);
});

test('a plan shows the replicas after the steps', async (t) => {
  const { fixture } = (await start(t)).cluster;
  const spec = withImage(ServiceSpec.fromPartial({ name: 'web', preStart: stepsOf('a') }), 'web:1');
  const object = { kind: { $case: 'service', value: { spec } } } as const;
  const request = PlanServiceRequest.fromPartial({
    change: { $case: 'create', value: { object } },
  });
  const { tasks, note } = await planService(fixture as unknown as ControlDeps, request);
  t.deepEqual([tasks.map(({ name }) => name), note], [['web.1'], '']);
});

test('a disaster recovery does not start an outstanding step, or the version that needs it', async (t) => {
  const the = await deployed(t);
  const { store, writer, random } = the.cluster.fixture;
  await the.cluster.stopLeading();
  await the.deploy('web:2');
  const context = { nowMs: the.cluster.nowMs, newId: () => newId(random) };
  await writer.write(beginRecovery(store, {} as Parameters<typeof beginRecovery>[1], context));
  the.cluster.lead();
  await the.settle();
  t.regex(the.service.updateStatus?.message ?? '', /failed: the cluster was restored/);
  t.deepEqual([...new Set(the.cluster.tasks(the.id).map(imageOf))], ['web:1']);
});
