// Tests releases through their API, with the real runner and control plane on fake hosts.

import anyTest, { type TestFn } from 'ava';
import { interruptReleases } from '../../../../manager/model/services/releases.ts';
import { releaseFailed } from '../../../../manager/problems/services.ts';
import { updateAction } from '../../../../manager/store/tables.ts';
import { type Caller, SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import {
  type ContainerSpec,
  type Service,
  ServiceSpec,
  StoreObject,
  TaskState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { CreateReleaseRequest, type Deployment } from '../../../../shared/gen/shoal/v1/releases.ts';
import {
  SHIPPED_LABEL,
  STACK_LABEL,
  VERSION_LABEL,
  VERSION_OF_LABEL,
} from '../../../../shared/labels/names.ts';
import { replicasOf, withReplicas } from '../../../../shared/model/service/replicas.ts';
import { STACK } from '../../../sim/operations/client.ts';
import { StackFixture, spec } from '../../../sim/operations/scripts/stack.ts';

const test = anyTest as TestFn<StackFixture>;
test.beforeEach(async (t) => {
  t.context = await StackFixture.start();
});
test.afterEach.always((t) => t.deepEqual(t.context.cluster.violations, []));

const HOUR_MS = 3_600_000;
const web = (version: number | string, more = {}) => spec('web', `web:${version}`, more);
const after = (service: string, on: string) => ({
  needs: [{ service: `shop_${service}`, on: `shop_${on}`, until: 'healthy' }],
});
const user = (role: Caller['role'], prefix: string): Caller => ({
  ...SOCKET_CALLER,
  ...{ name: 'ann', role, way: 'token', mayUseHosts: false },
  scope: [{ prefixes: [prefix], labels: [] }],
});

async function create(
  world: StackFixture,
  kind: 'secret' | 'config' | 'network',
  name: string,
  labels = {},
) {
  const value = {
    spec: { name, data: Buffer.from(name), labels: { [STACK_LABEL]: STACK, ...labels } },
  };
  await world.client.call((control) =>
    control.create({ object: StoreObject.fromPartial({ kind: { $case: kind, value } }) }),
  );
}
const remove = (world: StackFixture, kind: string, id: string) => world.client.remove(kind, id);
const mounting = (version: number | string, secret: string, config?: string) =>
  web(version, {
    task: {
      container: {
        secrets: [{ secretName: secret, file: { name: 'key' } }],
        configs: config ? [{ configName: config, file: { name: '/page' } }] : [],
      },
    },
  });
const containerOf = (world: StackFixture) => world.service('web')?.spec?.task?.container;
const list = async (world: StackFixture, caller?: Caller) =>
  (await world.api(caller).list({ stack: STACK, number: 0, withSpecs: true, withSource: false }))
    .releases;

test('an unchanged stack records no release, and a repeated request joins the one in progress', async (t) => {
  const world = t.context;
  const first = await world.submit([web(1)]);
  t.is((await world.submit([web(1)]).catch(() => world.submit([web(1)])))?.id, first?.id);
  await world.untilEnded();
  t.is(await world.submit([web(1)]), undefined);
  t.deepEqual(world.summary(), ['1 deploy deployed']);
});

test('a failure stops the later services, and the default rollback skips the failed release', async (t) => {
  const world = t.context;
  const stack = (db: string, version: number) => [spec('db', db), web(version)];
  await world.deploy(stack('db:1', 1));
  await world.deploy(stack('db:2', 2));
  const failed = await world.deploy(stack('bad', 3), after('web', 'db'));
  t.like(failed, { state: 'failed', failedService: 'shop_db' });
  t.deepEqual(world.images(), { db: 'bad', web: 'web:2' });
  t.regex(
    releaseFailed(world.store, world.history()).cause ?? '',
    /^release 3 failed: shop_db: the update is paused/,
  );
  t.like(await world.rollBack(), { number: 4, rollbackTo: 2, state: 'deployed' });
  t.deepEqual(releaseFailed(world.store, world.history()), {});
  t.like(await world.rollBack(), { rollbackTo: 1 });
  t.deepEqual(world.images(), { db: 'db:1', web: 'web:1' });
  await t.throwsAsync(world.rollBack(9), { message: /release 9 is not in the history/ });
});

test('an atomic first release removes its services, and keeps its history and its alert', async (t) => {
  const world = t.context;
  await world.deploy([web(1), spec('migrate', 'bad-job')], { atomic: true });
  await world.cluster.run(500);
  t.deepEqual([world.images(), world.summary()], [{}, ['1 deploy failed', '2 undo deployed']]);
  t.regex(
    releaseFailed(world.store, world.history()).cause ?? '',
    /^release 1 failed and is rolled back: /,
  );
});

test('deploying the earlier files after an undo ends the problem of the failed release', async (t) => {
  const world = t.context;
  await world.deploy([web(1)]);
  await world.deploy([spec('web', 'bad:2')], { atomic: true });
  t.like(await world.deploy([web(1)]), { number: 4, state: 'deployed' });
  t.deepEqual(releaseFailed(world.store, world.history()), {});
  t.is(await world.submit([web(1)]), undefined);
});

test('a rollback after a failed undo starts new tasks, and succeeds only if they work', async (t) => {
  const world = t.context;
  const update = { parallelism: 1, order: 'stop-first', monitorNs: 1e8 };
  await world.deploy([web(1, { update })]);
  world.broken.add('web:1');
  t.like(await world.deploy([web('bad', { update })], { atomic: true }), { state: 'failed' });
  t.like(await world.rollBack(1), { number: 4, state: 'failed' });
  world.broken.clear();
  t.like(await world.rollBack(1), { number: 5, state: 'deployed' });
  t.is(world.service('web')?.updateStatus?.state, 'rollback_completed');
});

test('an undo skips an update that an earlier release has left paused', async (t) => {
  const world = t.context;
  await world.deploy([web(1)]);
  await world.deploy([spec('web', 'bad:2')]);
  t.like(await world.deploy([spec('web', 'bad:3')], { atomic: true }), { state: 'deployed' });
  t.deepEqual(world.images(), { web: 'web:1' });
});

test('a release fails at its timeout, and an undo waits for a service that rolls itself back', async (t) => {
  const world = t.context;
  const update = { parallelism: 1, failureAction: 'rollback', monitorNs: 1e8 };
  await world.deploy([web(1)]);
  await world.deploy([spec('web', 'slow')], { atomic: true, timeoutMs: 1000 });
  await world.deploy([spec('web', 'bad', { update })], { atomic: true });
  t.deepEqual(
    world.history().map(({ state, message }) => message.slice(0, 28) || state),
    [
      'deployed',
      'shop_web: the update was rol',
      'deployed',
      'services not ready after 1 s',
      'deployed',
    ],
  );
  t.deepEqual(world.images(), { web: 'web:1' });
  const failedTask = world.store.get('task', world.history()[1]?.failedTaskId ?? '');
  t.is(failedTask?.spec?.container?.image, 'bad');
});

test('a canary pauses the release without a timeout, until it is promoted', async (t) => {
  const world = t.context;
  const canary = {
    labels: { 'shoal.update-canary': '1' },
    mode: { $case: 'replicated', value: { replicas: 2 } },
  };
  await world.deploy([web(1, canary), spec('worker', 'worker:1')]);
  const options = { ...after('worker', 'web'), atomic: true, timeoutMs: 2000 };
  await world.submit([web(2, canary), spec('worker', 'worker:2')], options);
  await world.cluster.run(4000);
  t.deepEqual([world.history()[0]?.state, world.images().worker], ['paused', 'worker:1']);
  await world.edit('web', (live) => live, { serviceAction: 'promote' });
  t.like(await world.untilEnded(), { number: 2, state: 'deployed' });
});

test('a direct change marks the release as modified, and a waiting release preserves it', async (t) => {
  const world = t.context;
  await world.deploy([spec('db', 'db:1'), web(1)]);
  t.deepEqual((await list(world))[0]?.modified, []);
  await world.submit([spec('db', 'db:2'), web(2)], after('web', 'db'));
  await world.edit('web', (live) => withReplicas(live, 3));
  await world.untilEnded();
  t.deepEqual([world.images().web, replicasOf(world.service('web')?.spec)], ['web:2', 3]);
  t.deepEqual(
    (await list(world)).map(({ modified }) => modified),
    [['shop_web'], []],
  );
});

test('the first release of an existing stack records the state before it', async (t) => {
  const world = t.context;
  await world.client.call((control) =>
    control.create({
      object: StoreObject.fromPartial({ kind: { $case: 'service', value: { spec: web(0) } } }),
    }),
  );
  await world.deploy([web(1), spec('new', 'new')]);
  await world.rollBack();
  t.deepEqual(world.summary(), ['1 baseline deployed', '2 deploy deployed', '3 rollback deployed']);
  t.deepEqual(world.images(), { web: 'web:0' });
});

test('a rollback replaces no task for the default values that an update has spelled out', async (t) => {
  const world = t.context;
  await world.deploy([web(1)]);
  await world.deploy([
    web(1, { labels: { new: '' }, task: { container: { isolation: 'default' } } }),
  ]);
  const ids = () => world.ready('web').map(({ id }) => id);
  const before = ids();
  t.like(await world.rollBack(1), { state: 'deployed' });
  t.deepEqual([ids(), world.service('web')?.spec?.labels.new], [before, undefined]);
});

test('a rollback moves a published port back to its earlier service', async (t) => {
  const world = t.context;
  const port = { endpoint: { ports: [{ targetPort: 80, publishedPort: 8080 }] } };
  await world.deploy([spec('a', 'a', port), spec('b', 'b')]);
  t.like(await world.deploy([spec('a', 'a'), spec('b', 'b', port)]), { state: 'deployed' });
  await world.deploy([spec('c', 'c', port)], { atomic: true });
  t.like(await world.rollBack(1), { state: 'deployed' });
  t.deepEqual(world.images(), { a: 'a', b: 'b' });
  t.is(world.service('a')?.endpoint?.ports[0]?.publishedPort, 8080);
});

test('releases and rollbacks keep an autoscaled count, which is no modification', async (t) => {
  const world = t.context;
  const scaled = (replicas: number) => ({
    labels: { 'autoscale.max': '9', 'autoscale.cpu': '50%' },
    mode: { $case: 'replicated', value: { replicas } },
    task: { resources: { limits: { nanoCpus: 1e8 } } },
  });
  await world.deploy([web(1, scaled(1))]);
  await world.deploy([web(2, scaled(2))]);
  const live = world.service('web') as Service;
  world.cluster.commit('test', [
    updateAction('service', { ...live, spec: live.spec && withReplicas(live.spec, 5) }),
  ]);
  t.deepEqual((await list(world))[0]?.modified, []);
  await world.rollBack();
  t.deepEqual([world.images().web, replicasOf(world.service('web')?.spec)], ['web:1', 5]);
  t.deepEqual((await list(world))[0]?.modified, []);
});

for (const isDeleted of [true, false]) {
  test(`a rollback restores a config, but not a rotated secret that ${isDeleted ? 'is deleted' : 'still exists'}`, async (t) => {
    const world = t.context;
    await create(world, 'secret', 'shop_key');
    await create(world, 'config', 'shop_page');
    await world.deploy([mounting(1, 'shop_key', 'shop_page')]);
    await create(world, 'secret', 'shop_key.0123456789', { [VERSION_OF_LABEL]: 'shop_key' });
    await create(world, 'config', 'shop_page.0123456789', { [VERSION_OF_LABEL]: 'shop_page' });
    await world.deploy([mounting(2, 'shop_key.0123456789', 'shop_page.0123456789')]);
    await remove(world, 'config', 'shop_page');
    if (isDeleted) await remove(world, 'secret', 'shop_key');
    await world.submitRollback(1, user('viewer', 'shop_'), true);
    t.deepEqual(
      [world.store.count('config'), world.history().length],
      [1, 2],
      'a preview stores nothing',
    );
    t.like(await world.rollBack(), {
      state: 'deployed',
      warnings: ['shop_web: secret shop_key was rotated, and keeps its current content'],
    });
    const { image, secrets = [], configs = [] } = containerOf(world) ?? {};
    const page = world.store.get('config', configs[0]?.configId ?? '')?.spec?.data.toString();
    t.deepEqual(
      [image, secrets[0]?.secretName, page],
      ['web:1', 'shop_key.0123456789', 'shop_page'],
    );
  });
}

const KEYS = ['shop_key', 'shop_key.0123456789', 'shop_key.abcdef0123'] as const;
async function createKeys(world: StackFixture) {
  await create(world, 'secret', KEYS[0]);
  for (const name of KEYS.slice(1)) {
    await world.cluster.run(10);
    await create(world, 'secret', name, { [VERSION_OF_LABEL]: KEYS[0] });
  }
}
const keyOf = (world: StackFixture) => containerOf(world)?.secrets[0]?.secretName;

test('an undo keeps a secret that its release has rotated, with a warning', async (t) => {
  const world = t.context;
  await createKeys(world);
  await world.deploy([mounting(1, KEYS[0])]);
  t.like(await world.deploy([mounting('bad', KEYS[1])], { atomic: true }), {
    warnings: ['shop_web: secret shop_key was rotated, and keeps its current content'],
    state: 'deployed',
  });
  t.deepEqual([world.images(), keyOf(world)], [{ web: 'web:1' }, KEYS[1]]);
});

test('an undo fails if the secret that it keeps has caused the failure', async (t) => {
  const world = t.context;
  await createKeys(world);
  await world.deploy([mounting(1, KEYS[0])]);
  world.broken.add('web:1');
  t.like(await world.deploy([mounting(1, KEYS[1])], { atomic: true }), {
    kind: 'undo',
    state: 'failed',
  });
});

test('an undo keeps a secret that was rotated during its release', async (t) => {
  const world = t.context;
  await createKeys(world);
  await world.deploy([mounting(1, KEYS[0])]);
  await world.submit([mounting(2, KEYS[1]), spec('worker', 'slow')], {
    atomic: true,
    timeoutMs: 2000,
  });
  await world.cluster.run(1000);
  await world.edit('web', () => mounting(2, KEYS[2]));
  t.like(await world.untilEnded(), {
    warnings: ['shop_web: secret shop_key was rotated, and keeps its current content'],
  });
  t.deepEqual([world.images(), keyOf(world)], [{ web: 'web:1' }, KEYS[2]]);
});

test('a service that a rollback creates again gets the version of a secret that its stack uses', async (t) => {
  const world = t.context;
  const other = (key: string) => ({ ...mounting(1, key), name: 'shop_other' });
  await createKeys(world);
  await world.deploy([mounting(1, KEYS[0]), other(KEYS[0])]);
  await world.deploy([other(KEYS[1])]);
  await world.rollBack(1);
  t.is(keyOf(world), KEYS[1]);
});

test('the history outlives the services, until the network of the stack is removed too', async (t) => {
  const world = t.context;
  await create(world, 'network', 'shop_default');
  await world.deploy([web(1, { task: { networks: [{ target: 'shop_default' }] } })]);
  await remove(world, 'service', 'shop_web');
  await world.cluster.run(500);
  t.like(await world.rollBack(1), { number: 2, state: 'deployed' });
  t.deepEqual(world.images(), { web: 'web:1' });
  await remove(world, 'service', 'shop_web');
  await world.cluster.run(500);
  await remove(world, 'network', 'shop_default');
  await world.cluster.run(500);
  t.deepEqual([world.summary(), world.store.count('releaseSpec')], [[], 0]);
});

test('a rollback creates a removed network again, or uses one with the same name', async (t) => {
  const world = t.context;
  const on = (target: string) => [web(1, { task: { networks: [{ target }] } })];
  const networkOf = () =>
    world.store.get('network', world.service('web')?.spec?.task?.networks[0]?.target ?? '')?.spec;
  const external = () => world.client.create('network', { name: 'outside' });
  await create(world, 'network', 'shop_old', { tier: 'back' });
  await create(world, 'network', 'shop_new');
  await external();
  for (const name of ['shop_old', 'outside', 'shop_new']) await world.deploy(on(name));
  for (const name of ['shop_old', 'outside']) await remove(world, 'network', name);

  const { release } = await world.submitRollback(1, undefined, true);
  t.is(release?.specs.shop_web?.task?.networks[0]?.target, 'shop_old');
  t.is(world.store.byName('network', 'shop_old'), undefined);
  t.like(await world.rollBack(1), { state: 'deployed' });
  t.like(networkOf(), { name: 'shop_old', labels: { tier: 'back' } });

  await t.throwsAsync(world.submitRollback(2), { message: /network outside not found/ });
  await external();
  t.like(await world.rollBack(2), { state: 'deployed' });
  t.is(networkOf()?.name, 'outside');
});

test('configs and shipped files stay with their release, and are collected after it', async (t) => {
  const world = t.context;
  for (let version = 1; version <= 12; version++) {
    await create(world, 'secret', `shop_bind.${version}`, { [SHIPPED_LABEL]: './site' });
    await create(world, 'config', `shop_page${version}`, { [VERSION_LABEL]: `${version}` });
    await world.deploy([mounting(version, `shop_bind.${version}`, `shop_page${version}`)]);
  }
  await world.cluster.run(200);
  const { store } = world;
  t.deepEqual([world.history().at(-1)?.number, store.count('releaseSpec')], [3, 20]);
  t.deepEqual([store.count('secret'), store.count('config')], [10, 10]);
  await t.throwsAsync(remove(world, 'secret', 'shop_bind.3'), {
    message: /in use by a release of stack shop/,
  });
  await world.rollBack(3);
  t.is(containerOf(world)?.secrets[0]?.secretName, 'shop_bind.3');
  await remove(world, 'service', 'shop_web');
  await remove(world, 'secret', 'shop_bind.5');
  await world.cluster.run(200);
  t.deepEqual(
    [store.count('release'), store.count('releaseSpec'), store.count('secret')],
    [0, 0, 9],
  );
});

test('pruning removes old releases with their shipped files, and keeps a rollback target', async (t) => {
  const world = t.context;
  for (let version = 1; version <= 5; version++) {
    await create(world, 'secret', `shop_bind.${version}`, { [SHIPPED_LABEL]: './site' });
    await world.deploy([mounting(version, `shop_bind.${version}`)]);
  }
  await world.deploy([spec('web', 'bad:6')]);
  world.cluster.rollbackTargets = 2;
  const prune = (keep: number, caller?: Caller) => world.api(caller).prune({ stack: STACK, keep });
  await t.throwsAsync(prune(2, user('viewer', 'shop')), { code: 'permission-denied' });
  await t.throwsAsync(prune(2, user('operator', 'blog')));
  await t.throwsAsync(prune(0), { code: 'invalid-argument' });
  t.deepEqual(await prune(2, user('operator', 'shop')), { removed: 3 });
  t.deepEqual(
    [world.history().map(({ number }) => number), world.store.count('secret')],
    [[6, 5, 4], 2],
  );
  await world.rollBack(4);
  t.is(containerOf(world)?.secrets[0]?.secretName, 'shop_bind.4');
  await world.submit([web(8)]);
  await t.throwsAsync(prune(1), { message: /has a release in progress/ });
});

test('failed releases push no successful one out of the history', async (t) => {
  const world = t.context;
  await world.deploy([web(1)]);
  await world.deploy([web(2)]);
  for (let version = 3; version <= 9; version++)
    await world.deploy([spec('web', `bad:${version}`)], { atomic: true });
  t.is(world.history().length, 12);
  t.like(await world.rollBack(1), { rollbackTo: 1, state: 'deployed' });
});

test('a rollback removes a service that a failed release created long ago', async (t) => {
  const world = t.context;
  await world.deploy([web(1)]);
  for (let version = 2; version <= 13; version++)
    await world.deploy([spec('web', `bad:${version}`), spec('extra', 'extra')]);
  t.like(await world.rollBack(), { rollbackTo: 1, state: 'deployed' });
  t.deepEqual(world.images(), { web: 'web:1' });
});

const withContainer = (live: ServiceSpec, container: Partial<ContainerSpec>) =>
  ServiceSpec.fromPartial({
    ...live,
    task: { ...live.task, container: { ...live.task?.container, ...container } },
  });
const stuck = spec('worker', 'slow');

test('an undo reverts only the changes of its release', async (t) => {
  const world = t.context;
  const caller = user('operator', 'shop_');
  const version = (number: number, env: string[]) =>
    web(number, { task: { container: { env, labels: { 'shoal.privileged': 'true' } } } });
  await world.deploy([version(1, ['A=1', 'B=1'])]);
  const scaled = withReplicas(version(1, ['A=1', 'B=1']), 2);
  await world.submit([scaled, stuck], { atomic: true, timeoutMs: 2000, caller });
  await world.cluster.run(500);
  await world.edit('web', (live) => withContainer(live, { labels: {} }));
  t.like(await world.untilEnded(), { kind: 'undo', state: 'deployed' });
  t.deepEqual([containerOf(world)?.labels, replicasOf(world.service('web')?.spec)], [{}, 1]);

  await world.submit([version(2, ['A=2', 'C=2']), stuck], { atomic: true, timeoutMs: 2000 });
  await world.cluster.run(500);
  await world.edit('web', (live) => withReplicas(withContainer(live, { env: ['A=2', 'C=3'] }), 3));
  t.like(await world.untilEnded(), {
    warnings: ['shop_web: keeps the changes that were made outside of the release'],
  });
  const { image, env, labels } = containerOf(world) ?? {};
  t.deepEqual([image, env, labels], ['web:1', ['A=1', 'C=3', 'B=1'], {}]);
  t.is(replicasOf(world.service('web')?.spec), 3);
});

test('a waiting release does not restore a capability that was removed from a list that it changes', async (t) => {
  const world = t.context;
  const stack = (version: number, capabilityAdd: string[]) => [
    spec('db', `db:${version}`),
    web(version, { task: { container: { capabilityAdd } } }),
  ];
  await world.deploy(stack(1, ['CAP_SYS_ADMIN']));
  await world.submit(stack(2, ['CAP_SYS_ADMIN', 'CAP_NET_RAW']), after('web', 'db'));
  await world.edit('web', (live) => withContainer(live, { capabilityAdd: [] }));
  await world.untilEnded();
  t.deepEqual(containerOf(world)?.capabilityAdd, ['CAP_NET_RAW']);
});

test('an undo changes no service that has left the scope of its author', async (t) => {
  const world = t.context;
  const caller = { ...user('operator', ''), scope: [{ prefixes: [], labels: ['team=a'] }] };
  const own = (key: string, image: string) => spec(key, image, { labels: { team: 'a' } });
  await world.deploy([own('web', 'web:1'), own('db', 'db:1')], { caller });
  const wanted = [own('web', 'web:2'), own('db', 'db:2'), own('a', 'slow'), own('b', 'b:1')];
  await world.submit(wanted, { ...after('b', 'a'), caller, atomic: true, timeoutMs: 2000 });
  await world.cluster.run(500);
  await world.edit('web', (live) => ({ ...live, labels: { ...live.labels, team: 'b' } }));
  t.like(await world.untilEnded(), { kind: 'undo', state: 'failed', failedService: 'shop_web' });
  t.like(world.images(), { web: 'web:2', db: 'db:1' });
});

test('an undo does not create a service that somebody has removed', async (t) => {
  const world = t.context;
  await world.deploy([web(1), spec('db', 'db:1')]);
  await world.submit([web(2), spec('db', 'db:2')], { atomic: true });
  await world.cluster.run(20);
  // The next release does not wait for the service, but inherits its unfinished change.
  const changes = [{ action: 'create', name: stuck.name, spec: stuck }];
  await world.submit([], { changes, atomic: true, timeoutMs: 1000 });
  await remove(world, 'service', 'shop_web');
  t.like(await world.untilEnded(), { kind: 'undo', state: 'deployed' });
  t.deepEqual(world.images(), { db: 'db:1' });
});

test('an undo keeps the new version of a secret that no failed service uses', async (t) => {
  const world = t.context;
  await createKeys(world);
  await world.deploy([mounting(1, KEYS[0])]);
  const options = { ...after('worker', 'web'), atomic: true };
  t.like(await world.deploy([mounting(2, KEYS[1]), spec('worker', 'bad-job')], options), {
    warnings: ['shop_web: secret shop_key was rotated, and keeps its current content'],
  });
  t.deepEqual([world.images(), keyOf(world)], [{ web: 'web:1' }, KEYS[1]]);
});

test('the default rollback first reverts a direct update, but not a mere scaling', async (t) => {
  const world = t.context;
  await world.deploy([web(1)]);
  await world.deploy([web(2)]);
  await world.edit('web', () => web('direct'));
  t.like(await world.rollBack(), { rollbackTo: 2 });
  await world.edit('web', (live) => withReplicas(live, 3));
  await world.submitRollback();
  t.like(await world.rollBack(), { number: 4, rollbackTo: 1 }, 'a repeated command joins it');
});

test('a cancelled release applies no further change, and is not undone', async (t) => {
  const world = t.context;
  const cancel = (caller?: Caller) => world.api(caller).cancel({ stack: STACK });
  await world.deploy([spec('db', 'db:1'), web(1)]);
  await t.throwsAsync(cancel(), { message: /no release in progress/ });
  await world.submit([spec('db', 'db:2'), web(2)], { ...after('web', 'db'), atomic: true });
  await world.cluster.run(20);
  await t.throwsAsync(cancel(user('viewer', 'shop_')), { code: 'permission-denied' });
  await t.throwsAsync(cancel(user('operator', 'shop_web')), { code: 'permission-denied' });
  await t.throwsAsync(cancel(user('operator', 'blog_')), { code: 'not-found' });
  const { release } = await cancel(user('operator', 'shop_'));
  t.like(release?.release, { state: 'cancelled', message: 'cancelled by ann' });
  await world.cluster.run(2000);
  t.deepEqual(world.images(), { db: 'db:2', web: 'web:1' });
  t.deepEqual(
    [world.summary().at(-1), world.cluster.audited.at(-1)],
    ['2 deploy cancelled', 'ann cancel shop'],
  );
  t.like(await world.rollBack(), { rollbackTo: 1, state: 'deployed' });
});

test('a release that allows downtime lasts until the updates end, and its undo inherits that', async (t) => {
  const world = t.context;
  await world.deploy([web(1)]);
  t.is(await world.submit([web(1)], { allowDowntime: true }), undefined);
  await world.edit('web', () => spec('web', 'slow'));
  const options = { changes: [], allowDowntime: true };
  await world.submit([], { changes: [] });
  t.like(await world.untilEnded(), { number: 2, state: 'deployed' });
  await world.submit([], options);
  await world.cluster.run(2000);
  t.like(await world.submit([], options), { number: 3, state: 'deploying', allowDowntime: true });
  await world.submit([spec('web', 'bad')], { allowDowntime: true, atomic: true });
  await world.cluster.run(2000);
  t.like(world.history()[0], { kind: 'undo', allowDowntime: true });
});

/** Starts a direct update that removes a capability, and whose step takes a second. */
async function withPendingStep(world: StackFixture) {
  const version = (number: number, capabilityAdd: string[], replicas = 1) =>
    web(number, {
      replicas,
      preStart: { steps: [{ image: 'migrate' }] },
      task: { container: { capabilityAdd } },
    });
  await world.deploy([version(1, ['CAP_NET_ADMIN'])]);
  const { behaviorOf } = world.cluster;
  const end = { state: TaskState.COMPLETE, afterMs: 1000 };
  world.cluster.behaviorOf = (task) => ({ ...behaviorOf(task), ...(task.preStart && { end }) });
  await world.edit('web', () => version(2, []));
  return version;
}

test('an undo returns to the version whose steps have succeeded, without its removed privilege', async (t) => {
  const world = t.context;
  const version = await withPendingStep(world);
  t.like(await world.deploy([version(3, []), stuck], { atomic: true, timeoutMs: 300 }), {
    kind: 'undo',
  });
  t.deepEqual([world.images(), containerOf(world)?.capabilityAdd], [{ web: 'web:1' }, []]);
});

test('the undo of a scaling leaves a direct update and its outstanding step alone', async (t) => {
  const world = t.context;
  const version = await withPendingStep(world);
  await world.submit([version(2, [], 2), stuck], { atomic: true, timeoutMs: 300 });
  await world.cluster.run(700);
  t.like(world.history()[0], { kind: 'undo' });
  t.deepEqual(
    [replicasOf(world.service('web')?.spec), world.service('web')?.preStart?.failed],
    [1, false],
  );
  await world.cluster.until(
    'the update',
    () => world.ready('web')[0]?.spec?.container?.image === 'web:2',
  );
  t.deepEqual(containerOf(world)?.capabilityAdd, []);
});

test('the default timeout leaves time for the pre_start steps', async (t) => {
  const steps = [{ args: ['migrate'] }, { args: ['seed'], timeoutNs: 60e9 }];
  const release = await t.context.submit([web(1, { preStart: { steps } })], {
    addsStepTimeouts: true,
    source: undefined,
  });
  t.is(release?.timeoutMs, (15 + 30 + 1) * 60_000);
});

test('a stack that is removed during an atomic release stays removed', async (t) => {
  const world = t.context;
  await world.deploy([spec('db', 'db:1'), web(1)]);
  await world.submit([spec('db', 'slow'), web(2)], { ...after('web', 'db'), atomic: true });
  await world.cluster.run(200);
  await remove(world, 'service', 'shop_db');
  await world.cluster.run(500);
  t.deepEqual(world.summary(), ['1 deploy deployed', '2 deploy failed']);
  await remove(world, 'service', 'shop_web');
  await world.cluster.run(500);
  t.deepEqual([world.images(), world.summary()], [{}, []]);
});

test('a preview is removed after its last expiry, also by a new leader', async (t) => {
  const world = t.context;
  const { store, cluster } = world;
  const caller = user('operator', 'shop');
  await create(world, 'secret', 'shop_key');
  await create(world, 'network', 'shop_default');
  await world.deploy([mounting(1, 'shop_key')], { expiresInMs: 2000, caller });
  await world.submit([mounting(1, 'shop_key')], { expiresInMs: HOUR_MS, caller });
  await world.deploy([mounting(2, 'shop_key')], { caller });
  await cluster.run(3000);
  t.deepEqual(world.images(), { web: 'web:2' });
  world.cluster.changeLeader();
  await cluster.run(HOUR_MS);
  await cluster.run(200);
  t.deepEqual([world.images(), world.summary(), store.count('secret')], [{}, [], 0]);
  t.is(store.byName('network', 'shop_default'), undefined);
  t.is(world.cluster.audited.at(-1), 'ann expire shop');
});

test('a permanent stack cannot expire, and does not inherit the expiry of a removed one', async (t) => {
  const world = t.context;
  await world.deploy([web(1)], { expiresInMs: HOUR_MS });
  await remove(world, 'service', 'shop_web');
  t.like(await world.deploy([web(1)]), { number: 1, expiresAtMs: 0 });
  await t.throwsAsync(world.submit([web(2)], { expiresInMs: HOUR_MS }), {
    message: /is permanent/,
  });
});

test('a rollback is authorized for its caller, but an undo can restore a restricted setting', async (t) => {
  const world = t.context;
  const caller = user('operator', 'shop_');
  const bind = {
    task: { container: { mounts: [{ type: 'bind', source: '/', target: '/host' }] } },
  };
  await world.deploy([web(1, bind)]);
  await world.deploy([spec('web', 'bad:1')], { atomic: true, caller });
  t.is(containerOf(world)?.mounts.length, 1);
  await world.deploy([web(2)], { caller });
  t.deepEqual(world.cluster.audited.slice(-2).sort(), ['ann deploy shop', 'ann update shop_web']);
  const denied = { code: 'permission-denied' };
  await t.throwsAsync(world.submitRollback(1, caller), denied);
  await t.throwsAsync(world.submit([web(3, bind)], { caller }), denied);
  await t.throwsAsync(world.submit([web(2)], { caller: user('viewer', 'shop_') }), denied);
  await t.throwsAsync(world.api(user('operator', 'blog_')).remove({ stack: STACK }));
  t.like(await world.rollBack(1), { state: 'deployed' });
});

test('a caller sees only the services in its scope, and never registry credentials', async (t) => {
  const world = t.context;
  const login = { task: { container: { registryAuth: 'c2VjcmV0' } } };
  await world.deploy([web(1, login), spec('db', 'bad-job')]);
  t.deepEqual(await list(world, user('viewer', 'blog_')), []);
  const own = await list(world, user('viewer', 'shop_web'));
  t.deepEqual(Object.keys(own[0]?.specs ?? {}), ['shop_web']);
  t.notRegex(JSON.stringify(own), /shop_db/);
  t.notRegex(JSON.stringify(await list(world)), /c2VjcmV0/);
  t.is(containerOf(world)?.registryAuth, 'c2VjcmV0');
});

test('an invalid request lists every refusal and stores nothing', async (t) => {
  const world = t.context;
  const cycle = { needs: [...after('a', 'b').needs, ...after('b', 'a').needs] };
  await t.throwsAsync(world.submit([spec('a', 'a'), spec('b', 'b')], cycle), { message: /cycle/ });
  await t.throwsAsync(world.submit([{ ...web(1), labels: {} }]), { message: /needs a spec with/ });
  await t.throwsAsync(world.submit([web(1)], after('web', 'db')), { message: /shop_db not found/ });
  await t.throwsAsync(world.submit([mounting(1, 'none'), spec('a', 'a'), spec('b', '')]), {
    message:
      /^cannot create service shop_web: secret not found: none\ncannot create service shop_b: /,
  });
  t.deepEqual([world.images(), world.summary(), world.store.count('releaseSpec')], [{}, [], 0]);
});

test('a restore ends a release in progress without continuing or undoing it', async (t) => {
  const world = t.context;
  await world.deploy([spec('db', 'db:1'), web(1)]);
  await world.submit([spec('db', 'db:2'), web(2)], { ...after('web', 'db'), atomic: true });
  await world.cluster.run(20);
  world.cluster.commit('test', interruptReleases(world.store));
  await world.cluster.run(2000);
  t.deepEqual(
    [world.images(), world.summary().at(-1)],
    [{ db: 'db:2', web: 'web:1' }, '2 deploy failed'],
  );
  t.like(await world.rollBack(), { rollbackTo: 1, state: 'deployed' });
});

test('a deployment is refused if its stack has got a release or a service that it does not expect', async (t) => {
  const world = t.context;
  await world.deploy([web(1), spec('db', 'db:1')]);
  const submit = (more: Partial<Deployment>) =>
    world.api().create(
      CreateReleaseRequest.fromPartial({
        stack: STACK,
        timeoutMs: HOUR_MS,
        plan: {
          $case: 'deployment',
          value: { changes: [{ action: 'update', name: 'shop_web', spec: web(2) }], ...more },
        },
      }),
    );
  await t.throwsAsync(submit({ afterRelease: 0 }), { message: /got release 1 in the meantime/ });
  await t.throwsAsync(submit({ prunes: true }), { message: /shop_db was created in the meantime/ });
  t.like(await submit({ afterRelease: 1, prunes: true, watched: ['shop_db'] }), {
    release: { release: { number: 2 } },
  });
});
