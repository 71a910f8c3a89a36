// Runs the everyday commands in the directory of a project, against the API with the real control plane.
import { execFile } from 'node:child_process';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import anyTest, { type TestFn } from 'ava';
import { ConnectionLostError } from '../../../cli/engine/io/connection.ts';
import { Engine } from '../../../cli/engine/io/engine.ts';
import { findProjectTarget } from '../../../cli/project/io/find-task.ts';
import type { Status } from '../../../cli/status/status.ts';
import { CLI } from '../../support/cli.ts';
import { EngineHost } from '../../support/engine-host.ts';
import { storeProblem } from '../../support/stored-problems.ts';

const test = anyTest as TestFn<{ host: EngineHost }>;

const FILE = `services:
  web.app:
    image: "web:\${TAG:?set a tag}"
    deploy: {update_config: {monitor: 1ms}, rollback_config: {monitor: 1ms}}`;

/** Runs a command line in a directory of the host's temporary directory. */
function shoal({ socketPath, folder }: EngineHost, directory: string, line: string, env = {}) {
  const options = { cwd: join(folder, directory), env: { ...process.env, ...env } };
  return new Promise<{ code: unknown; stdout: string; stderr: string }>((resolve) => {
    const all = [CLI, '--host', `unix://${socketPath}`, ...line.split(' ')];
    execFile(process.execPath, all, options, (error, stdout, stderr) =>
      resolve({ code: error?.code ?? 0, stdout, stderr }),
    );
  });
}

test.before(async (t) => {
  const host = await EngineHost.start();
  t.context.host = host;
  for (const [name, text] of [
    ['shop', FILE],
    ['broken', 'services: ['],
  ] as const) {
    await mkdir(join(host.folder, name));
    await writeFile(join(host.folder, name, 'compose.yaml'), text);
  }
});
test.after.always((t) => t.context.host?.close());

test.serial(
  'the commands use the stack of the directory, and only deploy needs its variables',
  async (t) => {
    const { host } = t.context;
    const spec = () => host.store.byName('service', 'shop_web-app')?.spec;
    const first = await shoal(host, 'shop', 'deploy --resolve-image never', { TAG: '1' });
    t.regex(first.stdout, /^Creating service shop_web-app\nDeployed release 1 of stack shop /m);
    t.like(await shoal(host, 'shop', 'restart'), { code: 0, stdout: 'shop_web-app restarted\n' });
    t.is(Number(spec()?.task?.forceUpdate), 1);
    t.like(await shoal(host, 'shop', 'scale web.app=2'), { code: 0 });
    t.like(spec()?.mode, { value: { replicas: 2 } });
    t.like(await shoal(host, 'shop', 'exec web.app.2 echo inside'), { stdout: 'inside\n' });
    const outside = await shoal(host, '', 'rollback');
    t.is(outside.code, 2);
    t.regex(outside.stderr, /pass --stack STACK/);
  },
);

test.serial('a lost connection is not reported as an unknown name', async (t) => {
  const { socketPath, folder } = t.context.host;
  const engine = new Engine(`unix://${socketPath}`);
  const get = engine.get.bind(engine);
  engine.get = (path, filters) =>
    path === '/services' ? Promise.reject(new ConnectionLostError('lost')) : get(path, filters);
  const directory = process.cwd();
  process.chdir(join(folder, 'shop'));
  t.teardown(() => process.chdir(directory));
  await t.throwsAsync(findProjectTarget(engine, {}, 'web.app'), {
    instanceOf: ConnectionLostError,
  });
});

test.serial('deploy does not mistake the name of a service for that of a new stack', async (t) => {
  const { host } = t.context;
  await mkdir(join(host.folder, 'blog'));
  await writeFile(join(host.folder, 'blog/compose.yaml'), 'services: {db: {image: "db:1"}}');
  const deploy = (words: string) => shoal(host, 'blog', `deploy -d --resolve-image never ${words}`);
  const mistaken = await deploy('db');
  t.is(mistaken.code, 2);
  t.regex(mistaken.stderr, /"db" is a service.*--stack db/);
  t.is(host.store.byName('service', 'db_db'), undefined);
  t.like(await deploy('--stack db'), { code: 0 });
});

test.serial('an exact service name wins, and a broken project does not disturb exec', async (t) => {
  const { host } = t.context;
  await new Engine(`unix://${host.socketPath}`).post('/services/create', {
    Name: 'web-app',
    TaskTemplate: { ContainerSpec: { Image: 'other:1' } },
    UpdateConfig: { Monitor: 1 },
  });
  t.like(await shoal(host, 'shop', 'scale web-app=1'), { stdout: 'web-app scaled to 1\n' });
  t.regex((await shoal(host, 'shop', 'exec web-app.2 true')).stderr, /task web-app\.2 not found/);
  t.like(await shoal(host, 'broken', 'exec web-app echo inside'), {
    stdout: 'inside\n',
    stderr: '',
  });
});

test.serial(
  "status adds the project's services, and still reports the whole cluster",
  async (t) => {
    const { host } = t.context;
    const id = host.store.byName('service', 'web-app')?.id ?? '';
    await storeProblem(host, 'route-errors', { id, name: 'web-app', stack: '' }, '9% fail');
    const inside = await shoal(host, 'shop', 'status --format json');
    t.is(inside.code, 3);
    t.like(JSON.parse(inside.stdout) as Status, {
      Health: 'warning',
      Project: {
        Stack: 'shop',
        Services: [{ Name: 'web-app', RunningTasks: 2, Health: 'healthy' }],
      },
    });
    const broken = await shoal(host, 'broken', 'status');
    t.is(broken.code, 3);
    t.regex(broken.stdout, /9% fail/);
    t.regex(broken.stderr, /cannot determine the project's stack/);
  },
);

const MALL = {
  'compose.yaml': `services:
  web:
    image: "web:$TAG"
    secrets: [key]
    deploy: {update_config: {monitor: 1ms}, rollback_config: {monitor: 1ms}}
secrets: {key: {file: key.txt}}`,
  '.env': 'TAG=8',
  '.env.staging': 'TAG=9',
  'key.txt': 'old',
  'new.txt': 'new',
};

test.serial('an environment has its own stack, and hints keep the flag', async (t) => {
  const { host } = t.context;
  await mkdir(join(host.folder, 'mall'));
  for (const [name, text] of Object.entries(MALL))
    await writeFile(join(host.folder, 'mall', name), text);
  const run = (line: string) => shoal(host, 'mall', line, { COMPOSE_PROJECT_NAME: 'mall' });
  const container = (name: string) => host.store.byName('service', name)?.spec?.task?.container;
  t.regex(
    (await run('restart --environment staging')).stderr,
    /stack "mall-staging" not found: run "shoal deploy --environment staging --host unix:/,
  );
  t.like(await run('deploy --environment stagign'), { code: 2, stdout: '' });
  t.like(await run('deploy --resolve-image never'), { code: 0 });
  t.like(await run('deploy --resolve-image never --environment staging'), { code: 0 });
  t.like(
    [container('mall_web'), container('mall-staging_web')],
    [{ image: 'web:8' }, { image: 'web:9' }],
  );

  t.like(await run('env --environment staging --output copy.env'), { code: 0 });
  t.regex(await readFile(join(host.folder, 'mall/copy.env'), 'utf8'), /^TAG='?9'?\n$/);

  const before = container('mall_web');
  t.regex(
    (await run('secret rotate --environment staging key new.txt')).stdout,
    /secret mall-staging_key is now \S+ in mall-staging_web\n$/,
  );
  t.deepEqual(container('mall_web'), before);
  t.regex((await run('secret inspect key')).stdout, /\bmall_key\b/);
  t.regex(
    (await run('secret rm -y --environment staging mall_key')).stderr,
    /stack mall-staging has no secret "mall_key"/,
  );
  t.like(JSON.parse((await run('stack history --format json')).stdout), [{ Stack: 'mall' }]);
  t.like(await run('stack rm'), { code: 2 });
  t.like(await run('stack rm --environment staging'), { code: 0 });
  t.deepEqual([container('mall_web'), container('mall-staging_web')], [before, undefined]);
});
