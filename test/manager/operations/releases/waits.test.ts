// Tests what a release waits for, with the default monitor period and on simulated time.

import test from 'ava';
import { withCulprit } from '../../../../manager/operations/releases/culprit.ts';
import { removedFailure } from '../../../../manager/operations/releases/step.ts';
import { releaseFailed } from '../../../../manager/problems/services.ts';
import type { Release } from '../../../../shared/gen/shoal/v1/objects.ts';
import { CreateReleaseRequest } from '../../../../shared/gen/shoal/v1/releases.ts';
import { STACK } from '../../../sim/operations/client.ts';
import { StackFixture, spec } from '../../../sim/operations/scripts/stack.ts';

const MONITOR_MS = 5_000;
const update = { parallelism: 1, order: 'start-first' };
const service = (key: string, image: string) => spec(key, image, { update, rollback: update });
const need = (key: string, on: string) => ({
  service: `shop_${key}`,
  on: `shop_${on}`,
  until: 'healthy',
});
const periodsOf = ({ finishedAtMs, meta }: Release) =>
  Math.floor((finishedAtMs - (meta?.createdAtMs ?? 0)) / MONITOR_MS);

const KEYS = [...'abcdefghij'];
const chain = (version: number) => KEYS.map((key) => service(key, `${key}:${version}`));
const needs = KEYS.slice(1).map((key, index) => need(key, KEYS[index] ?? ''));

test('a chain of services has one monitor period, and its rollback has none', async (t) => {
  const world = await StackFixture.start();
  await world.deploy(chain(1), { needs });
  const updated = await world.deploy(chain(2), { needs });
  const back = await world.rollBack();
  t.deepEqual([updated.state, periodsOf(updated)], ['deployed', 1]);
  t.deepEqual([back.state, periodsOf(back)], ['deployed', 0]);
  t.deepEqual(
    back.verdict?.inputs.filter(({ result }) => result !== 'applied'),
    [],
  );
  t.deepEqual(world.cluster.violations, []);
});

test('a dependency that crashes after its dependents have started fails the release', async (t) => {
  const world = await StackFixture.start();
  await world.deploy(chain(1), { needs });
  await world.submit(chain(2), { needs, atomic: true });
  await world.cluster.until('the update of the last service', () => world.images().j === 'j:2');
  for (const { tasks } of world.cluster.hosts)
    tasks.kill(({ spec }) => spec?.container?.image === 'a:2');
  const undo = await world.untilEnded();
  t.like(world.history()[1], { state: 'failed', failedService: 'shop_a' });
  t.deepEqual([undo.state, periodsOf(undo), world.images().j], ['deployed', 0, 'j:1']);
});

/** Deploys only a change of `web`, as the client does, and returns the newest release when all have ended. */
async function changeWeb(world: StackFixture, image: string, isDependent = false) {
  const changes = [{ action: 'update', name: 'shop_web', spec: service('web', image) }];
  const watched = ['shop_web', 'shop_db'];
  const value = { changes, watched, needs: isDependent ? [need('web', 'db')] : [], atomic: false };
  const plan = { $case: 'deployment', value } as const;
  await world
    .api()
    .create(CreateReleaseRequest.fromPartial({ stack: STACK, timeoutMs: 20_000, plan }));
  return world.untilEnded(60_000);
}

for (const isDependent of [false, true]) {
  test(`an unchanged ${isDependent ? 'dependency' : 'service'} whose node is down causes only a warning`, async (t) => {
    const world = await StackFixture.start();
    const [node] = [...world.store.all('node')];
    const placement = { constraints: [`node.id==${node?.id}`] };
    await world.deploy([spec('db', 'db:1', { task: { placement } }), service('web', 'web:1')]);
    world.cluster.host(node?.id ?? '').die();
    await world.cluster.until('the loss of db', () => world.ready('db').length === 0);
    await world.cluster.run(30_000);
    const { state, warnings } = await changeWeb(world, 'web:2', isDependent);
    t.deepEqual([state, world.images().web], ['deployed', 'web:2']);
    t.regex(warnings.join(), /^shop_db is unchanged, and was not ready when the release ended/);
  });
}

test('the problem of a release stops naming an obstacle that has gone', async (t) => {
  const world = await StackFixture.start();
  const nodes = [...world.store.all('node')];
  for (const { id } of nodes) await world.client.drain(id);
  await world.deploy([spec('web', 'web:1')], { timeoutMs: 1000 });
  const cause = () => releaseFailed(world.store, world.history()).cause ?? '';
  t.regex(cause(), /^release 1 failed: services not ready/);
  for (const { id } of nodes) await world.client.activate(id);
  await world.cluster.until('a task', () => world.ready('web').length === 1);
  t.is(cause(), 'release 1 failed, but shop_web has started since');
});

test('an unchanged service still fails a release if its spec has never worked', async (t) => {
  const world = await StackFixture.start();
  await world.deploy([service('web', 'web:1')]);
  await world.deploy([service('db', 'bad'), service('web', 'web:1')], { timeoutMs: 2000 });
  t.like(await changeWeb(world, 'web:2'), { state: 'failed', failedService: 'shop_db' });
});

test('withCulprit() selects a task of the changed service behind an unchanged proxy', async (t) => {
  const world = await StackFixture.start();
  const needs = [need('proxy', 'web')];
  const all = await world.deploy(
    ['worker', 'web', 'proxy'].map((key) => spec(key, key)),
    { needs },
  );
  const services = all.services.map((one) =>
    one.name === 'shop_proxy' ? { ...one, applied: 0 } : one,
  );
  const failure = removedFailure('shop_proxy');
  t.is(withCulprit(world.store, all, failure), failure);
  t.like(withCulprit(world.store, { ...all, services }, failure), {
    service: 'shop_proxy',
    taskId: world.ready('web')[0]?.id,
  });
});
