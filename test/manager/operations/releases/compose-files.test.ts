// Tests how releases store, protect and remove their Compose files and variables.

import anyTest, { type TestFn } from 'ava';
import { redact } from '../../../../manager/api/control/reads/redact.ts';
import { toStoreObject } from '../../../../manager/store/tables.ts';
import { type Caller, SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import { StackSource } from '../../../../shared/gen/shoal/v1/releases.ts';
import { MAX_SOURCE_BYTES } from '../../../../shared/project/steps/release-limits.ts';
import { STACK } from '../../../sim/operations/client.ts';
import { StackFixture, spec } from '../../../sim/operations/scripts/stack.ts';

const test = anyTest as TestFn<StackFixture>;
test.beforeEach(async (t) => {
  t.context = await StackFixture.start();
});
test.afterEach.always((t) => t.deepEqual(t.context.cluster.violations, []));

const sourceWith = (text: string, password = 'hunter2') =>
  StackSource.fromPartial({
    files: { roots: ['compose.yaml'], files: { 'compose.yaml': text } },
    variables: { PASSWORD: password },
  });
const user = (role: Caller['role'], prefix: string): Caller => ({
  ...SOCKET_CALLER,
  ...{ name: 'ann', role, way: 'token', mayUseHosts: false },
  scope: [{ prefixes: [prefix], labels: [] }],
});
const services = (web: string) => [spec('db', 'db:1'), spec('web', web)];

async function stored(world: StackFixture, caller?: Caller): Promise<string | undefined> {
  const request = { stack: STACK, number: 0, withSpecs: false, withSource: true };
  const source = (await world.api(caller).list(request)).releases[0]?.source;
  return source && `${source.files?.files['compose.yaml']} ${source.variables.PASSWORD}`;
}

test('only a user who can change the whole stack stores or reads its files and variables', async (t) => {
  const world = t.context;
  const [team, partial] = [user('operator', 'shop_'), user('operator', 'shop_web')];
  await world.deploy(services('web:1'), { source: sourceWith('one'), caller: team });
  t.is(await stored(world, team), 'one hunter2');
  for (const caller of [user('viewer', 'shop_'), partial, user('operator', 'blog_')])
    t.is(await stored(world, caller), undefined);
  const request = { stack: STACK, number: 0, withSpecs: false, withSource: true };
  t.true((await world.api(partial).list(request)).releases[0]?.isSourceWithheld);
  t.false((await world.api(team).list(request)).releases[0]?.isSourceWithheld);
  const records = [...world.store.all('releaseSpec')];
  t.notRegex(JSON.stringify(records), /hunter2/);
  t.notRegex(
    JSON.stringify(records.map((one) => redact(toStoreObject('releaseSpec', one)))),
    /compose\.yaml/,
  );

  await world.deploy([spec('web', 'web:2')], {
    source: sourceWith('two'),
    caller: partial,
    keeps: true,
  });
  t.deepEqual([world.images().web, await stored(world)], ['web:2', undefined]);
});

test('an undo restores the earlier files, and files and variables leave with their releases', async (t) => {
  const world = t.context;
  const secrets = () => [...world.store.all('secret')];
  await world.deploy(services('web:1'), { source: sourceWith('one') });
  await world.deploy(services('web:2'), { source: sourceWith('two') });
  t.is(secrets().length, 1);
  await world.deploy(services('bad'), { source: sourceWith('three', 'other'), atomic: true });
  t.deepEqual([await stored(world), secrets().length], ['two hunter2', 2]);

  world.cluster.rollbackTargets = 1;
  await world.api().prune({ stack: STACK, keep: 1 });
  const records = [...world.store.all('releaseSpec')].filter(({ source }) => source);
  t.deepEqual([records.length, secrets().length], [1, 1]);
  await world.client.remove('secret', secrets()[0]?.id ?? '');
  t.is(await stored(world), undefined);
});

test('a source is refused if it is too large or incomplete', async (t) => {
  const world = t.context;
  const submit = (source: StackSource) => world.submit(services('web:1'), { source });
  await t.throwsAsync(submit(sourceWith('x'.repeat(MAX_SOURCE_BYTES))), {
    message: /exceed 480 KiB/,
  });
  await t.throwsAsync(submit(StackSource.create()), { message: /at least one root/ });
  t.is(world.store.count('secret'), 0);
});
