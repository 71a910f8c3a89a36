import test from 'ava';
import { AVAILABILITY_GROUP_LABEL } from '../../../../shared/labels/names.ts';
import { STACK } from '../../../sim/operations/client.ts';
import { StackFixture, spec } from '../../../sim/operations/scripts/stack.ts';

const stopFirst = { parallelism: 1, order: 'stop-first', monitorNs: 1e8 };
const KEYS = ['db1', 'db2', 'db3'];

function members(images: readonly string[], isGrouped = true) {
  const labels = isGrouped ? { [AVAILABILITY_GROUP_LABEL]: 'db' } : {};
  return KEYS.map((key, i) =>
    spec(key, images[i] ?? images[0] ?? '', { update: stopFirst, rollback: stopFirst, labels }),
  );
}

const need = (service: string, on: string) => ({
  service: `${STACK}_${service}`,
  on: `${STACK}_${on}`,
  until: 'healthy',
  isOptional: false,
});
const needs = [need('db2', 'db1'), need('db3', 'db2')];

/** Returns a function that reports the fewest ready members since this call. */
function watch(world: StackFixture): () => number {
  let fewest = KEYS.length;
  world.store.onCommit(() => {
    fewest = Math.min(fewest, KEYS.flatMap((key) => world.ready(key)).length);
  });
  return () => fewest;
}

test('members that depend on each other are created and updated in turn', async (t) => {
  const world = await StackFixture.start();
  t.like(await world.deploy(members(['v1']), { needs }), { state: 'deployed' });
  const fewest = watch(world);
  await world.submit(members(['v2']), { needs });
  t.like(await world.untilEnded(60_000), { state: 'deployed' });
  t.deepEqual([fewest(), world.cluster.violations], [2, []]);
});

test('a broken member is repaired before the members that it depends on', async (t) => {
  const world = await StackFixture.start();
  await world.deploy(members(['v1', 'v1', 'slow']), { needs, timeoutMs: 3_000 });
  const fewest = watch(world);
  await world.submit(members(['v2']), { needs });
  t.like(await world.untilEnded(60_000), { state: 'deployed' });
  t.deepEqual([fewest(), world.cluster.violations], [2, []]);
});

test('a release that adds the group with a new image, and its rollback, stop one member at a time', async (t) => {
  const world = await StackFixture.start();
  await world.deploy(members(['v1'], false));
  const fewest = watch(world);
  await world.submit(members(['v2']));
  t.like(await world.untilEnded(60_000), { state: 'deployed' });
  t.like(await world.rollBack(), { state: 'deployed' });
  t.deepEqual([fewest(), world.images()], [2, { db1: 'v1', db2: 'v1', db3: 'v1' }]);
});

test('an atomic release with a broken image stops only the first member', async (t) => {
  const world = await StackFixture.start();
  await world.deploy(members(['v1']));
  const fewest = watch(world);
  await world.submit(members(['bad']), { atomic: true });
  t.like(await world.untilEnded(60_000), { kind: 'undo', state: 'deployed' });
  t.deepEqual([fewest(), world.cluster.violations], [2, []]);
});

test('a release or its rollback replaces several members only with allowDowntime', async (t) => {
  const world = await StackFixture.start();
  const labels = { [AVAILABILITY_GROUP_LABEL]: 'db' };
  const group = (keys: string) => [...keys].map((key) => spec(key, 'v1', { labels }));
  const checked = { allowDestructive: false };
  const together = (names: string) => ({ message: new RegExp(`${names} .* would stop together`) });
  await world.deploy(group('abc'), checked);
  await t.throwsAsync(world.submit(group('xyc'), checked), together('shop_a, shop_b'));
  await world.deploy(group('xbc'), checked);
  await world.deploy(group('xyc'), checked);

  await t.throwsAsync(world.client.rollBack({ to: 1, ...checked }), together('shop_x, shop_y'));
  const preview = await world.client.rollBack({ to: 1, dryRun: true, ...checked });
  t.regex(preview.release?.release?.warnings.join() ?? '', /would be refused: .* stop together/);
  await world.client.rollBack({ to: 1, allowDowntime: true, ...checked });
  t.like(await world.untilEnded(), { state: 'deployed', rollbackTo: 1 });

  t.like(
    await world.deploy(group('xyc')),
    { state: 'deployed' },
    'a request without allowDestructive',
  );
  t.like(await world.deploy(group('c'), checked), { state: 'deployed' }, 'the group only shrinks');
});
