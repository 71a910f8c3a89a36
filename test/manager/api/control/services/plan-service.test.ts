import test from 'ava';
import { explainService } from '../../../../../manager/api/control/services/explain-service.ts';
import { planService } from '../../../../../manager/api/control/services/plan-service.ts';
import { localRoots } from '../../../../../manager/nodes/ca/io/roots.ts';
import { updateAction } from '../../../../../manager/store/tables.ts';
import type { PlanServiceResponse } from '../../../../../shared/gen/shoal/v1/control.ts';
import {
  type Node,
  NodeAvailability,
  NodeState,
  Service,
  type ServiceSpec,
  type Task,
  TaskState,
} from '../../../../../shared/gen/shoal/v1/objects.ts';
import { silentLog } from '../../../../../shared/log.ts';
import { controlFixture } from '../../../../support/control.ts';
import { SimulatedCluster } from '../../../../support/leader.ts';
import {
  nodeFixture,
  serviceFixture,
  taskOf,
  taskSpecFixture,
} from '../../../../support/objects.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';

const GIB = 1024 ** 3;
const host = (name: string, fields: Parameters<typeof nodeFixture>[0] = {}): Node => {
  const node = nodeFixture({ id: name, ...fields });
  return { ...node, description: node.description && { ...node.description, hostname: name } };
};
const hosts = ['h1', 'h2', 'h3'].map((name) => host(name));
const runs = (service: Service, slot: number, nodeId: string): Task =>
  taskOf(service, {
    slot,
    nodeId,
    status: { state: TaskState.RUNNING, healthy: true },
    specVersion: service.specVersion,
  });

/** Sets up the service `web` with one task on h1 and one on h2. */
async function twoTasks(spec: Parameters<typeof serviceFixture>[0] = {}) {
  const replicas = { mode: { $case: 'replicated' as const, value: { replicas: 2 } } };
  const service = serviceFixture({
    specVersion: 1,
    ...spec,
    spec: { name: 'web', ...replicas, ...spec?.spec },
  });
  const task = [runs(service, 1, 'h1'), runs(service, 2, 'h2')];
  const fixture = await controlFixture({ node: hosts, service: [service], task });
  const before = fixture.store.index;
  const plan = async (change: (spec: ServiceSpec) => ServiceSpec) => {
    const now = fixture.store.get('service', service.id) as Service;
    const object = { ...now, spec: change(now.spec as ServiceSpec) };
    const value = {
      id: service.id,
      version: now.meta?.version ?? 0,
      object: { kind: { $case: 'service' as const, value: object } },
      rollback: false,
      registryAuthFrom: '',
    };
    return fixture.control.planService({ change: { $case: 'update', value } });
  };
  return { ...fixture, service, plan, isUntouched: () => fixture.store.index === before };
}

const lines = ({ tasks }: PlanServiceResponse) =>
  tasks.map(({ name, from, to, reason }) =>
    [name, from || '-', to || '-', reason].join(' ').trim(),
  );
const replicas =
  (count: number) =>
  (spec: ServiceSpec): ServiceSpec => ({
    ...spec,
    mode: { $case: 'replicated' as const, value: { replicas: count } },
  });

test('planService() reports where new tasks are placed and which tasks stay', async (t) => {
  const { plan, isUntouched } = await twoTasks();
  const more = await plan(replicas(4));
  t.deepEqual(lines(more), ['web.3 - h3', 'web.4 - h1']);
  t.deepEqual([more.kept, more.note, more.serviceName], [2, '', 'web']);
  t.true(isUntouched());
});

test('planService() reports which tasks are removed', async (t) => {
  const { plan } = await twoTasks();
  t.deepEqual(lines(await plan(replicas(1))), ['web.2 h2 -']);
  t.deepEqual(lines(await plan(replicas(2))), []);
});

test('planService() simulates the whole rolling update, even with many tasks', async (t) => {
  const { plan, clock } = await twoTasks();
  const image = (spec: ServiceSpec) => ({
    ...spec,
    task: taskSpecFixture({ container: { image: 'web:2' } }),
  });
  const result = await plan(image);
  t.deepEqual(
    result.tasks.map(({ name, from }) => `${name} ${from}`),
    ['web.1 h1', 'web.2 h2'],
  );
  t.true(result.tasks.every(({ to }) => to !== ''));
  t.is(result.note, '');
  let isDone = false;
  const asked = plan((spec) => replicas(2000)(image(spec))).finally(() => {
    isDone = true;
  });
  while (!isDone) await clock.advance(1);
  const many = await asked;
  t.deepEqual([many.tasks.length, many.moreTasks, many.kept, many.note], [1000, 1000, 0, '']);
});

test('planService() reports why a task would be pending and what blocks an update', async (t) => {
  const { plan } = await twoTasks();
  const ssd = (spec: ServiceSpec) => ({
    ...spec,
    task: taskSpecFixture({ resources: { reservations: { memoryBytes: 99 * GIB } } }),
  });
  const { tasks, note } = await plan(ssd);
  t.is(tasks[0]?.reason, 'no suitable node (insufficient resources on 3 nodes)');
  t.regex(note, /waits? for.*web\.1|no suitable node/);
});

test('planService() reports which tasks of other services would be preempted', async (t) => {
  const half = taskSpecFixture({ resources: { reservations: { memoryBytes: 5 * GIB } } });
  const batch = serviceFixture({ spec: { name: 'batch', task: half } });
  const fixture = await controlFixture({
    node: [host('h1')],
    service: [batch],
    task: [runs(batch, 1, 'h1')],
  });
  const labels = { 'shoal.place-priority': '5' };
  const value = Service.fromPartial({ spec: { name: 'urgent', labels, task: half } });
  const object = { kind: { $case: 'service' as const, value } };
  const change = { $case: 'create' as const, value: { object } };
  const planned = await fixture.control.planService({ change });
  t.deepEqual(lines(planned), ['urgent.1 - h1']);
  t.deepEqual(planned.displaced, [
    {
      name: 'batch.1',
      from: 'h1',
      to: '',
      reason: 'preempted by urgent.1: priority 5 is higher than 0',
    },
  ]);
});

test('planService() validates a new service in the same way as creating it', async (t) => {
  const { control, isUntouched } = await twoTasks();
  const create = (spec: object) => {
    const object = { kind: { $case: 'service' as const, value: Service.fromPartial({ spec }) } };
    return control.planService({ change: { $case: 'create', value: { object } } });
  };
  const task = taskSpecFixture({ placement: { constraints: ['node.hostname==h3'] } });
  t.deepEqual(lines(await create({ name: 'db', task })), ['db.1 - h3']);
  t.deepEqual(
    lines(
      await create({ name: 'all', task: taskSpecFixture(), mode: { $case: 'global', value: {} } }),
    ).length,
    3,
  );
  await t.throwsAsync(create({ name: 'web', task }), { message: /name conflicts|already exists/ });
  await t.throwsAsync(control.planService({ change: undefined }), {
    message: /service spec is required/,
  });
  t.true(isUntouched());
});

const where = (tasks: readonly Task[]) =>
  Object.fromEntries(tasks.map(({ slot, nodeId }) => [slot, nodeId]));

for (let seed = 1; seed <= 20; seed++) {
  test(`planService() predicts the actual outcome, seed ${seed}`, async (t) => {
    const random = new SeededRandom(seed);
    const one = <T>(...values: readonly T[]) =>
      values[Math.floor(random.next() * values.length)] as T;
    const cluster = await SimulatedCluster.start({ nodes: 4, seed });
    const { fixture } = cluster;
    const count = one(1, 3, 6);
    const service = serviceFixture({
      specVersion: 1,
      spec: { name: 'web', mode: { $case: 'replicated', value: { replicas: count } } },
    });
    await cluster.create(service);
    await cluster.run(1000);
    const before = where(cluster.serving(service.id));
    const away = (spec: ServiceSpec): ServiceSpec => ({
      ...spec,
      task: taskSpecFixture({
        placement: { constraints: [`node.id!=${cluster.nodes[seed % 4]?.id}`] },
        resources: { reservations: { memoryBytes: one(0, 1, 4) * GIB } },
      }),
    });
    const change = one(replicas(one(0, 2, 5, 9)), away);
    const wanted = change(cluster.service(service.id).spec as ServiceSpec);
    const deps = { ...fixture, log: silentLog, rootDigest: () => '', roots: localRoots };
    const value = {
      id: service.id,
      version: cluster.service(service.id).meta?.version ?? 0,
      object: { kind: { $case: 'service' as const, value: { ...service, spec: wanted } } },
      rollback: false,
      registryAuthFrom: '',
    };
    const planned = await planService(deps, { change: { $case: 'update', value } });
    await cluster.update(service.id, () => wanted);
    await cluster.run(60_000);
    const after = where(cluster.serving(service.id));
    for (const { name, from, to } of planned.tasks) {
      const slot = name.replace('web.', '');
      t.is(nodeNamed(cluster, before[slot]), from);
      t.is(nodeNamed(cluster, after[slot]), to);
    }
    t.is(
      planned.kept + planned.tasks.filter(({ to }) => to !== '').length,
      Object.keys(after).length,
    );
    await cluster.stopLeading();
  });
}

const nodeNamed = (cluster: SimulatedCluster, id = '') =>
  cluster.nodes.find((node) => node.id === id)?.description?.hostname ?? '';

test('explainService() names the rule that each node fails, and the next node', async (t) => {
  const { control, service, writer, store } = await twoTasks();
  const paused = store.get('node', 'h3') as Node;
  const spec = { ...paused.spec, availability: NodeAvailability.PAUSE } as Node['spec'];
  await writer.write([updateAction('node', { ...paused, spec })]);
  const { nodes, tasks } = await control.explainService({ service: 'web' });
  t.deepEqual(
    nodes.map(({ hostname, refusal, tasksOfService, next }) => [
      hostname,
      refusal,
      tasksOfService,
      next,
    ]),
    [
      ['h1', '', 1, true],
      ['h2', '', 1, false],
      ['h3', 'paused', 0, false],
    ],
  );
  t.deepEqual(
    tasks.map(({ name, hostname, reason }) => [name, hostname, reason]),
    [
      ['web.1', 'h1', 'preferred to h2: fewer tasks of the service'],
      ['web.2', 'h2', 'preferred to h1: fewer tasks of the service'],
    ],
  );
  t.is(service.id, (await control.explainService({ service: service.id })).serviceId);
  await t.throwsAsync(control.explainService({ service: 'nope' }), { message: /not found/ });
});

test('explainService() reports what blocks the replacement of a task on a lost host', async (t) => {
  const labels = { 'shoal.partition': 'stop-after 2m' };
  const service = serviceFixture({ spec: { name: 'db', labels } });
  const lost = host('h1', { status: { state: NodeState.DOWN, address: '' } });
  const fixture = await controlFixture({
    node: [lost],
    service: [service],
    task: [runs(service, 1, 'h1')],
  });
  t.is(
    explainService(fixture, 'db').tasks[0]?.reason,
    'the node is down: shoal.partition stop-after 2m determines when the task is replaced',
  );
});

test('explainService() numbers job tasks as Docker does', async (t) => {
  const mode = { $case: 'replicatedJob' as const, value: { maxConcurrent: 1 } };
  const service = serviceFixture({ spec: { name: 'batch', mode } });
  const task = [{ ...runs(service, 1, 'h1'), jobIteration: 0 }];
  const fixture = await controlFixture({ node: hosts, service: [service], task });
  t.is(explainService(fixture, 'batch').tasks[0]?.name, 'batch.0');
});

test('explainService() reports why a task is pending and what has improved since', async (t) => {
  const service = serviceFixture({ spec: { name: 'web' } });
  const waits = taskOf(service, {
    slot: 3,
    status: {
      state: TaskState.PENDING,
      err: 'no suitable node (1 node not available for new tasks)',
    },
  });
  const task = [runs(service, 1, 'h1'), runs(service, 2, 'h1'), waits];
  const fixture = await controlFixture({ node: hosts.slice(0, 2), service: [service], task });
  const { tasks } = explainService(fixture, 'web');
  t.deepEqual(
    tasks.map(({ name, reason }) => `${name}: ${reason}`),
    [
      'web.3: no suitable node (1 node not available for new tasks)',
      'web.1: the task stays, but h2 would be chosen now: fewer tasks of the service',
      'web.2: the task stays, but h2 would be chosen now: fewer tasks of the service',
    ],
  );
});
