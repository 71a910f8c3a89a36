// Tests what `shoal stack deploy` checks and keeps before it changes a stack, with the real control plane.

import { execFile } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { CLI } from '../../support/cli.ts';
import { EngineHost } from '../../support/engine-host.ts';

const run = promisify(execFile);

let host: EngineHost;
let cwd: string;
let env: NodeJS.ProcessEnv;
test.before(async () => {
  host = await EngineHost.start();
  cwd = await mkdtemp(join(tmpdir(), 'shoal-deploy-'));
  env = { ...process.env, DOCKER_HOST: `unix://${host.socketPath}`, DOCKER_CONFIG: cwd };
});
test.after.always(async () => {
  await host?.close();
  await rm(cwd, { recursive: true, force: true });
});

const NEVER = ['--resolve-image', 'never'];
const stack = (verb: 'deploy' | 'diff', ...args: string[]) =>
  run(process.execPath, [CLI, 'stack', verb, ...NEVER, ...args], { cwd, env });
const docker = (...args: string[]) => run('docker', args, { cwd, env });
const dockerDeploy = (name: string) =>
  docker('stack', 'deploy', '--detach=true', ...NEVER, '-c', 'compose.yaml', name);
const write = (name: string, text: string) => writeFile(join(cwd, name), text);
const service = (name: string) => host.store.byName('service', name);
const envOf = (name: string) => service(name)?.spec?.task?.container?.env;

test.serial('an existing service keeps its settings until the change is accepted', async (t) => {
  await write('app.env', 'PASSWORD="hunter2"\n');
  const file = `services:
  app:
    image: app
    env_file: app.env
    container_name: application
    deploy: {update_config: {monitor: 1ms}, rollback_config: {monitor: 1ms}}
  plain: {image: plain}
`;
  await write('compose.yaml', file);
  await dockerDeploy('held');
  const before = ['held_app', 'held_plain'].map(service);
  await write('compose.yaml', `${file}  added: {image: app, env_file: app.env}\n`);

  const { stderr } = await stack('deploy', '-d', 'held');
  t.regex(stderr, /--accept-changes:\n {2}held_app: environment.PASSWORD gets another value\n/);
  t.regex(stderr, /held_app: networks.default.aliases: \(not set\) becomes \["application"\]/);
  t.regex(stderr, /held_app, held_plain: deploy.labels.shoal.lifecycle: \(not set\) becomes/);
  t.notRegex(stderr, /hunter2|(?<!Create )held_added/);
  t.deepEqual(
    ['held_app', 'held_plain'].map((name) => service(name)?.spec),
    before.map((each) => each?.spec),
  );
  t.deepEqual(envOf('held_added'), ['PASSWORD=hunter2']);

  await stack('deploy', '-d', '--accept-changes', 'held');
  t.deepEqual(envOf('held_app'), ['PASSWORD=hunter2']);
  t.like(await stack('diff', 'held'), { stdout: 'No changes.\n', stderr: '' });

  await host.untilUpdated('held_app');
  await docker('service', 'rollback', '--detach', 'held_app');
  await stack('deploy', '-d', 'held');
  t.deepEqual(envOf('held_app'), ['PASSWORD="hunter2"'], 'a rollback restores the meaning');

  await host.untilUpdated('held_app');
  await dockerDeploy('held');
  t.regex((await stack('diff', 'held')).stderr, /held_added: environment.PASSWORD/);
});

test.serial('the label for the default volume policy is neither added nor a change', async (t) => {
  const deploy = async (labels: string) => {
    const file = `services: {db: {image: a, volumes: ["aa:/a"], deploy: {labels: {${labels}}}}}`;
    await write('compose.yaml', `${file}\nvolumes: {aa: }\n`);
    await stack('deploy', '-d', 'data');
    return service('data_db');
  };
  t.is((await deploy(''))?.spec?.labels['shoal.place-volume'], undefined);
  const labeled = await deploy('shoal.place-volume: follow');
  t.is(await deploy(''), labeled);
  t.is((await deploy('shoal.place-volume: prefer'))?.spec?.labels['shoal.place-volume'], 'prefer');
});

test.serial('all invalid services are reported before the first change', async (t) => {
  await write(
    'compose.yaml',
    `services:
  good: {image: a, ports: ["8080:80"], secrets: [key]}
  twin: {image: a, ports: ["8080:80"]}
  lost: {image: a, networks: [outside]}
  built: {image: a, build: .}
  wrong: {image: a, deploy: {placement: {constraints: [nonsense]}}}
networks: {outside: {external: true}}
secrets: {key: {content: text}}
`,
  );
  const failure = await t.throwsAsync(stack('diff', 'early'), { code: 1 });
  t.is(failure.message.match(/the deployment would fail/g)?.length, 4);
  t.regex(failure.message, /cannot build service built: cannot read .*Dockerfile/);
  await write('compose.override.yaml', 'services: {built: {build: !reset null}}');
  t.teardown(() => rm(join(cwd, 'compose.override.yaml')));
  await t.throwsAsync(stack('deploy', 'early'), {
    message:
      /early_twin: port '8080' is already in use.*\n.*early_lost: network outside not found: create it with "shoal network create outside".*\n.*early_wrong: .*\nNothing was changed/,
  });
  for (const kind of ['service', 'network', 'secret'] as const)
    t.deepEqual(host.store.byNamePrefix(kind, 'early'), []);
});

test.serial('a port can pass from a removed service to a new one', async (t) => {
  for (const key of ['first', 'second']) {
    await write('compose.yaml', `services: {${key}: {image: a, ports: ["8081:80"]}}`);
    await stack('deploy', '-d', '--prune', 'ports');
  }
  t.deepEqual(
    host.store.byNamePrefix('service', 'ports').map(({ spec }) => spec?.name),
    ['ports_second'],
  );
});

test.serial('COMPOSE_PROJECT_NAME does not start a second copy of an existing stack', async (t) => {
  await write('compose.yaml', 'services: {a: {image: a}}');
  await dockerDeploy('named');
  await write('compose.yaml', 'name: named\nservices: {a: {image: a}}');
  await write('.env', 'COMPOSE_PROJECT_NAME=other\n');
  t.regex((await stack('deploy', '-d')).stderr, /using "named"/);
  t.is(service('other_a'), undefined);
  await write('compose.yaml', 'services: {a: {image: a, environment: [A=$COMPOSE_PROJECT_NAME]}}');
  await stack('deploy', '-d');
  t.deepEqual(envOf('other_a'), ['A=other']);
});

test.serial(
  "a port of a host's program is refused, and Docker's clients get a warning",
  async (t) => {
    host.listeners = [
      { protocol: 'tcp', port: 9100, address: '::', program: 'exporter', role: '' },
    ];
    const inUse = 'port 9100/tcp is already in use by exporter on node h1';
    await write('compose.yaml', 'services: {app: {image: app, ports: ["9100:80"]}}');
    const refusal = new RegExp(`${inUse}: publish another port, or stop that program`);
    await t.throwsAsync(stack('deploy', '-d', 'taken'), { message: refusal });
    const create = ['service', 'create', '-d', '--name', 'taken_app', '--publish', '9100:80'];
    await t.throwsAsync(run(process.execPath, [CLI, ...create, 'app'], { env }), {
      message: refusal,
    });
    t.is(service('taken_app'), undefined);

    const label = 'com.docker.stack.namespace=taken';
    const { stderr } = await docker(...create, '--no-resolve-image', '--label', label, 'app');
    t.regex(stderr, new RegExp(`^${inUse}: the service now receives its connections$`, 'm'));
    await t.notThrowsAsync(stack('diff', 'taken'), 'an existing service keeps its port');
  },
);

test.serial('a new host name that resolves elsewhere causes a warning', async (t) => {
  host.dnsRecords.set('elsewhere.test', ['192.0.2.99']);
  const file = 'services: {app: {image: app, x-http: {host: [elsewhere.test, timeout.test]}}}';
  await write('compose.yaml', file);
  const { stderr } = await stack('deploy', '-d', 'named');
  t.regex(stderr, /host name elsewhere.test resolves to 192.0.2.99, which no node has/);
  t.notRegex(stderr, /host name timeout.test/);
});
