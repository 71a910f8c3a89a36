// Tests the releases whose tasks do not serve, with the real runner and orchestrator on fake hosts.
import anyTest, { type TestFn } from 'ava';
import { previousPortTargetsOf } from '../../../../manager/model/routes/port-targets.ts';
import { serviceRoutesOf } from '../../../../manager/model/routes/routes.ts';
import { updateAction } from '../../../../manager/store/tables.ts';
import { type Task, TaskState, TaskStatus } from '../../../../shared/gen/shoal/v1/objects.ts';
import { StackFixture, spec } from '../../../sim/operations/scripts/stack.ts';
import { report } from './report.ts';

const test = anyTest as TestFn<StackFixture>;
test.beforeEach(async (t) => {
  t.context = await StackFixture.start();
  t.context.cluster.outside.statusOf = () => 200;
});
test.afterEach.always((t) => t.deepEqual(t.context.cluster.violations, []));

const listening = (...ports: number[]) => ({ listeners: { ports, unresponsive: false } });
const routed = (port: number, image = 'web:1', order = 'start-first') =>
  spec('web', image, {
    replicas: 1,
    update: { order, parallelism: 1, monitorNs: 1e8 },
    labels: { 'shoal.http.host': 'shop.test', 'shoal.http.port': `${port}` },
  });
const published = (targetPort: number) =>
  spec('web', 'web:1', {
    replicas: 1,
    endpoint: { ports: [{ protocol: 'tcp', targetPort, publishedPort: 7000 }] },
  });
const stateOf = (world: StackFixture) => world.history().find(({ number }) => number === 2)?.state;

/** Returns the port to which the nodes send the traffic of `web`, if that is not the one in its spec. */
function keptTarget(world: StackFixture): number | undefined {
  const service = world.service('web');
  if (service === undefined) return undefined;
  const [ofPort] = previousPortTargetsOf(service, world.store.tasksOfService(service.id));
  const [ofRoute] = serviceRoutesOf(world.store, service)?.previousTargets ?? [];
  return ofPort?.ports[0]?.targetPort ?? ofRoute?.port;
}

for (const [title, web] of [
  ['a route', routed],
  ['a published port', published],
] as const) {
  const start = async (world: StackFixture, ...open: number[]) => {
    await world.deploy([web(80)]);
    report(world, 'web', listening(...open));
    await world.submit([web(81)], { atomic: true });
    await world.cluster.run(3_000);
  };

  test(`${title} keeps its target and fails the release if the new one stays closed`, async (t) => {
    const world = t.context;
    await start(world, 80);
    const [task] = world.ready('web');
    t.deepEqual([keptTarget(world), task?.awaitedPorts], [80, { ports: [81] }]);
    await world.untilEnded();
    t.deepEqual(world.summary(), ['1 deploy deployed', '2 deploy failed', '3 undo deployed']);
    t.regex(world.history()[1]?.message ?? '', /^shop_web: .* not opened the new port 81$/);
    t.like(world.ready('web'), [{ id: task?.id, awaitedPorts: undefined }]);
    t.is(keptTarget(world), undefined);
  });

  test(`${title} moves once its task reports the new target`, async (t) => {
    const world = t.context;
    await start(world, 80);
    report(world, 'web', listening(80, 81));
    t.like(await world.untilEnded(), { number: 2, state: 'deployed' });
    t.deepEqual([keptTarget(world), world.ready('web')[0]?.awaitedPorts], [undefined, undefined]);
  });

  for (const open of [[80, 81], [82], []])
    test(`${title} moves at once if its task listens on [${open}]`, async (t) => {
      await start(t.context, ...open);
      t.is(keptTarget(t.context), undefined);
    });
}

/** Deploys a version whose task runs, and then reports `errorStatus` like a node whose probe gets that status. */
async function deployFailing(world: StackFixture, order: string, errorStatus: number, db = false) {
  const stack = (version: number) => [
    routed(80, `web:${version}`, order),
    ...(db ? [spec('db', `db:${version}`, { update: { order: 'stop-first' } })] : []),
  ];
  await world.deploy(stack(1));
  report(world, 'web', {
    listeners: { ports: [80], unresponsive: false, working: { ports: [80] } },
  });
  if (db) report(world, 'db', listening(5432));
  const isNew = (task: Task) => task.spec?.container?.image.endsWith(':2') === true;
  world.cluster.behaviorOf = (task) => ({ pullMs: 10, readyMs: isNew(task) ? 1e6 : 0, stopMs: 10 });
  await world.submit(stack(2), { atomic: true });
  const find = () =>
    [...world.store.all('task')].find(
      (one) =>
        isNew(one) && one.serviceName === 'shop_web' && one.status?.state === TaskState.RUNNING,
    );
  await world.cluster.until('the new task', () => find() !== undefined, 5_000, 10);
  const task = find() as Task;
  const listeners = { ports: [80], unresponsive: true, errorStatus };
  const status = TaskStatus.fromPartial({ ...task.status, listeners, message: 'it fails' });
  world.cluster.commit('test', [updateAction('task', { ...task, status })]);
  return task;
}

for (const [order, status, limitMs] of [
  ['stop-first', 500, 6_000],
  ['stop-first', 502, 30_000],
  ['start-first', 500, 30_000],
] as const)
  test(`status ${status} in the order ${order} fails a release after ${limitMs} ms`, async (t) => {
    const world = t.context;
    const task = await deployFailing(world, order, status);
    t.deepEqual(task.trial, { workingPorts: [80], hasOpenTarget: false });
    await world.cluster.run(limitMs - 500);
    t.is(stateOf(world), 'deploying');
    t.is(world.ready('web').length, order === 'start-first' ? 1 : 0);
    await world.cluster.run(1_000);
    t.like(world.history()[1], { state: 'failed', message: 'shop_web: it fails' });
    await world.untilEnded();
    t.deepEqual(world.images(), { web: 'web:1' });
  });

for (const [title, order, importing, state] of [
  ['has replaced the only old one', 'stop-first', false, 'failed'],
  ['may be importing data', 'stop-first', true, 'deploying'],
  ['runs beside an old one', 'start-first', false, 'deploying'],
] as const)
  test(`a release is ${state} after 60 s if a task without any port ${title}`, async (t) => {
    const world = t.context;
    const task = await deployFailing(world, order, 503);
    const status = TaskStatus.fromPartial({
      ...task.status,
      importing,
      closedPorts: { ports: [80] },
      err: 'port 80 is closed',
    });
    const stored = world.store.get('task', task.id) as Task;
    world.cluster.commit('test', [updateAction('task', { ...stored, status })]);
    await world.cluster.run(59_000);
    t.is(stateOf(world), 'deploying');
    await world.cluster.run(2_000);
    t.is(stateOf(world), state);
  });

for (const [title, status, db] of [
  ['status 503', 503, false],
  ['status 500 while the database starts', 500, true],
] as const)
  test(`${title} does not fail a release`, async (t) => {
    await deployFailing(t.context, 'stop-first', status, db);
    await t.context.cluster.run(40_000);
    t.is(stateOf(t.context), 'deploying');
  });

for (const [status, ports] of [
  [404, [80]],
  [500, undefined],
] as const)
  test(`the tasks of a site that returns ${status} before a release are tried on ${ports}`, async (t) => {
    const world = t.context;
    const stack = (version: number) => [
      routed(80, `web:${version}`),
      spec('api', `api:${version}`),
    ];
    await world.deploy(stack(1));
    const listeners = { ports: [80], unresponsive: false, working: { ports: [80] } };
    for (const key of ['web', 'api']) report(world, key, { listeners });
    world.cluster.outside.statusOf = () => status;
    await world.deploy(stack(2));
    for (const key of ['web', 'api'])
      t.deepEqual(world.ready(key)[0]?.trial?.workingPorts, ports && [...ports], key);
  });
