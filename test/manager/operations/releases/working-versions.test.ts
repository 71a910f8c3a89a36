// Checks which version new tasks get after a failed update, with the real control plane and loops on fake hosts.
import anyTest, { type TestFn } from 'ava';
import { describeFallback } from '../../../../manager/safety/working-version.ts';
import { updateAction } from '../../../../manager/store/tables.ts';
import { type Service, VolumeReplacement } from '../../../../shared/gen/shoal/v1/objects.ts';
import { withReplicas } from '../../../../shared/model/service/replicas.ts';
import { StackFixture, spec } from '../../../sim/operations/scripts/stack.ts';
import type { SpecOptions } from '../../../sim/operations/specs.ts';

const test = anyTest as TestFn<StackFixture>;
test.beforeEach(async (t) => {
  t.context = await StackFixture.start();
});
test.afterEach.always((t) => t.deepEqual(t.context.cluster.violations, []));

const AUTOSCALED = { 'autoscale.max': '9', 'autoscale.pids': '50' };
const stopFirst = { parallelism: 1, order: 'stop-first', monitorNs: 1e8 };
const web = (version: string, more: SpecOptions = {}) =>
  spec('web', `web:${version}`, { replicas: 1, ...more });
const scaled = (version: string, more: SpecOptions = {}) =>
  web(version, { labels: AUTOSCALED, update: stopFirst, ...more });
const DATA = {
  task: {
    placement: { constraints: ['node.id==n1'] },
    container: { mounts: [{ type: 'volume', source: 'd', target: '/d' }] },
  },
};

const serviceOf = (world: StackFixture) => world.service('web') as Service;
const fallbackOf = (world: StackFixture) => describeFallback(world.store, serviceOf(world));

async function imagesAt(world: StackFixture, replicas?: number): Promise<string[]> {
  if (replicas !== undefined) await world.edit('web', (live) => withReplicas(live, replicas));
  await world.cluster.run(3000);
  return world.ready('web').map((task) => task.spec?.container?.image ?? '');
}

test('added replicas get the version from before several failed updates', async (t) => {
  const world = t.context;
  for (const version of ['1', 'bad', 'bad2']) await world.deploy([web(version)]);
  t.deepEqual(await imagesAt(world, 3), ['web:1', 'web:1', 'web:1']);
  t.is(serviceOf(world).updateStatus?.state, 'paused');
  t.like(await world.deploy([web('2', { replicas: 3 })]), { state: 'deployed' });
  t.deepEqual(await imagesAt(world, 4), Array(4).fill('web:2'));
  t.is(serviceOf(world).workingVersion, undefined);
});

test('a replica returns to the working version only if the new image is lost with its node', async (t) => {
  const world = t.context;
  const digest = `sha256:${'ab'.repeat(32)}`;
  await world.deploy([web('1', { update: stopFirst })]);
  await world.deploy([web(`bad@${digest}`, { update: stopFirst })]);
  t.deepEqual(await imagesAt(world), []);
  t.regex(fallbackOf(world)?.text ?? '', /^only added replicas of shop_web use /);

  await world.cluster.cutOff('n1');
  const builder = world.store.get('node', 'n1');
  if (builder?.description === undefined) return t.fail();
  const description = {
    ...builder.description,
    images: { unpublished: [digest], disposable: [], stored: [], failedCopies: [] },
  };
  world.cluster.commit('test', [updateAction('node', { ...builder, description })]);
  await world.cluster.run(40_000);
  t.deepEqual(await imagesAt(world), ['web:1']);
  t.is(serviceOf(world).updateStatus?.state, 'paused');
});

test('an autoscaled service returns to the working version, also from zero', async (t) => {
  const world = t.context;
  await world.deploy([scaled('1')]);
  const { state, warnings } = await world.deploy([scaled('bad')]);
  t.is(state, 'failed');
  t.deepEqual(warnings, ['new tasks of shop_web use the version from before the failed update']);
  t.deepEqual(await imagesAt(world), ['web:1']);
  t.deepEqual(await imagesAt(world, 0), []);
  t.deepEqual(await imagesAt(world, 2), ['web:1', 'web:1']);
  t.like(await world.deploy([scaled('bad', { replicas: 2 })]), { state: 'failed' });
  t.deepEqual(await imagesAt(world), ['web:1', 'web:1']);
});

test('an automatic rollback to a broken version ends with the working version', async (t) => {
  const world = t.context;
  await world.deploy([scaled('1')]);
  await world.deploy([scaled('bad', { rollback: stopFirst })]);
  await world.deploy([scaled('bad2', { update: { ...stopFirst, failureAction: 'rollback' } })]);
  t.deepEqual(await imagesAt(world), ['web:1']);
  t.is(serviceOf(world).updateStatus?.state, 'rollback_paused');
});

test('a version that never starts gives up its slot when the release times out', async (t) => {
  const world = t.context;
  await world.deploy([scaled('1')]);
  t.like(await world.deploy([scaled('slow')], { timeoutMs: 2000 }), { state: 'failed' });
  t.deepEqual(await imagesAt(world), ['web:1']);
});

test('a version that has never worked is no fallback', async (t) => {
  const world = t.context;
  for (const version of ['bad', 'bad2']) await world.deploy([scaled(version)]);
  t.is(serviceOf(world).workingVersion, undefined);
});

test('the old version does not start after a pre_start step', async (t) => {
  const world = t.context;
  await world.deploy([scaled('1')]);
  const preStart = { steps: [{ image: 'migrate:1' }] };
  const { warnings } = await world.deploy([scaled('bad', { preStart })]);
  t.regex(warnings.join(), /shop_web has no working task.*a migration has run since.*rollback/);
  t.deepEqual(await imagesAt(world, 2), []);
});

test('the old version does not start after a migration of the release', async (t) => {
  const world = t.context;
  const needs = [{ service: 'shop_web', on: 'shop_migrate', until: 'completed' }];
  await world.deploy([scaled('1')]);
  await world.deploy([spec('migrate', 'job:1'), scaled('bad')], { needs });
  t.regex(fallbackOf(world)?.text ?? '', /a migration has run since/);
  t.deepEqual(await imagesAt(world), []);
});

test('the old image does not start on data that only the new image has used', async (t) => {
  const world = t.context;
  await world.deploy([scaled('1', DATA)]);
  await world.deploy([scaled('bad', DATA)]);
  t.regex(fallbackOf(world)?.text ?? '', /may have converted it/);
  t.deepEqual(await imagesAt(world), []);
});

test('the old version does not start on replaced data', async (t) => {
  const world = t.context;
  await world.deploy([scaled('1', DATA)]);
  await world.deploy([scaled('slow', DATA)], { timeoutMs: 2000 });
  t.deepEqual(await imagesAt(world), ['web:1']);
  const service = serviceOf(world);
  const textOf = (changed: Partial<Service>) =>
    describeFallback(world.store, { ...service, ...changed })?.text ?? '';
  t.regex(textOf({ carriedSpecVersion: service.specVersion }), /data has been replaced/);
  t.regex(textOf({ spec: scaled('slow') }), /data has been replaced/);
  const cluster = world.store.cluster();
  const startedAtMs = service.workingVersion?.sinceMs ?? 0;
  const done = { phase: 'done', startedAtMs, volumes: [{ volume: 'd' }] };
  const volumeReplacements = [VolumeReplacement.fromPartial(done)];
  if (cluster)
    world.cluster.commit('test', [updateAction('cluster', { ...cluster, volumeReplacements })]);
  t.regex(textOf({}), /data has been replaced/);
});

test('the plan is told which autoscaled services keep their count', async (t) => {
  const world = t.context;
  for (const version of ['1', '2']) await world.deploy([scaled(version)]);
  await imagesAt(world, 3);
  const { facts } = await world.client.rollBack({ dryRun: true, allowDestructive: false });
  t.deepEqual(facts?.keptCounts, ['shop_web']);
});
