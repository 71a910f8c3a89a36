// Tests when a release succeeds and when it gives up, with the real control plane on fake hosts.
import anyTest, { type TestFn } from 'ava';
import { scaleDecisionAction, updateAction } from '../../../../manager/store/tables.ts';
import { type Service, type Task, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { LIFECYCLE_LABEL } from '../../../../shared/labels/names.ts';
import { replicasOf, withReplicas } from '../../../../shared/model/service/replicas.ts';
import { StackFixture, spec } from '../../../sim/operations/scripts/stack.ts';
import type { SpecOptions } from '../../../sim/operations/specs.ts';
import { report } from './report.ts';

const test = anyTest as TestFn<StackFixture>;
test.beforeEach(async (t) => {
  t.context = await StackFixture.start();
});
test.afterEach.always((t) => t.deepEqual(t.context.cluster.violations, []));

const LIMIT_MS = 120_000;
const GIB = 2 ** 30;

/** Returns a service with the default monitor period and the default restart backoff. */
const plain = (key: string, image: string, more: SpecOptions = {}) =>
  spec(key, image, { update: undefined, ...more, task: { restart: undefined, ...more.task } });

/** Makes the tasks that `applies` selects at their start exit after `afterMs`. */
function exit(
  world: StackFixture,
  applies: (task: Task) => boolean,
  afterMs = 0,
  state: TaskState = TaskState.FAILED,
) {
  const { behaviorOf } = world.cluster;
  world.cluster.behaviorOf = (task) => ({
    ...behaviorOf(task),
    ...(applies(task) && { end: { state, afterMs } }),
  });
}

/** Returns the release of a deployment, once it and its undo have ended. */
async function deploy(world: StackFixture, ...request: Parameters<StackFixture['submit']>) {
  const release = await world.submit(...request);
  await world.untilEnded(LIMIT_MS);
  return world.store.get('release', release?.id ?? '');
}

for (const atomic of [false, true]) {
  const kind = atomic ? 'an atomic' : 'a plain';

  test(`${kind} release fails if a new service keeps crashing within its monitor period`, async (t) => {
    exit(t.context, () => true, 4_000);
    const release = await deploy(t.context, [plain('web', 'web')], { atomic });
    t.like(release, {
      state: 'failed',
      message: 'shop_web: a task failed 3 times in a row: exit 1',
    });
    t.not(release?.failedTaskId, '');
  });

  test(`${kind} release lets a service crash while another new one warms up`, async (t) => {
    const world = t.context;
    const readyAtMs = world.cluster.clock.now() + 25_000;
    exit(
      world,
      ({ serviceName }) => serviceName === 'shop_job' && world.cluster.clock.now() < readyAtMs,
    );
    const retried = spec('job', 'job', { task: { restart: { condition: 'on-failure' } } });
    const needs = [{ service: 'shop_web', on: 'shop_job', until: 'completed' }];
    const stack = [plain('db', 'db'), retried, plain('web', 'web')];
    t.like(await deploy(world, stack, { atomic, needs }), { state: 'deployed' });
  });

  test(`${kind} release fails if one replica of an update that continues keeps crashing`, async (t) => {
    const world = t.context;
    const options = { replicas: 3, update: { parallelism: 1, failureAction: 'continue' } };
    await deploy(world, [plain('web', 'web:1', options)]);
    exit(world, (task) => task.slot === 1 && task.spec?.container?.image === 'web:2', 1_000);
    const release = await deploy(world, [plain('web', 'web:2', options)], { atomic });
    t.regex(release?.message ?? '', /^shop_web: a task failed \d times in a row/);
  });
}

for (const update of [{ failureAction: 'continue' }, { maxFailureRatio: 1 }]) {
  test(`an update with ${JSON.stringify(update)} pauses if a site's new task exits and is not restarted`, async (t) => {
    const world = t.context;
    const options = {
      replicas: 1,
      labels: { 'shoal.http.host': 'shop.test' },
      update: { parallelism: 1, ...update },
      task: { restart: { condition: 'none' } },
    };
    await deploy(world, [plain('web', 'web:1', options)]);
    exit(world, (task) => task.spec?.container?.image === 'web:2', 0, TaskState.COMPLETE);
    const release = await deploy(world, [plain('web', 'web:2', options)]);
    t.regex(release?.message ?? '', /^shop_web: the update is paused .* exited with status 0/);
    await world.cluster.run(10_000);
    const images = [...world.store.all('task')].map((task) => task.spec?.container?.image);
    t.deepEqual(images.sort(), ['web:1', 'web:2']);
    t.is(world.ready('web').length, 1);
  });
}

test('services that all crash do not wait for each other', async (t) => {
  const release = await deploy(t.context, [plain('a', 'bad'), plain('b', 'bad')]);
  t.regex(release?.message ?? '', /a task failed 3 times/);
});

test('the failures of an earlier release do not fail its repetition', async (t) => {
  const world = t.context;
  let isBroken = true;
  exit(world, () => isBroken);
  t.like(await deploy(world, [plain('web', 'web')]), { state: 'failed' });
  t.like(await deploy(world, [plain('web', 'web')]), { state: 'failed' });
  isBroken = false;
  t.like(await deploy(world, [plain('web', 'web')]), { number: 3, state: 'deployed' });
});

test('the monitor period does not count against the timeout, and survives an election', async (t) => {
  const world = t.context;
  await world.submit([plain('web', 'web')], { timeoutMs: 1_000 });
  await world.cluster.run(2_000);
  world.cluster.changeLeader();
  await world.cluster.run(2_000);
  t.deepEqual(world.summary(), ['1 deploy deploying']);
  t.like(await world.untilEnded(), { state: 'deployed' });
});

test('an exit with status 0 fails a service with a port, and is a warning for others', async (t) => {
  const world = t.context;
  const endpoint = { ports: [{ targetPort: 80, publishedPort: 8080 }] };
  exit(world, () => true, 0, TaskState.COMPLETE);
  const server = await deploy(world, [plain('web', 'web', { endpoint })]);
  t.regex(server?.message ?? '', /exited with status 0.*\nRun the server in the foreground/);
  const once = plain('once', 'once', { endpoint, task: { restart: { condition: 'none' } } });
  const others = await deploy(world, [plain('loop', 'loop'), once]);
  t.is(others?.state, 'deployed');
  t.regex(
    others?.warnings.join('\n') ?? '',
    /^shop_loop .* will be restarted.*\nshop_once .* nothing serves its ports/,
  );
});

test('an optional dependency that keeps crashing causes only a warning', async (t) => {
  const needs = [{ service: 'shop_web', on: 'shop_cache', until: 'completed', isOptional: true }];
  const release = await deploy(t.context, [plain('cache', 'bad'), plain('web', 'web')], { needs });
  t.is(release?.state, 'deployed');
  t.regex(release?.warnings[0] ?? '', /^shop_cache, which no service requires: a task failed/);
});

test('a release waits for a registry that is down', async (t) => {
  const world = t.context;
  for (const host of world.cluster.hosts) host.canPull = false;
  await world.submit([plain('web', 'web')]);
  await world.cluster.run(60_000);
  for (const host of world.cluster.hosts) host.canPull = true;
  t.like(await world.untilEnded(LIMIT_MS), { state: 'deployed' });
});

const reserving = (memoryBytes: number) => ({ resources: { reservations: { memoryBytes } } });
const UNPLACEABLE: readonly (readonly [string, SpecOptions, RegExp])[] = [
  [
    'a constraint',
    { task: { placement: { constraints: ['node.role==master'] } } },
    /: constraint node.role==master\)\nUse node.role==manager/,
  ],
  [
    'a platform',
    { task: { placement: { platforms: [{ os: 'linux', architecture: 's390x' }] } } },
    /needs platform linux\/s390x\)\nThe nodes run linux\/x86_64/,
  ],
  [
    'a reservation',
    { task: reserving(9 * GIB) },
    /insufficient memory \(needs 9216 MiB\)\)\nThe largest node has 8192 MiB/,
  ],
  [
    'the number of replicas',
    { replicas: 9, task: reserving(5 * GIB) },
    /no node has capacity.*insufficient memory.*\nLower the replicas/,
  ],
  [
    'the constraint of a pre_start step',
    {
      preStart: { steps: [{ image: 'step' }] },
      task: { placement: { constraints: ['node.labels.a==b'] } },
    },
    /label a node/,
  ],
];
for (const [what, options, message] of UNPLACEABLE) {
  test(`a release fails if no node can meet ${what}`, async (t) => {
    t.regex((await deploy(t.context, [spec('web', 'web', options)]))?.message ?? '', message);
  });
}

test('a start-first update without room for an additional task advises stop-first', async (t) => {
  const options = { replicas: 2, task: reserving(5 * GIB) };
  await deploy(t.context, [spec('web', 'web:1', options)]);
  const release = await deploy(t.context, [spec('web', 'web:2', options)]);
  t.regex(release?.message ?? '', /\nThe order start-first needs capacity .* to stop-first\./);
  const update = { order: 'stop-first', parallelism: 1 };
  t.like(await deploy(t.context, [spec('web', 'web:2', { ...options, update })]), {
    state: 'deployed',
  });
});

test('an update fails if disk pressure lasts, and continues once there is space', async (t) => {
  const world = t.context;
  await deploy(world, [spec('web', 'web:1')]);
  for (const host of world.cluster.hosts) host.describe({ diskPressure: '1 MiB free' });
  await world.cluster.run(1_000);
  const release = await deploy(world, [spec('web', 'web:2')]);
  t.regex(release?.message ?? '', /disk pressure: 1 MiB free\nFree disk space/);
  for (const host of world.cluster.hosts) host.describe({ diskPressure: undefined });
  t.like(await deploy(world, [spec('web', 'web:2')]), { state: 'deployed' });
});

test('a release waits for a suitable node that is down', async (t) => {
  const world = t.context;
  const [host] = world.cluster.hosts;
  host?.stopDaemon();
  await world.cluster.run(20_000);
  await world.submit([
    spec('web', 'web', { task: { placement: { constraints: [`node.id==${host?.id}`] } } }),
  ]);
  await world.cluster.run(60_000);
  t.deepEqual(world.summary(), ['1 deploy deploying']);
});

test('a release waits for a node of the host pool, but only if that can run the task', async (t) => {
  const world = t.context;
  await world.client.setPool(0);
  const constraints = world.cluster.hosts.map(({ id }) => `node.id!=${id}`);
  t.like(await deploy(world, [spec('web', 'web', { task: { placement: { constraints } } })]), {
    state: 'deployed',
  });
  const release = await deploy(world, [spec('big', 'big', { task: reserving(9 * GIB) })]);
  t.regex(release?.message ?? '', /no node can run its task/);
});

test('a service that the autoscaler has taken to zero is tried with one task', async (t) => {
  const world = t.context;
  const labels = { 'autoscale.min': '0', 'autoscale.max': '2', 'autoscale.requests': '5' };
  const endpoint = { ports: [{ targetPort: 80, publishedPort: 8080 }] };
  const version = (image: string, more = {}) =>
    spec('web', image, { labels: { ...labels, ...more }, endpoint });
  const counts = () => {
    const { id, spec: live } = world.service('web') as Service;
    return [replicasOf(live), world.store.get('autoscaling', id)?.setReplicas];
  };
  await deploy(world, [version('web:1')]);
  const live = world.service('web') as Service;
  const decision = { serviceId: live.id, serviceName: 'shop_web', setReplicas: 0 };
  world.cluster.commit('test', [
    updateAction('service', { ...live, spec: live.spec && withReplicas(live.spec, 0) }),
    scaleDecisionAction({ ...decision, record: undefined, memory: undefined, model: undefined }),
  ]);
  await world.cluster.run(1_000);
  await deploy(world, [version('web:1', { team: 'a' })]);
  t.deepEqual(counts(), [0, 0], 'a change that replaces no task starts none');
  t.like(await deploy(world, [version('bad')], { atomic: true }), { state: 'failed' });
  t.deepEqual([world.images(), counts()], [{ web: 'web:1' }, [1, 1]]);
});

for (const [title, ports, isNeeded, tasks] of [
  ['moves a listening dependency', [8000], true, 1],
  ['stops a dependency without a port', [], true, 0],
  ['stops a listening service that no other needs', [8000], false, 0],
] as const)
  test(`a drain ${title}, if it is never restarted`, async (t) => {
    const world = t.context;
    const options = {
      labels: { [LIFECYCLE_LABEL]: 'compose' },
      task: { restart: { condition: 'none' } },
    };
    const needs = isNeeded ? [{ service: 'shop_nginx', on: 'shop_app', until: 'started' }] : [];
    await world.deploy([spec('app', 'app', options), spec('nginx', 'nginx')], { needs });
    report(world, 'app', { listeners: { ports: [...ports], unresponsive: false } });
    const [{ nodeId } = { nodeId: '' }] = world.ready('app');
    await world.client.drain(nodeId);
    await world.cluster.run(200_000);
    t.deepEqual(
      world.ready('app').map((task) => task.nodeId === nodeId),
      Array(tasks).fill(false),
    );
  });
