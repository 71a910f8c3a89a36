// Tests who is allowed to copy which data with `--keep-data`.

import anyTest from 'ava';
import { authorOf } from '../../../../manager/operations/releases/changes.ts';
import { updateAction } from '../../../../manager/store/tables.ts';
import { type Caller, SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import { CreateReleaseRequest } from '../../../../shared/gen/shoal/v1/releases.ts';
import { STACK } from '../../../sim/operations/client.ts';
import { carryTests, KEEP, refusalsOf, sourcesOf, untilReady, writer } from './carry-fixture.ts';

const test = carryTests(anyTest);

const operator = (...prefixes: string[]): Caller => ({
  ...SOCKET_CALLER,
  ...{ name: 'ann', role: 'operator', way: 'token', mayUseHosts: false },
  scope: prefixes.length > 0 ? [{ prefixes, labels: [] }] : [],
});
const TEAM = operator('shop_');
const NEEDS_HOSTS = /cannot be copied: .* the "hosts" permission/;
const FOREIGN = /cannot be copied: .* not allowed to use volume "old"/;

for (const [title, from, to, caller, message] of [
  ['from a host path', '/srv/old', 'shop_new', TEAM, NEEDS_HOSTS],
  ['from a host path, without a scope', '/srv/old', 'new', operator(), NEEDS_HOSTS],
  [
    'to a template that expands to a host path',
    'old',
    '{{.Service.Labels.path}}',
    operator(),
    NEEDS_HOSTS,
  ],
  ['from a volume of another team', 'old', 'shop_new', TEAM, FOREIGN],
  [
    'from a volume of another team, with the hosts permission',
    'old',
    'shop_new',
    { ...TEAM, mayUseHosts: true },
    FOREIGN,
  ],
] as const) {
  test(`an operator cannot copy data ${title}`, async (t) => {
    const { world } = t.context;
    await world.deploy([writer('db', from)]);
    const next = writer('db', to, { labels: { path: '/srv/new' } });
    t.regex(await refusalsOf(world, next, caller), message);
    for (const allowDestructive of [false, true])
      await t.throwsAsync(world.submit([next], { keepData: true, allowDestructive, caller }), {
        code: 'permission-denied',
        message,
      });
    t.deepEqual([world.history().length, sourcesOf(world)], [1, [from]]);
  });
}

test('an operator learns nothing about the state of a volume that is outside the scope', async (t) => {
  const { world } = t.context;
  await world.deploy([writer('db', 'old')]);
  const refusals = () => refusalsOf(world, writer('db', 'shop_new'), TEAM);
  const before = await refusals();
  t.regex(before, FOREIGN);
  await world.cluster.cutOff(world.ready('db')[0]?.nodeId ?? '');
  await world.cluster.run(3_000);
  t.regex(await refusalsOf(world, writer('db', 'shop_new')), /has it, and is down/);
  t.is(await refusals(), before);
});

test('an operator learns nothing about a target that is outside the scope', async (t) => {
  const { world, files } = t.context;
  await world.deploy([writer('db', 'shop_old')]);
  const refusals = () => refusalsOf(world, writer('db', 'other'), TEAM);
  const before = await refusals();
  files.writes.set(`${world.ready('db')[0]?.nodeId} other`, 1);
  t.regex(await refusalsOf(world, writer('db', 'other')), /already has other data/);
  t.is(await refusals(), before);
});

test('an operator copies between the volumes of the scope, also in an undo and a rollback', async (t) => {
  const { world } = t.context;
  const options = { ...KEEP, caller: TEAM };
  await world.deploy([writer('db', 'shop_old')]);
  await world.deploy([writer('db', 'shop_new', {}, 'bad:1')], { ...options, atomic: true });
  t.deepEqual([world.summary().at(-1), world.history()[0]?.carries.length], ['3 undo deployed', 1]);
  t.like(await world.deploy([writer('db', 'shop_new')], options), { state: 'deployed' });
  await world.client.rollBack({ to: 1, ...options });
  t.deepEqual([(await world.untilEnded()).state, sourcesOf(world)], ['deployed', ['shop_old']]);
});

test('a rollback and its preview refuse the copy of a host path', async (t) => {
  const { world } = t.context;
  await world.deploy([writer('db', 'shop_old')]);
  await world.deploy([writer('db', '/srv/new')], KEEP);
  const plan = { $case: 'rollback', value: { to: 1, dryRun: true } } as const;
  const request = CreateReleaseRequest.fromPartial({ stack: STACK, plan, ...KEEP });
  for (const caller of [TEAM, { ...TEAM, role: 'viewer' } as const]) {
    const { refusals, facts } = await world.cluster.finish(world.api(caller).create(request));
    t.regex(refusals.join(), NEEDS_HOSTS);
    t.true(facts?.deniedSources.includes('/srv/new'));
  }
  await t.throwsAsync(world.client.rollBack({ to: 1, ...KEEP, caller: TEAM }), {
    message: NEEDS_HOSTS,
  });
});

test('the undo of an operator copies nothing to a host path', async (t) => {
  const { world, files } = t.context;
  await world.deploy([writer('db', '/srv/old')]);
  await world.deploy([writer('db', 'shop_new', {}, 'bad:1')], KEEP);
  const next = writer('db', 'shop_new', { labels: { again: '' } }, 'bad:1');
  await world.deploy([next], { atomic: true, caller: TEAM });
  const [undo] = world.history();
  t.deepEqual([undo?.kind, undo?.carries], ['undo', []]);
  t.regex(undo?.warnings.join() ?? '', NEEDS_HOSTS);
  // The warning reports that the later writes stay in the volume.
  await world.cluster.run(2_000);
  // The deployment has given up the writes in the first volume.
  files.lost.length = 0;
});

test('an anonymous source is authorized as the volume that its last task has', async (t) => {
  const { world } = t.context;
  await world.deploy([writer('db', 'old')]);
  await world.client.update('shop_db', () => writer('db', '', {}, 'slow'));
  await t.throwsAsync(world.submit([writer('db', 'shop_new')], { ...KEEP, caller: TEAM }), {
    message: FOREIGN,
  });
});

test('a stored carry that its author is not allowed to make fails before its final pass', async (t) => {
  const { world, files } = t.context;
  await world.deploy([writer('db', '/srv/old')]);
  await world.submit([writer('db', 'shop_new')], KEEP);
  const [release] = world.history();
  if (release === undefined) return t.fail();
  const unauthorized = updateAction('release', { ...release, author: authorOf(TEAM) });
  await world.cluster.finish(world.cluster.requireLeader().writer.write([unauthorized]));
  const { state, message } = await world.untilEnded();
  await untilReady(world);
  t.deepEqual([state, sourcesOf(world), files.writes.size], ['failed', ['/srv/old'], 1]);
  t.regex(message, /the "hosts" permission/);
});
