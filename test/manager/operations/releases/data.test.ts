// Tests what releases do with volumes and binds. After every commit, no two services may have a task that can write to
// the same source, unless a test shares it on purpose.
import anyTest, { type TestFn } from 'ava';
import { SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import { type Task, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  CheckDeploymentRequest,
  CreateReleaseRequest,
} from '../../../../shared/gen/shoal/v1/releases.ts';
import { PLACE_VOLUME_LABEL, STACK_LABEL } from '../../../../shared/labels/names.ts';
import { LIFECYCLE_LABELS } from '../../../../shared/model/service/lifecycle.ts';
import { isTerminal } from '../../../../shared/model/service/task-state.ts';
import { anonymousVolumeSource } from '../../../../shared/model/volume/derived-volumes.ts';
import { STACK } from '../../../sim/operations/client.ts';
import { StackFixture, spec } from '../../../sim/operations/scripts/stack.ts';

const test = anyTest as TestFn<{ world: StackFixture; overlaps: Set<string> }>;
const STOP_MS = 1000;

test.beforeEach(async (t) => {
  const world = await StackFixture.start();
  const { behaviorOf } = world.cluster;
  world.cluster.behaviorOf = (task) => ({ ...behaviorOf(task), stopMs: STOP_MS });
  const overlaps = new Set<string>();
  // A task whose record is deleted before its exit stays in this map.
  const running = new Map<string, Task>();
  world.store.onCommit(({ changes }) => {
    for (const { table, object } of changes) {
      if (table !== 'task') continue;
      const state = object.status?.state ?? TaskState.NEW;
      if (isTerminal(state)) running.delete(object.id);
      else if (state === TaskState.RUNNING) running.set(object.id, object);
    }
    const writers = new Map<string, string>();
    for (const { spec, serviceId } of running.values()) {
      for (const { source } of spec?.container?.mounts ?? []) {
        if ((writers.get(source) ?? serviceId) !== serviceId) overlaps.add(source);
        writers.set(source, serviceId);
      }
    }
  });
  t.context = { world, overlaps };
});
test.afterEach.always((t) => {
  t.deepEqual([...t.context.overlaps, ...t.context.world.cluster.violations], []);
});

const stopFirst = { parallelism: 1, order: 'stop-first', monitorNs: 1e8 };

/** Returns a service that writes to a volume, or to a bind if the source is a path. */
function writer(key: string, source: string, image = key, more: Parameters<typeof spec>[2] = {}) {
  const mount = source.startsWith('/')
    ? { type: 'bind', source, target: '/data' }
    : { type: 'volume', source, target: '/data', volume: { labels: { [STACK_LABEL]: STACK } } };
  return spec(key, image, {
    ...{ update: stopFirst, rollback: stopFirst, labels: { [PLACE_VOLUME_LABEL]: 'follow' } },
    ...more,
    task: { ...more.task, container: { mounts: [mount] } },
  });
}
const on = (world: StackFixture, index: number) => ({
  task: { placement: { constraints: [`node.id==${world.cluster.hosts[index]?.id}`] } },
});
const taskOf = (world: StackFixture, key: string) => world.ready(key)[0];
const sourceOf = (world: StackFixture, key: string) =>
  taskOf(world, key)?.spec?.container?.mounts[0]?.source;
const waiting = async (world: StackFixture) =>
  (await world.api().list({ stack: STACK, number: 0, withSpecs: false, withSource: false }))
    .releases[0]?.waiting;

for (const source of ['data', '/srv/data']) {
  for (const atomic of [false, true]) {
    test(`a renamed service and its rollback get ${source} in turn, with atomic=${atomic}`, async (t) => {
      const { world } = t.context;
      await world.deploy([writer('db', source)]);
      t.like(await world.deploy([writer('postgres', source)], { atomic }), { state: 'deployed' });
      t.like(await world.rollBack(), { state: 'deployed' });
      t.deepEqual([world.images(), sourceOf(world, 'db')], [{ db: 'db' }, source]);
    });
  }
}

test('a renamed service starts on the node of its volume', async (t) => {
  const { world } = t.context;
  await world.deploy([writer('db', 'data', 'db', on(world, 1))]);
  const { nodeId, localVolumes } = taskOf(world, 'db') ?? {};
  await world.deploy([writer('postgres', 'data')]);
  t.like(taskOf(world, 'postgres'), { nodeId });
  t.is(taskOf(world, 'postgres')?.localVolumes?.uses[0]?.copyId, localVolumes?.uses[0]?.copyId);
  t.deepEqual(world.store.get('location', 'data')?.bindings, [
    { service: 'shop_postgres', slot: 1 },
  ]);
});

test('a release does not take a service from its host path while the migration is pending', async (t) => {
  const world = await StackFixture.start(1, undefined, true);
  await world.deploy([writer('db', '/srv/db', 'db', on(world, 0))]);
  const running = taskOf(world, 'db');
  const move = () =>
    world.deploy([writer('db', '/srv/db', 'db', on(world, 1))], { allowDestructive: true });
  const refused = await move();
  t.is(refused.state, 'failed');
  t.regex(refused.message, /host paths of service shop_db before all managers are upgraded/);
  t.is(taskOf(world, 'db'), running);
  world.cluster.migrate();
  t.like(await move(), { state: 'deployed' });
  t.is(taskOf(world, 'db')?.nodeId, world.cluster.hosts[1]?.id);
});

test('an undo returns the volume, also after a new leader and a superseded renaming', async (t) => {
  const { world } = t.context;
  await world.deploy([writer('db', 'data')]);
  await world.submit([writer('postgres', 'data')], { atomic: true });
  await world.cluster.run(STOP_MS / 2);
  t.regex((await waiting(world))?.[0]?.notice ?? '', /task of shop_db to exit, .* volume data$/);
  await world.submit([writer('pg', 'data'), spec('worker', 'slow')], {
    atomic: true,
    timeoutMs: 3000,
  });
  world.cluster.changeLeader();
  t.like(await world.untilEnded(), { kind: 'undo', state: 'deployed' });
  t.deepEqual([world.images(), sourceOf(world, 'db')], [{ db: 'db' }, 'data']);
});

/** Renames `db` in an atomic release that is still waiting for `worker`. */
async function beginRenaming(world: StackFixture): Promise<void> {
  await world.deploy([writer('db', 'data')]);
  await world.submit([writer('pg', 'data'), spec('worker', 'slow')], { atomic: true });
  await world.cluster.run(3 * STOP_MS);
}

test('an undo removes a renamed service, also if a superseded release has not changed it yet', async (t) => {
  const { world } = t.context;
  await beginRenaming(world);
  const needs = [{ service: 'shop_pg', on: 'shop_worker', until: 'healthy', isOptional: false }];
  const changed = [writer('pg', 'data', 'pg2'), spec('worker', 'slow')];
  await world.submit(changed, { atomic: true, needs });
  await world.submit(changed, { atomic: true, needs, timeoutMs: 3000, note: 'again' });
  t.like(await world.untilEnded(), { kind: 'undo', state: 'deployed' });
  t.deepEqual([world.images(), sourceOf(world, 'db')], [{ db: 'db' }, 'data']);
});

test('an undo does not return a service beside its successor that someone has changed', async (t) => {
  const { world } = t.context;
  await beginRenaming(world);
  await world.edit('pg', (current) => ({ ...current, labels: { ...current.labels, by: 'hand' } }));
  const edited = world.service('pg')?.spec ?? writer('pg', 'data');
  await world.submit([edited, spec('worker', 'slow')], { atomic: true, timeoutMs: 3000 });
  const { kind, warnings } = await world.untilEnded();
  t.deepEqual([kind, world.images()], ['undo', { pg: 'pg' }]);
  t.regex(warnings.join(), /shop_db is not rolled back: .* at the same time as shop_pg/);
});

test('a volume passes between two services that stay, without a removal', async (t) => {
  const { world } = t.context;
  await world.deploy([spec('a', 'a'), writer('b', 'data')]);
  const id = world.service('b')?.id;
  t.like(await world.deploy([writer('a', 'data'), spec('b', 'b')]), { state: 'deployed' });
  t.deepEqual([sourceOf(world, 'a'), world.service('b')?.id], ['data', id]);
});

test('a service that rolls itself back keeps its volume', async (t) => {
  const { world } = t.context;
  const update = { ...stopFirst, failureAction: 'rollback' };
  await world.deploy([writer('a', 'data')]);
  const failed = await world.deploy([spec('a', 'bad', { update }), writer('b', 'data')]);
  t.like(failed, { state: 'failed', failedService: 'shop_a' });
  t.deepEqual([world.images(), sourceOf(world, 'a')], [{ a: 'a' }, 'data']);
});

test('two services exchange their volumes, and an undo exchanges them again', async (t) => {
  const { world } = t.context;
  const sources = () => [sourceOf(world, 'a'), sourceOf(world, 'b')];
  await world.deploy([writer('a', 'one'), writer('b', 'two')]);
  t.like(await world.deploy([writer('a', 'two'), writer('b', 'one')]), {
    state: 'deployed',
    warnings: ['shop_a is removed and created again, so that shop_b can take over volume one'],
  });
  t.deepEqual(sources(), ['two', 'one']);
  await world.deploy([writer('a', 'one'), writer('b', 'two', 'bad')], { atomic: true });
  t.deepEqual([world.summary().at(-1), ...sources()], ['4 undo deployed', 'two', 'one']);
});

test('a service gives its volume to one that it depends on', async (t) => {
  const { world } = t.context;
  const needs = [{ service: 'shop_app', on: 'shop_db', until: 'healthy' }];
  await world.deploy([writer('app', 'data')]);
  await world.deploy([spec('app', 'app'), writer('db', 'data')], { needs });
  t.deepEqual([world.summary().at(-1), sourceOf(world, 'db')], ['2 deploy deployed', 'data']);
});

test('a writer on a node that is down is awaited, also after a cancellation', async (t) => {
  const { world } = t.context;
  const { cluster } = world;
  await world.deploy([writer('db', '/srv/data')]);
  const nodeId = taskOf(world, 'db')?.nodeId ?? '';
  await world.submit([writer('postgres', '/srv/data')]);
  await cluster.cutOff(nodeId);
  await cluster.run(3000);
  t.regex((await waiting(world))?.[0]?.notice ?? '', /is down: wait for the node, or remove it/);
  await world.api().cancel({ stack: STACK });
  await t.throwsAsync(world.submit([writer('pg', '/srv/data')]), { message: /may still write/ });
  await t.throwsAsync(world.submitRollback(), { message: /may still write/ });
  cluster.host(nodeId).repair();
  await cluster.run(2 * STOP_MS);
  t.like(await world.deploy([writer('pg', '/srv/data')]), { state: 'deployed' });
});

test('a left-over writer refuses a deployment, unless both services are declared', async (t) => {
  const { world, overlaps } = t.context;
  const added = (key: string, source: string, ...others: string[]) => ({
    changes: [{ action: 'create', name: `shop_${key}`, spec: writer(key, source) }],
    watched: [key, ...others].map((one) => `shop_${one}`),
  });
  world.cluster.ledger.untracked.add('/srv/data').add('/var/run/docker.sock');
  await world.deploy([writer('db', '/srv/data'), writer('proxy', '/var/run/docker.sock')]);
  await t.throwsAsync(world.submit([], added('pg', '/srv/data/pg/')), {
    message: /^cannot create service shop_pg: .* path \/srv\/data\/pg .* shop_db, .* --prune/,
  });
  await world.deploy([], added('agent', '/var/run/docker.sock'));
  await world.deploy([], added('backup', '/srv/data', 'db'));
  t.deepEqual([...overlaps], ['/var/run/docker.sock', '/srv/data']);
  overlaps.clear();
});

test("an unsupported client cannot unmount the volume for an image's VOLUME", async (t) => {
  const { world } = t.context;
  const source = anonymousVolumeSource(STACK, 'db', '/data');
  const current = { labels: LIFECYCLE_LABELS };
  await world.deploy([writer('db', source, 'db', current)]);
  await t.throwsAsync(world.submit([spec('db', 'db')]), {
    message: /shop_db: it would restart without its data in \/data, .* upgrade the client/,
  });
  t.is(sourceOf(world, 'db'), source);
  // A current client keeps the labels when the image no longer has the VOLUME.
  t.like(await world.deploy([spec('db', 'db', current)]), { state: 'deployed' });
  t.like(await world.deploy([spec('db', 'other')]), { state: 'deployed' });
});

test("a temporary stack mounts another stack's volume only if it is external", async (t) => {
  const { world } = t.context;
  const other = { ...writer('db', 'live'), name: 'prod_db', labels: { [STACK_LABEL]: 'prod' } };
  await world.client.create('service', other);
  const [own, expiresInMs] = [writer('db', 'live'), 60_000];
  const message = /volume live belongs to another stack/;
  await t.throwsAsync(world.submit([own], { expiresInMs }), { message });
  const changes = [{ action: 'create', name: own.name, spec: own }];
  const request = CheckDeploymentRequest.fromPartial({
    stack: STACK,
    deployment: { changes, expiresInMs },
  });
  t.regex((await world.api().check(request)).refusals.join(), message);
  const scope = [{ prefixes: ['shop_'], labels: [] }];
  const stranger = world.api({ ...SOCKET_CALLER, role: 'operator', scope, mayUseHosts: false });
  t.deepEqual(await stranger.check(request), { refusals: [], warnings: [], facts: undefined });
  const mounts = [{ type: 'volume', source: 'live', target: '/data' }];
  t.truthy(
    await world.submit([spec('db', 'slow', { task: { container: { mounts } } })], { expiresInMs }),
  );
});

for (const source of ['old', '/srv/old']) {
  test(`a rollback starts no service on the missing ${source} unless it is asked to`, async (t) => {
    const { world } = t.context;
    await world.deploy([writer('db', source)]);
    await world.deploy([writer('db', 'new')]);
    world.cluster.removeSource(source);
    await t.throwsAsync(world.submitRollback(), { message: /no longer exists.*--allow-empty/ });
    const preview = await world.submitRollback(1, SOCKET_CALLER, true);
    t.regex(preview.release?.release?.warnings.join() ?? '', /would be refused/);
    // The operator gives up the data, and creates an empty directory for a bind.
    world.cluster.ledger.untracked.add(source);
    const plan = { $case: 'rollback', value: { allowEmptyVolumes: true } } as const;
    await world
      .api()
      .create(CreateReleaseRequest.fromPartial({ stack: STACK, timeoutMs: 9000, plan }));
    for (const { disk } of world.cluster.hosts) disk.missingPaths.clear();
    await world.untilEnded();
    t.is(sourceOf(world, 'db'), source);
  });
}

test('an undo restores the other services and fails if an earlier volume is gone', async (t) => {
  const { world } = t.context;
  await world.deploy([writer('db', 'old'), spec('web', 'web:1')]);
  world.cluster.removeSource('old');
  const undo = await world.deploy([writer('db', 'new'), spec('web', 'bad')], { atomic: true });
  t.like(undo, { kind: 'undo', state: 'failed' });
  t.regex(undo.message, /^shop_db is not rolled back: volume old no longer exists/);
  await world.cluster.run(2 * STOP_MS);
  t.deepEqual([world.images().web, sourceOf(world, 'db')], ['web:1', 'new']);
});

test('a rollback stops no service in favor of a node that is down', async (t) => {
  const { world } = t.context;
  const stack = (index: number, source: string) => [
    writer('db', source, 'db', on(world, index)),
    spec('web', `web:${index}`, on(world, index)),
  ];
  await world.deploy(stack(0, 'old'));
  await world.deploy(stack(1, 'new'));
  await world.cluster.cutOff('n0');
  await t.throwsAsync(world.submitRollback(), {
    message: /^cannot update service shop_db: volume old is on .*, which is down[^\n]*$/,
  });
  t.deepEqual(
    (await world.submitRollback(1, SOCKET_CALLER, true)).release?.release?.warnings[1],
    'shop_web: no available node meets the earlier placement constraints, so the current ones are kept',
  );
});

test('an update that lacks ready replicas shows why, until a release allows downtime', async (t) => {
  const { world } = t.context;
  const members = (image: string) => [
    writer('db', 'data-{{.Task.Slot}}', image, {
      mode: { $case: 'replicated', value: { replicas: 2 } },
      update: { ...stopFirst, failureAction: 'continue' },
    }),
  ];
  const serving = () => world.ready('db').length;
  await world.deploy(members('db:1'));
  await world.submit(members('bad'));
  await world.cluster.run(4 * STOP_MS);
  t.regex((await waiting(world))?.[0]?.notice ?? '', /waiting for more ready .*--allow-downtime/);
  t.is(serving(), 1);
  await world.submit([], { changes: [], watched: ['shop_db'], allowDowntime: true });
  await world.cluster.run(4 * STOP_MS);
  t.is(serving(), 0);
});
