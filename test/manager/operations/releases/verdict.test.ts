// Tests the verdicts of releases, with the real runner on fake hosts.
import anyTest, { type TestFn } from 'ava';
import { storedVerdict } from '../../../../manager/operations/releases/verdict.ts';
import { createAction } from '../../../../manager/store/tables.ts';
import { SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import { InputResult, type Release, Secret } from '../../../../shared/gen/shoal/v1/objects.ts';
import { StackFixture, spec } from '../../../sim/operations/scripts/stack.ts';

const test = anyTest as TestFn<StackFixture>;
test.beforeEach(async (t) => {
  t.context = await StackFixture.start();
  t.context.cluster.outside.statusOf = () => 200;
});
test.afterEach.always((t) => t.deepEqual(t.context.cluster.violations, []));

const LIST = { stack: 'shop', number: 0, withSpecs: false, withSource: false };
const HELD = { service: 'shop_db', kind: 'image', names: ['db:1'], result: 'held', reason: 'data' };

const withEnv = (key: string, image: string, env: string[], more = {}) =>
  spec(key, image, { task: { container: { image, env } }, ...more });

const inputsOf = (release: Release | undefined) =>
  release?.verdict?.inputs.map(
    ({ service, kind, names, result, severity }) =>
      `${service} ${kind} ${names.join()}: ${result} ${severity}`,
  );

test('a verdict has the changed and the skipped inputs, and no value of a variable', async (t) => {
  const world = t.context;
  const db = spec('db', 'db:1');
  await world.deploy([withEnv('web', 'web:1', ['A=1', 'B=1', 'C=1']), db]);
  const release = await world.deploy([withEnv('web', 'web:2', ['A=hunter2', 'B=1']), db], {
    skipped: [HELD],
  });
  t.is(release.state, 'deployed');
  t.deepEqual(inputsOf(release), [
    'shop_web image web:2: applied none',
    'shop_web variable A,C: applied none',
    'shop_db image db:1: held none',
  ]);
  t.notRegex(JSON.stringify(release.verdict), /hunter/);
});

test('a verdict has the changed files that a volume hides, and the release succeeds', async (t) => {
  const world = t.context;
  const mounts = [{ type: 'volume', source: 'shop_code', target: '/www' }];
  const web = (image: string) => [spec('web', image, { task: { container: { image, mounts } } })];
  // The program has changed `config`, so the volume hides the same version of it in each image.
  const versions = new Map([
    ['web:1', { config: 1 }],
    ['web:2', { config: 1, v: 2 }],
    ['web:3', { config: 1, v: 2 }],
  ]);
  world.cluster.usage.hiddenFilesOf = (task) => {
    const files = versions.get(task.spec?.container?.image ?? '');
    const Files = Object.entries(files ?? {}).map(([name, Version]) => ({
      Path: `/www/${name}`,
      Version,
    }));
    return files && { Mounts: [{ Target: '/www', HasWorkingDirectory: false, Files }] };
  };
  await world.deploy(web('web:1'));
  for (const [image, ...results] of [
    ['web:2', 'shop_web file /www/v: held warning'],
    ['web:3'],
    ['web:4', 'shop_web file /www: unchecked warning'],
  ] as const) {
    const release = await world.deploy(web(image), { atomic: true });
    t.is(release.state, 'deployed');
    t.deepEqual(inputsOf(release), [`shop_web image ${image}: applied none`, ...results]);
  }
});

test('a verdict has each address, also those that receive no probes', async (t) => {
  const labels = { 'shoal.http.host': 'shop.test' };
  const off = { 'shoal.http.host': 'off.test', 'shoal.http.probe': 'false' };
  const endpoint = { ports: [{ protocol: 'tcp', targetPort: 5432, publishedPort: 5432 }] };
  const { state, verdict } = await t.context.deploy([
    spec('web', 'web', { labels }),
    spec('off', 'web', { labels: off }),
    spec('db', 'db', { endpoint }),
  ]);
  t.is(state, 'deployed');
  t.deepEqual(
    verdict?.addresses.map((one) => `${one.address}: ${one.result} ${one.severity} ${one.reason}`),
    [
      'shop.test: responded none ',
      'off.test: unchecked none its probe is turned off',
      'port 5432/tcp: unchecked none it is not a usual web port',
    ],
  );
});

test('a port that a release adds to running tasks is visited', async (t) => {
  const web = (...published: number[]) => {
    const ports = published.map((publishedPort) => ({
      protocol: 'tcp',
      targetPort: 80,
      publishedPort,
    }));
    return spec('web', 'web', { endpoint: { ports } });
  };
  await t.context.deploy([web(8080)]);
  await t.context.cluster.run(1_000);
  const { verdict } = await t.context.deploy([web(8080, 8081)]);
  t.deepEqual(
    verdict?.addresses.map(({ result }) => result),
    ['responded', 'responded'],
  );
});

test('the verdict of a failed release separates what was applied from what was not', async (t) => {
  const world = t.context;
  const stack = (db: string, api: string, web: string) => [
    spec('db', db),
    spec('api', api),
    spec('web', web),
  ];
  const needs = [
    { service: 'shop_api', on: 'shop_db', until: 'healthy' },
    { service: 'shop_web', on: 'shop_api', until: 'healthy' },
  ];
  await world.deploy(stack('db:1', 'api:1', 'web:1'));
  t.deepEqual(inputsOf(await world.deploy(stack('db:2', 'bad:2', 'web:2'), { needs })), [
    'shop_db image db:2: applied none',
    'shop_api image bad:2: not-applied failure',
    'shop_web image web:2: not-applied failure',
  ]);
});

test('a release fails if someone replaces one of its inputs, but not for another change', async (t) => {
  const world = t.context;
  const web = (env: string[]) => withEnv('web', 'web', env, { update: { monitorNs: 2e9 } });
  await world.deploy([web(['A=1'])]);
  for (const [wanted, edited, state] of [
    [['A=2'], ['A=2', 'B=1'], 'deployed'],
    [['A=3'], ['A=4'], 'failed'],
  ] as const) {
    await world.submit([web([...wanted])]);
    await world.cluster.run(500);
    await world.edit('web', () => web([...edited]));
    t.is((await world.untilEnded()).state, state);
  }
  t.regex(
    world.history()[0]?.message ?? '',
    /^shop_web: variable A was not applied, because another/,
  );
});

test('a verdict has the other changed settings, and warns if someone replaces one', async (t) => {
  const world = t.context;
  const web = (user: string, team: string) =>
    spec('web', 'web', {
      labels: { team },
      task: { container: { image: 'web', user } },
      update: { monitorNs: 2e9 },
    });
  await world.deploy([web('root', 'a')]);
  t.deepEqual(inputsOf(await world.deploy([web('app', 'b')])), [
    'shop_web setting label team,user: applied none',
  ]);
  await world.submit([web('nobody', 'b')]);
  await world.cluster.run(500);
  await world.edit('web', () => web('root', 'b'));
  const release = await world.untilEnded();
  t.is(release.state, 'deployed');
  t.deepEqual(inputsOf(release), ['shop_web setting user: not-applied warning']);
});

test('a verdict appears when the release ends, and only for the services in the scope', async (t) => {
  const world = t.context;
  const listed = async (caller = SOCKET_CALLER) =>
    (await world.api(caller).list(LIST)).releases[0]?.release;
  await world.submit([spec('web', 'slow'), spec('db', 'db:1')], { skipped: [HELD] });
  await world.cluster.run(1_000);
  t.is((await listed())?.verdict, undefined);
  await world.api().cancel({ stack: 'shop' });
  t.is(inputsOf(await listed())?.length, 3);
  const scope = [{ prefixes: ['shop_web'], labels: [] }];
  const viewer = { ...SOCKET_CALLER, role: 'viewer', way: 'token', scope } as const;
  t.deepEqual(inputsOf(await listed(viewer)), ['shop_web image slow: unchecked warning']);
});

test('a deployment with an input that was not applied, or of another service, is refused', async (t) => {
  for (const [input, message] of [
    [{ ...HELD, result: 'not-applied' }, /use held or unchecked/],
    [{ ...HELD, kind: 'port' }, /unknown kind of input/],
    [{ ...HELD, service: 'blog_db' }, /blog_db not found/],
  ] as const)
    await t.throwsAsync(t.context.submit([spec('db', 'db:1')], { skipped: [input] }), { message });
});

test('a large verdict keeps its most severe results', (t) => {
  const input = (severity: string) =>
    InputResult.fromPartial({ severity, reason: 'x'.repeat(1000) });
  const inputs = [...Array.from({ length: 500 }, () => input('none')), input('failure')];
  const stored = storedVerdict({ inputs, addresses: [], omitted: 0 });
  t.is(stored?.inputs.at(-1)?.severity, 'failure');
  t.deepEqual([stored?.inputs.length, stored?.omitted], [64, 437]);
});

/** Stores two versions of shipped files, and returns a function that builds a spec with one of them.
 * The tasks of the versions in `conflicting` report a kept file. */
async function withBind(world: StackFixture, conflicting: Set<string>) {
  const usual = world.cluster.behaviorOf;
  const keptFiles = { files: [{ target: '/app', path: './src/conf' }] };
  world.cluster.behaviorOf = (task) => {
    const version = task.spec?.container?.secrets[0]?.secretName.split('.')[1] ?? '';
    return { ...usual(task), ...(conflicting.has(version) && { keptFiles }) };
  };
  const secrets = ['v1', 'v2'].map((version) =>
    Secret.fromPartial({
      id: version.padEnd(25, '0'),
      spec: { name: `shop_bind.${version}`, data: Buffer.from(version) },
    }),
  );
  world.cluster.commit(
    'test',
    secrets.map((one) => createAction('secret', one)),
  );
  await world.cluster.run(100);
  return (version: string, image = 'web') => {
    const secret = {
      secretId: version.padEnd(25, '0'),
      secretName: `shop_bind.${version}`,
      file: { name: '/app', uid: '0', gid: '0', mode: 0o444 },
    };
    const task = { container: { image, secrets: [secret] } };
    return spec('web', image, { task, update: { order: 'stop-first', monitorNs: 100e6 } });
  };
}

test('a file that a node has kept fails the release, and is not recorded as applied', async (t) => {
  const world = t.context;
  const web = await withBind(world, new Set(['v2']));
  t.deepEqual(
    inputsOf(await world.deploy([web('v1')]))?.at(-1),
    'shop_web file /app: applied none',
  );
  const release = await world.deploy([web('v2')]);
  t.is(release.state, 'failed');
  t.deepEqual(inputsOf(release), ['shop_web file ./src/conf: not-applied failure']);
  t.regex(release.message, /deploy with --overwrite-file \.\/src\/conf/);
  // After --keep-file, the running task still has its report.
  t.is(
    (await world.deploy([{ ...web('v2'), labels: { ...web('v2').labels, a: '1' } }])).state,
    'deployed',
  );
});

test('an undo names a file that it has not restored, and a rollback completes the undo', async (t) => {
  const world = t.context;
  const conflicting = new Set<string>();
  const web = await withBind(world, conflicting);
  await world.deploy([web('v1')]);
  conflicting.add('v1');
  const undo = await world.deploy([web('v2', 'bad')], { atomic: true });
  t.like(undo, { kind: 'undo', state: 'deployed' });
  t.is(inputsOf(undo)?.[0], 'shop_web file ./src/conf: not-applied warning');
  t.regex(undo.verdict?.inputs[0]?.reason ?? '', /rollback shop --overwrite-file \.\/src\/conf/);
  conflicting.clear();
  const rollback = await world.rollBack();
  t.like(rollback, { kind: 'rollback', state: 'deployed', services: [{ action: 'update' }] });
  t.deepEqual(inputsOf(rollback), []);
});
