// Tests the visits of releases, with the real runner on fake hosts. A site responds with the status in its image's tag.
import anyTest, { type TestFn } from 'ava';
import { lacksPort } from '../../../../manager/operations/releases/visits.ts';
import { Task, TaskState, type TaskStatus } from '../../../../shared/gen/shoal/v1/objects.ts';
import { CreateReleaseRequest } from '../../../../shared/gen/shoal/v1/releases.ts';
import { STACK } from '../../../sim/operations/client.ts';
import { StackFixture, spec } from '../../../sim/operations/scripts/stack.ts';
import { report } from './report.ts';

const test = anyTest as TestFn<StackFixture>;
test.beforeEach(async (t) => {
  t.context = await StackFixture.start();
  t.context.cluster.outside.statusOf = (task) => Number(task.spec?.container?.image.split(':')[1]);
});
test.afterEach.always((t) => t.deepEqual(t.context.cluster.violations, []));

const LIMIT_MS = 90_000;
const site = (status: number, labels = {}) =>
  spec('web', `web:${status}`, { labels: { 'shoal.http.host': 'shop.test', ...labels } });
const ended = (world: StackFixture) => world.untilEnded(LIMIT_MS);

test('an atomic release that breaks a site is undone after 10 s, also by a new leader', async (t) => {
  const world = t.context;
  await world.deploy([site(200)]);
  await world.submit([site(500)], { atomic: true });
  await world.cluster.run(8_000);
  world.cluster.changeLeader();
  await world.cluster.run(8_000);
  t.deepEqual(world.summary(), ['1 deploy deployed', '2 deploy deploying']);
  await ended(world);
  t.deepEqual(world.summary(), ['1 deploy deployed', '2 deploy failed', '3 undo deployed']);
  t.is(
    world.history()[1]?.message,
    'shop_web: shop.test worked before this release, and has failed for 10 s: GET / gets status 500',
  );
  t.is(world.history()[1]?.warnings.length, 1);
  t.deepEqual(world.images(), { web: 'web:200' });
  await world.cluster.run(2_000);
  t.false([...world.store.all('alert')].some(({ kind }) => kind === 'route-visit-failed'));
});

test('a release fails if it breaks the published port of an unchanged service', async (t) => {
  const world = t.context;
  const endpoint = { ports: [{ protocol: 'tcp', targetPort: 80, publishedPort: 8080 }] };
  const stack = (db: string) => [spec('web', 'web', { endpoint }), spec('db', db)];
  world.cluster.outside.statusOf = () => (world.images().db === 'db:1' ? 200 : 502);
  await world.deploy(stack('db:1'));
  await world.submit(stack('db:2'));
  t.like(await ended(world), { number: 2, state: 'failed', failedService: 'shop_web' });
  t.deepEqual(world.images(), { web: 'web', db: 'db:2' });
});

test('a release fails if a published port that worked is slow to return its error', async (t) => {
  const world = t.context;
  const endpoint = { ports: [{ protocol: 'tcp', targetPort: 80, publishedPort: 8080 }] };
  await world.deploy([spec('web', 'web:200', { endpoint })]);
  await world.submit([spec('web', 'web:500', { endpoint })]);
  await world.cluster.until('the first change', () => world.images().web === 'web:500', 5_000, 10);
  world.cluster.outside.responseMs = 5_000;
  t.like(await ended(world), { number: 2, state: 'failed' });
});

test('a release fails if a site returns an error and then hangs', async (t) => {
  const world = t.context;
  await world.deploy([site(200)]);
  await world.submit([site(500)]);
  await world.cluster.run(5_000);
  world.cluster.outside.responseMs = 60_000;
  t.regex((await ended(world)).message, /has failed for 30 s: GET \/ gets no response/);
});

for (const [last, state] of [
  [500, 'failed'],
  [503, 'deployed'],
] as const)
  test(`a release whose site returns 500, then 503 and then ${last} has ${state}`, async (t) => {
    const world = t.context;
    await world.deploy([site(200)]);
    await world.submit([site(500)]);
    await world.cluster.run(5_000);
    world.cluster.outside.statusOf = () => 503;
    await world.cluster.run(20_000);
    t.is(world.history()[0]?.state, 'deploying');
    world.cluster.outside.statusOf = () => last;
    t.is((await ended(world)).state, state);
  });

test('status 503 from a site that has worked is a warning, also in an atomic release', async (t) => {
  const world = t.context;
  await world.deploy([site(200)]);
  const { state, number, verdict } = await world.deploy([site(503)], { atomic: true });
  t.deepEqual([state, number], ['deployed', 2]);
  t.like(verdict?.addresses[0], { result: 'failed', severity: 'warning' });
});

const PORT = { ports: [{ protocol: 'tcp', targetPort: 80, publishedPort: 8080 }] };

for (const [before, word] of [
  [200, 'worked'],
  [404, 'responded'],
] as const)
  test(`a release is undone if a port that has returned ${before} stops responding`, async (t) => {
    const world = t.context;
    await world.deploy([spec('web', `web:${before}`, { endpoint: PORT })]);
    await world.submit([spec('web', 'web:0', { endpoint: PORT })], { atomic: true });
    await ended(world);
    t.deepEqual(world.images(), { web: `web:${before}` });
    const { message = '', verdict } = world.history()[1] ?? {};
    t.regex(
      message,
      new RegExp(`:8080 ${word} before .* gets no response .*shoal.port-probe=false`),
    );
    t.like(verdict, {
      inputs: [{ kind: 'image', result: 'not-applied', reason: 'the release is rolled back' }],
      addresses: [{ publishedPort: 8080, result: 'failed', severity: 'failure' }],
    });
  });

test('a second attempt does not accept the site that the first one has broken', async (t) => {
  const world = t.context;
  await world.deploy([site(200)]);
  for (const [status, state] of [
    [0, 'failed'],
    [0, 'failed'],
    [501, 'failed'],
    [200, 'deployed'],
  ] as const) {
    await world.submit([site(status)]);
    t.is((await ended(world)).state, state, `status ${status}`);
  }
});

test('the release after a failed undo must restore the site too', async (t) => {
  const world = t.context;
  const update = { parallelism: 1, order: 'stop-first', monitorNs: 1e8 };
  const web = (image: string) => spec('web', image, { endpoint: PORT, update });
  await world.deploy([web('web:200')]);
  world.broken.add('web:200');
  await world.submit([web('bad:0')], { atomic: true });
  await ended(world);
  t.deepEqual(world.summary(), ['1 deploy deployed', '2 deploy failed', '3 undo failed']);
  await world.submit([web('web:0')]);
  t.regex((await ended(world)).message, /worked before this release/);
});

test('the release after an undo that has left the site down must restore it too', async (t) => {
  const world = t.context;
  await world.deploy([site(200)]);
  await world.submit([site(0)], { atomic: true });
  await world.cluster.run(8_000);
  world.cluster.outside.statusOf = () => 0;
  await ended(world);
  t.deepEqual(world.summary(), ['1 deploy deployed', '2 deploy failed', '3 undo deployed']);
  await world.submit([site(0)]);
  t.regex((await ended(world)).message, /worked before this release/);
});

test('a release fails if the task behind an address exits for good', async (t) => {
  const world = t.context;
  await world.deploy([spec('web', 'web:200', { endpoint: PORT })]);
  const update = { order: 'stop-first', monitorNs: 3e8, failureAction: 'continue' };
  const task = { restart: { condition: 'none' } };
  const mode = { $case: 'replicated', value: { replicas: 1 } } as const;
  await world.submit([spec('web', 'job:200', { endpoint: PORT, update, task, mode })]);
  t.regex((await ended(world)).message, /worked before this release.*: no task is ready$/);
});

test('an unchanged site that loses its node during a release causes only a warning', async (t) => {
  const world = t.context;
  const { cluster } = world;
  const [lost, other] = cluster.hosts;
  const on = (id = '') => ({ task: { placement: { constraints: [`node.id==${id}`] } } });
  const web = spec('web', 'web:200', {
    labels: { 'shoal.http.host': 'shop.test' },
    ...on(lost?.id),
  });
  await world.deploy([web, spec('worker', 'worker:1', on(other?.id))]);
  const next = spec('worker', 'worker:2', on(other?.id));
  const changes = [{ action: 'update', name: next.name, spec: next }];
  const value = { changes, watched: [web.name, next.name] };
  const plan = { $case: 'deployment', value } as const;
  await world
    .api()
    .create(CreateReleaseRequest.fromPartial({ stack: STACK, timeoutMs: LIMIT_MS, plan }));
  await cluster.until('the first change', () => world.images().worker === 'worker:2', 5_000, 10);
  // A proxy returns this status until the managers have detected the loss.
  cluster.outside.statusOf = () => 502;
  await cluster.run(3_000);
  lost?.die();
  const { verdict } = await ended(world);
  t.deepEqual(world.summary(), ['1 deploy deployed', '2 deploy deployed']);
  t.like(verdict?.addresses[0], {
    result: 'failed',
    severity: 'warning',
    reason: 'no task is ready, because a node is down',
  });
});

test('a new service that crashes without ever having responded fails its release', async (t) => {
  const world = t.context;
  const end = { state: TaskState.FAILED, afterMs: 400 };
  world.cluster.behaviorOf = () => ({ pullMs: 10, readyMs: 0, stopMs: 10, end });
  const task = { restart: { condition: 'any', delayNs: 1e9 } };
  await world.submit([spec('web', 'web:0', { endpoint: PORT, task })]);
  t.like(await ended(world), { state: 'failed', failedService: 'shop_web' });
});

test('a release waits for a site that recovers, and warns if it cannot be visited', async (t) => {
  const world = t.context;
  const { outside } = world.cluster;
  const { statusOf } = outside;
  await world.deploy([site(200)]);
  await world.submit([site(504)]);
  await world.cluster.run(4_000);
  t.is(world.history()[0]?.state, 'deploying');
  outside.statusOf = () => 200;
  t.like(await ended(world), { state: 'deployed', workingAddresses: [] });
  outside.statusOf = (task) => (statusOf(task) === 504 ? 200 : undefined);
  await world.submit([site(201)]);
  const { state, warnings } = await ended(world);
  t.is(state, 'deployed');
  t.regex(warnings.join(), /^shop_web worked before this release, and could not be visited/);
});

for (const afterMs of [7_000, 20_000])
  test(`a new service whose port is silent fails its release if it crashes after ${afterMs} ms`, async (t) => {
    const world = t.context;
    const end = { state: TaskState.FAILED, afterMs };
    world.cluster.behaviorOf = () => ({ pullMs: 10, readyMs: 0, stopMs: 10, end });
    await world.submit([spec('web', 'web:0', { endpoint: PORT })]);
    t.like(await ended(world), { state: 'failed', failedService: 'shop_web' });
  });

test('a silent port whose task stays up delays only the first release', async (t) => {
  const world = t.context;
  await world.submit([spec('web', 'first:0', { endpoint: PORT })]);
  const { state, warnings } = await ended(world);
  t.is(state, 'deployed');
  t.regex(warnings.join(), /^shop_web: \S+:8080 does not respond, so .*port-probe=false[^,]*$/);
  await world.submit([spec('web', 'second:0', { endpoint: PORT })]);
  t.like(await world.untilEnded(10_000), { state: 'deployed', warnings: [] });
});

const OTHER_PORT = { protocol: 'tcp', targetPort: 3000, publishedPort: 3000 };
test('a release fails if a service moves to a port that is silent', async (t) => {
  const world = t.context;
  await world.deploy([spec('web', 'web:200', { endpoint: PORT })]);
  await world.submit([spec('web', 'web:0', { endpoint: { ports: [OTHER_PORT] } })]);
  t.regex((await ended(world)).message, /:3000 replaces an address that responded before/);
});

test('other statuses, and sites that did not work or have no probes, do not delay a release', async (t) => {
  const world = t.context;
  const unprobed = { 'shoal.http.probe': 'false' };
  const statuses = [500, 502, 200, 503, 200, 400, 200, 404, 500, 200];
  for (const one of [...statuses.map((status) => site(status)), site(500, unprobed)]) {
    await world.submit([one]);
    t.is((await world.untilEnded(10_000)).state, 'deployed');
  }
});

/** Starts a first release whose site returns `status`, and whose service `db` is ready without having opened a port. */
async function startBesideStarter(world: StackFixture, status: number, state: Partial<TaskStatus>) {
  await world.submit([site(status), spec('db', 'db', { update: { monitorNs: 2e9 } })]);
  await world.cluster.run(1_000);
  const setState = (fields: Partial<TaskStatus>) => report(world, 'db', fields);
  setState(state);
  return setState;
}

test('a first release waits for the import of a database that its site may need', async (t) => {
  const world = t.context;
  const setState = await startBesideStarter(world, 500, { importing: true, silent: true });
  await world.cluster.run(45_000);
  t.is(world.history()[0]?.state, 'deploying');
  t.regex(
    world.history()[0]?.warnings.join() ?? '',
    /^shop_db has not opened a port yet[^,]*,[^,]*$/,
  );
  setState({ importing: false });
  t.is((await world.untilEnded(10_000)).state, 'deployed');
});

test('a first release waits for at most 30 s for an upstream that does not listen', async (t) => {
  const world = t.context;
  await startBesideStarter(world, 502, { silent: true });
  await world.cluster.run(25_000);
  t.is(world.history()[0]?.state, 'deploying');
  t.is((await world.untilEnded(15_000)).state, 'deployed');
});

test('a task lacks its port until it is ready, and if it became ready by a timeout', (t) => {
  const lacks = (fields: Partial<TaskStatus>) =>
    lacksPort(
      Task.fromPartial({
        desiredState: TaskState.RUNNING,
        status: { state: TaskState.RUNNING, ...fields },
      }),
    );
  t.true(lacks({ healthy: false }));
  t.true(lacks({ healthy: true, silent: true }));
  t.false(lacks({ healthy: true }));
  t.false(lacks({ state: TaskState.COMPLETE }));
});

for (const [status, state] of [
  [200, { importing: true }],
  [500, { silent: true }],
] as const)
  test(`a starting service does not delay a first release whose site returns ${status}`, async (t) => {
    await startBesideStarter(t.context, status, state);
    t.like(await t.context.untilEnded(4_000), { state: 'deployed', warnings: [] });
  });

const INTERNAL = { 'shoal.http.internal': 'true', 'shoal.http.port': '7000' };

for (const [title, ports, status, state] of [
  ['fails if its port was open and serves no HTTP', [7000], 502, 'failed'],
  ['fails if its port was open and is silent', [7000], 0, 'failed'],
  ['succeeds if its port responds', [7000], 404, 'deployed'],
  ['only warns if its port was not open', [], 502, 'deployed'],
] as const)
  test(`a new internal route ${title}`, async (t) => {
    const world = t.context;
    await world.client.create('network', { name: 'shop_default' });
    const task = { networks: [{ target: 'shop_default' }] };
    await world.deploy([spec('api', `api:${status}`, { task })]);
    report(world, 'api', { listeners: { ports: [...ports], unresponsive: false } });
    const routed = (version: number) =>
      spec('api', `api${version}:${status}`, { task, labels: INTERNAL });
    await world.submit([routed(1)]);
    const first = await ended(world);
    t.is(first.state, state);
    t.regex(first.message, state === 'failed' ? /:7000 takes over a port that was in use/ : /^$/);
    await world.submit([routed(2)]);
    t.is((await ended(world)).state, state, 'the second attempt');
  });

for (const [status, state] of [
  [502, 'failed'],
  [415, 'deployed'],
] as const)
  test(`a route that switches its running tasks to gRPC and gets ${status} has ${state}`, async (t) => {
    const world = t.context;
    await world.deploy([site(200)]);
    report(world, 'web', {
      listeners: { ports: [80], unresponsive: false, working: { ports: [80] } },
    });
    await world.submit([site(200, { 'shoal.http.protocol': 'grpc' })]);
    await world.cluster.until(
      'the change',
      () => world.history()[0]?.services[0]?.applied === 1,
      5_000,
      1,
    );
    world.cluster.outside.statusOf = () => status;
    const { state: actual, verdict } = await ended(world);
    t.deepEqual([actual, verdict?.addresses.length], [state, 1]);
  });

test('a release waits for up to 5 s until all nodes forward its UDP port', async (t) => {
  const world = t.context;
  const dns = (image: string, protocol: string) =>
    spec('dns', image, { endpoint: { ports: [{ protocol, targetPort: 53, publishedPort: 53 }] } });
  const stateAfter = async (ms: number) => {
    await world.cluster.run(ms);
    return world.history()[0]?.state;
  };
  let revision = 0;
  const { liveness } = world.cluster.requireLeader();
  liveness.appliedRevision = (id) => (id === world.cluster.hosts[0]?.id ? revision : Infinity);
  await world.submit([dns('dns:1', 'tcp')]);
  t.is(await stateAfter(4_000), 'deployed');
  await world.submit([dns('dns:2', 'udp')]);
  t.deepEqual([await stateAfter(4_000), await stateAfter(10_000)], ['deploying', 'deployed']);
  await world.submit([dns('dns:3', 'udp')]);
  t.is(await stateAfter(4_000), 'deploying');
  revision = Infinity;
  t.is(await stateAfter(300), 'deployed');
});
