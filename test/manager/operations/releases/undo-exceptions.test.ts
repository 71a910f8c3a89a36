// Tests which failed releases are rolled back by default, and which of their changes stay.

import test from 'ava';
import { valuesActions } from '../../../../manager/model/services/stack-values.ts';
import { withRotatedPasswords } from '../../../../manager/operations/releases/rotated-passwords.ts';
import { type Release, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { StackValues } from '../../../../shared/gen/shoal/v1/releases.ts';
import { StackFixture, spec } from '../../../sim/operations/scripts/stack.ts';

const DEFAULT = { atomic: undefined };
const heldOf = ({ verdict }: Release) =>
  verdict?.inputs.flatMap((one) => (one.result === 'held' ? `${one.service} ${one.names}` : []));

test('a failure is rolled back by default once the stack has a working version', async (t) => {
  const world = await StackFixture.start();
  await world.deploy([spec('web', 'bad:1')], DEFAULT);
  await world.deploy([spec('web', 'bad:2')], DEFAULT);
  t.deepEqual(world.images(), { web: 'bad:2' });
  await world.deploy([spec('web', 'web:3')], DEFAULT);
  await world.deploy([spec('web', 'bad:4')], DEFAULT);
  t.deepEqual(world.images(), { web: 'web:3' });
  t.deepEqual(world.summary().slice(2), [
    '3 deploy deployed',
    '4 deploy failed',
    '5 undo deployed',
  ]);
});

test('a service that works is rolled back even if no release has succeeded', async (t) => {
  const world = await StackFixture.start();
  await world.client.start(spec('web', 'web:1'));
  await world.deploy([spec('web', 'bad')], DEFAULT);
  t.deepEqual(world.images(), { web: 'web:1' });
});

test('a manual rollback after an undo does not go back any further', async (t) => {
  const world = await StackFixture.start();
  for (const image of ['web:1', 'web:2', 'bad']) await world.deploy([spec('web', image)], DEFAULT);
  t.like(await world.rollBack(), { kind: 'rollback', rollbackTo: 2, state: 'deployed' });
  t.like(await world.rollBack(), { rollbackTo: 1 });
});

const database = (key: string, image: string) =>
  spec(key, image, {
    task: { container: { mounts: [{ type: 'volume', source: 'shop_data', target: '/files' }] } },
  });

for (const [from, to, key, isKept] of [
  ['mariadb:10.11', 'mariadb:11.4', 'db', true],
  ['mariadb:11.4', 'mariadb:11.8', 'db', true],
  ['mariadb:10.11', 'mariadb:11.4', 'renamed', true],
  ['mariadb:11.4.1', 'mariadb:11.4.2', 'db', false],
  ['postgres:17.1', 'postgres:17.2', 'db', false],
  ['wiki:1', 'wiki:2', 'db', false],
] as const) {
  test(`an undo ${isKept ? 'keeps' : 'reverts'} the change from ${from} to ${to} as ${key}`, async (t) => {
    const world = await StackFixture.start();
    await world.deploy([database('db', from), spec('web', 'web:1')]);
    const needs = [{ service: 'shop_web', on: `shop_${key}`, until: 'healthy' }];
    const undo = await world.deploy([database(key, to), spec('web', 'bad')], { ...DEFAULT, needs });
    t.like(undo, { kind: 'undo', state: 'deployed' });
    t.deepEqual(world.images(), { ...(isKept ? { [key]: to } : { db: from }), web: 'web:1' });
    t.deepEqual(heldOf(undo), isKept ? [`shop_${key} ${to}`] : []);
    t.deepEqual(world.cluster.violations, []);
  });
}

test('an undo fails if the database that it keeps does not start', async (t) => {
  const world = await StackFixture.start();
  await world.deploy([database('db', 'mariadb:10.11')]);
  const undo = await world.deploy([database('db', 'mariadb:11.4-bad')], DEFAULT);
  t.like(undo, { kind: 'undo', state: 'failed' });
  t.regex(undo.warnings.join(), /shop_db is not rolled back, because mariadb:11.4-bad may have/);
});

test('an undo reverts a database whose new image no node can run', async (t) => {
  const world = await StackFixture.start();
  await world.deploy([database('db', 'mariadb:10.11')]);
  const { behaviorOf } = world.cluster;
  world.cluster.behaviorOf = (task) =>
    task.spec?.container?.image === 'mariadb:99'
      ? { ...behaviorOf(task), end: { state: TaskState.REJECTED, afterMs: 0 } }
      : behaviorOf(task);
  t.like(await world.deploy([database('db', 'mariadb:99')], DEFAULT), { state: 'deployed' });
  t.deepEqual(world.images(), { db: 'mariadb:10.11' });
});

test('an undo keeps the passwords of the stack in any variable, and the failed release lists them as held', async (t) => {
  const world = await StackFixture.start();
  const withEnv = (key: string, image: string, ...env: string[]) =>
    spec(key, image, { task: { container: { env } } });
  const db = withEnv('db', 'postgres:17', 'POSTGRES_PASSWORD=of-db');
  const other = withEnv('other', 'postgres:17', 'POSTGRES_PASSWORD=postgres');
  const names = ['A', 'B', 'C', 'D', 'E'];
  await world.deploy([db, other, withEnv('web', 'web:1', ...names.map((name) => `${name}=old`))]);
  const variables = { SALT: 'drawn', MAIL_PASSWORD: 'stored', MODE: 'fast' };
  const values = StackValues.fromPartial({ variables, generated: ['SALT'] });
  world.cluster.commit('test', valuesActions(world.store, 'shop', values, 'values'));
  const env = ['A=of-db', 'B=drawn', 'C=stored', 'D=fast', 'E=postgres'];
  const undo = await world.deploy([db, other, withEnv('web', 'bad', ...env)], DEFAULT);
  t.deepEqual(world.service('web')?.spec?.task?.container?.env, [
    ...env.slice(0, 3),
    'D=old',
    'E=old',
  ]);
  t.deepEqual(heldOf(undo), ['shop_web A,B,C']);
  t.deepEqual(
    world
      .history()[1]
      ?.verdict?.inputs.map(({ result, names }) => `${result} ${names}`)
      .sort(),
    ['held A,B,C', 'not-applied D,E', 'not-applied bad'],
  );
});

/** Each row has the words before a release, after it and after its undo. A word with `=` is a variable, and others are arguments. */
for (const [before, after, undone] of [
  ['MODE=a', 'MODE=b', 'MODE=a'],
  ['DB_PASSWORD=old MODE=a', 'DB_PASSWORD=new MODE=b', 'DB_PASSWORD=new MODE=a'],
  [
    'SECRET_KEY=old CACHE_KEY=a BYPASS=0',
    'SECRET_KEY=new CACHE_KEY=b BYPASS=1',
    'SECRET_KEY=new CACHE_KEY=a BYPASS=0',
  ],
  ['PASSWORD=old', 'PASSWORD=', 'PASSWORD=old'],
  ['PASSWORD=old', 'OTHER=1', 'PASSWORD=old'],
  ['URL=pg://u:old@db/a', 'URL=pg://u:new@db/a', 'URL=pg://u:new@db/a'],
  ['URL=pg://u:old@db/a', 'URL=pg://u:new@other/a', 'URL=pg://u:old@db/a'],
  [
    'URL=redis://:old@r --requirepass old',
    'URL=redis://:new@r -v --requirepass new',
    'URL=redis://:new@r --requirepass new',
  ],
  ['PASS=old DSN=host=db;pw=old', 'PASS=new DSN=host=db;pw=new', 'PASS=new DSN=host=db;pw=new'],
  ['PASS=a NAME=banana', 'PASS=b NAME=bob', 'PASS=b NAME=banana'],
  ['DB_PWD=old PWD=/a', 'DB_PWD=new PWD=/b', 'DB_PWD=new PWD=/a'],
  ['LOGIN=old MODE=a', 'LOGIN=generated MODE=b', 'LOGIN=generated MODE=a'],
  ['DSN=db;pw=old;a', 'DSN=db;pw=generated;a', 'DSN=db;pw=generated;a'],
  ['DSN=db;pw=generated', 'DSN=other;pw=generated', 'DSN=db;pw=generated'],
  ['--auth old a', '--auth generated b', '--auth generated a'],
  ['NAME=bit LOGIN=old', 'NAME=bxt LOGIN=x', 'NAME=bit LOGIN=x'],
] as const) {
  test(`withRotatedPasswords() returns from ${after} to ${undone}`, (t) => {
    const specOf = (text: string) => {
      const { env = [], args = [] } = Object.groupBy(text.split(' '), (word) =>
        word.includes('=') ? 'env' : 'args',
      );
      return spec('web', 'web', { task: { container: { env, args } } });
    };
    const { specs } = withRotatedPasswords(
      new Map([['web', specOf(before)]]),
      () => specOf(after),
      ['generated', 'x'],
    );
    t.deepEqual(specs.get('web'), specOf(undone));
  });
}
