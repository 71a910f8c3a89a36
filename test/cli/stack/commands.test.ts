// Tests `shoal stack` and the docker CLI taking turns on one stack, and secret rotation, with the real control plane.

import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { CLI } from '../../support/cli.ts';
import { EngineHost } from '../../support/engine-host.ts';

const run = promisify(execFile);

let host: EngineHost;
let folder: string;
let env: NodeJS.ProcessEnv;
test.before(async () => {
  host = await EngineHost.start();
  folder = await mkdtemp(join(tmpdir(), 'shoal stacks-'));
  env = { ...process.env, DOCKER_HOST: `unix://${host.socketPath}`, DOCKER_CONFIG: folder };
});
test.after.always(async () => {
  await host?.close();
  await rm(folder, { recursive: true, force: true });
});

const shoal = async (...args: string[]) =>
  (await run(process.execPath, [CLI, ...args], { cwd: folder, env })).stdout;
const docker = async (...args: string[]) =>
  (await run('docker', args, { cwd: folder, env })).stdout;

/** Without this setting, each command that updates a service waits for 5 s. */
const UNMONITORED = 'deploy: {update_config: {monitor: 1ms}}';

const FILE = `
services:
  web:
    image: web:1
    environment: {B: 2, A: 1}
    secrets: [key]
    depends_on: [db]
    networks: {default: {aliases: [x, b]}, back: }
    deploy: {replicas: 2, resources: {limits: {memory: 64M}}}
  db: {image: db, restart: always}
networks: {back: {internal: true}}
secrets: {key: {file: ./key}}
`;

test.serial(
  "docker and shoal can each redeploy the other's stack without replacing tasks",
  async (t) => {
    await writeFile(join(folder, 'key'), 'one');
    await writeFile(join(folder, 'compose.yaml'), `${FILE}x-nothing: 1\n`);
    const first = await shoal('stack', 'deploy', '--resolve-image', 'never', 'shop');
    t.regex(
      first,
      /Creating service shop_db\nCreating service shop_web\nDeployed release 1 .*\n {2}No public address.*\n$/,
    );
    await writeFile(join(folder, 'compose.yaml'), FILE);
    const tasks = () =>
      docker('stack', 'ps', '--format', '{{.ID}} {{.Name}} {{.DesiredState}}', 'shop');
    const before = await tasks();
    t.is(before.trim().split('\n').length, 3);
    const own = ['--resolve-image', 'never', '--prune', '-c', 'compose.yaml', 'shop'];
    await docker('stack', 'deploy', '--detach=true', ...own);
    t.is(await tasks(), before);
    t.is(await shoal('stack', 'diff', ...own), 'No changes.\n');
    await shoal('stack', 'deploy', ...own);
    t.is(await tasks(), before);

    await writeFile(
      join(folder, 'compose.yaml'),
      FILE.replace('\n  db: {image: db, restart: always}', '').replace('depends_on: [db]', ''),
    );
    t.regex(await shoal('stack', 'diff', ...own), /remove service shop_db/);
    t.true((await tasks()).includes('shop_db'), 'a difference changes nothing');
  },
);

test.serial(
  'a deployment removes old versions of its own secrets, but not manually created secrets',
  async (t) => {
    const [file, own] = [join(folder, 'token.yaml'), join(folder, 'token')];
    await writeFile(own, 'by hand');
    await docker('secret', 'create', 'token', own);
    const secrets = '{token: {name: token, file: ./token}}';
    await writeFile(
      file,
      `services: {a: {image: a, secrets: [token], ${UNMONITORED}}}\nsecrets: ${secrets}`,
    );
    const names = async () =>
      (await docker('secret', 'ls', '--format', '{{.Name}}'))
        .split('\n')
        .filter((name) => name.startsWith('token'));
    const seen: string[][] = [];
    for (const content of ['one', 'two']) {
      await writeFile(own, content);
      await shoal('stack', 'deploy', '--resolve-image', 'never', '-c', 'token.yaml', 'tokens');
      seen.push((await names()).sort());
    }
    t.deepEqual(
      seen.map((each) => [each.length, each[0]]),
      [
        [2, 'token'],
        [2, 'token'],
      ],
    );
    t.not(seen[0]?.[1], seen[1]?.[1]);
  },
);

test.serial('an invalid stack file is rejected before anything is built', async (t) => {
  const services = '{a: {build: ./nowhere, depends_on: [b]}, b: {image: b, depends_on: [a]}}';
  await writeFile(join(folder, 'wrong.yaml'), `services: ${services}`);
  await t.throwsAsync(shoal('stack', 'deploy', '-c', 'wrong.yaml', 'wrong'), {
    message: /depends_on forms a cycle/,
  });
});

test.serial(
  'an invalid x-cron, x-autoscale or x-availability-group is rejected before anything is deployed',
  async (t) => {
    for (const [key, message] of [
      ['x-cron: "99 3 * * *"', /wrong.yaml:3: services.b: cron.schedule/],
      ['x-availability-group: "a b"', /x-availability-group.*"a b" is not valid/],
      ['x-availability-group: [a]', /x-availability-group.*is not valid/],
      ['x-availability-group: a, x-cron: "0 3 * * *"', /services.b: .* does not apply to a job/],
      ['x-autoscale: {mux: 4}', /wrong.yaml:3: services.b: autoscale.mux is unknown/],
    ] as const) {
      await writeFile(
        join(folder, 'wrong.yaml'),
        `services:\n  a: {image: a}\n  b: {image: b, ${key}}`,
      );
      await t.throwsAsync(
        shoal('stack', 'deploy', '--resolve-image', 'never', '-c', 'wrong.yaml', 'wrong'),
        { message },
      );
      t.notRegex(await docker('service', 'ls'), /wrong_/);
    }
  },
);

test.serial('rotating an unused config leaves exactly one copy', async (t) => {
  const file = join(folder, 'settings');
  await writeFile(file, 'one');
  // The managers can select a config by its labels, so a duplicate would be used twice.
  await docker('config', 'create', '--label', 'for=managers', 'settings', file);
  await writeFile(file, 'two');
  await shoal('config', 'rotate', 'settings', file);
  const names = await docker('config', 'ls', '--filter', 'label=for', '--format', '{{.Name}}');
  t.is(names, 'settings\n');
  const data = await docker('config', 'inspect', '--format', '{{json .Spec.Data}}', 'settings');
  t.is(Buffer.from(JSON.parse(data), 'base64').toString(), 'two');
});

test.serial('a rollback restores a rotated config, and keeps the rotated secret', async (t) => {
  const write = (content: string) => writeFile(join(folder, 'content'), content);
  const file = '{file: ./content}';
  await writeFile(
    join(folder, 'back.yaml'),
    `services: {a: {image: a, configs: [page], secrets: [key], ${UNMONITORED}}}\nconfigs: {page: ${file}}\nsecrets: {key: ${file}}`,
  );
  const deploy = async (content: string) => {
    await write(content);
    await shoal('stack', 'deploy', '--resolve-image', 'never', '-c', 'back.yaml', 'back');
  };
  const dataOf = (...names: string[]) =>
    docker('config', 'inspect', '-f', '{{printf "%s" .Spec.Data}}', ...names);
  const usedBy = async (reference: string) =>
    (
      await docker(
        'service',
        'inspect',
        '-f',
        `{{with .Spec.TaskTemplate.ContainerSpec}}{{${reference}}}{{end}}`,
        'back_a',
      )
    ).trim();
  const page = async () => dataOf(await usedBy('(index .Configs 0).ConfigID'));
  const key = () => usedBy('(index .Secrets 0).SecretID');
  const stored = async () => {
    const ids = await docker('config', 'ls', '-q', '--filter', 'name=back_');
    return (await dataOf(...ids.trim().split('\n'))).trim().split('\n').sort();
  };

  await deploy('one');
  await write('two');
  await shoal('config', 'rotate', 'back_page', 'content');
  t.is(await dataOf('back_page'), 'two\n');
  await docker('service', 'rollback', '-d', 'back_a');
  t.is(await page(), 'one\n');

  await deploy('three');
  await deploy('four');
  t.deepEqual(await stored(), ['four', 'three']);
  const rotatedKey = await key();
  await docker('service', 'rollback', '-d', 'back_a');
  t.deepEqual([await page(), await key()], ['three\n', rotatedKey]);

  // As in Docker, only a current spec prevents the removal of a config.
  await docker('config', 'rm', await usedBy('(index .Configs 0).ConfigID')).then(
    () => t.fail(),
    (error: Error) => t.regex(error.message, /is in use/),
  );
  const previous = '{{(index .PreviousSpec.TaskTemplate.ContainerSpec.Configs 0).ConfigID}}';
  await docker(
    'config',
    'rm',
    (await docker('service', 'inspect', '-f', previous, 'back_a')).trim(),
  );
  t.deepEqual(await stored(), ['three']);
  await shoal('stack', 'rm', 'back');
});

test.serial('rotating a secret updates all services, even after an interruption', async (t) => {
  const [first, second] = [join(folder, 'first'), join(folder, 'second')];
  await writeFile(first, 'one');
  await writeFile(second, 'two');
  await docker('secret', 'create', 'pw', first);
  for (const name of ['a', 'b']) {
    await docker(
      'service',
      'create',
      '-d',
      '--no-resolve-image',
      '--name',
      name,
      '--secret',
      'source=pw,target=word',
      'web:1',
    );
  }
  const child = spawn(process.execPath, [CLI, 'secret', 'rotate', 'pw', second], { env });
  child.stdout.on('data', (part) => {
    if (String(part).includes('Updating')) child.kill('SIGINT');
  });
  t.deepEqual(await once(child, 'close'), [130, null]);
  await shoal('secret', 'rotate', 'pw', second);
  const names = (await docker('secret', 'ls', '--format', '{{.Name}}')).trim().split('\n');
  const versions = names.filter((name) => name.startsWith('pw')).sort();
  t.is(versions.length, 2, names.join());
  const format =
    '{{range .Spec.TaskTemplate.ContainerSpec.Secrets}}{{.SecretName}} {{.File.Name}}{{end}}';
  for (const name of ['a', 'b']) {
    const used = await docker('service', 'inspect', '--format', format, name);
    t.is(used.trim(), `${versions[1]} word`);
  }
  t.regex(
    await shoal('secret', 'rotate', 'pw', second),
    /^No service was using a previous version/,
  );
});

test.serial(
  "a route's secret is created, versioned and rotated without replacing tasks",
  async (t) => {
    const entry = (user: string) => `${user}:$2y$05$${'a'.repeat(53)}\n`;
    await writeFile(
      join(folder, 'routed.yaml'),
      'services: {web: {image: "web:1", x-http: {host: a.test, basic_auth: users}}}\nsecrets: {users: {file: ./users}}',
    );
    const stack = ['--resolve-image', 'never', '-c', 'routed.yaml', 'site'];
    const tasks = () => docker('stack', 'ps', '-q', 'site');
    const label = '{{index .Spec.Labels "shoal.http.basic-auth"}}';
    const secret = () => docker('service', 'inspect', '-f', label, 'site_web');
    await writeFile(join(folder, 'users'), entry('ann'));
    await shoal('stack', 'deploy', ...stack);
    const before = await tasks();
    t.is(await secret(), 'site_users\n');

    await writeFile(join(folder, 'users'), entry('bob'));
    await shoal('stack', 'deploy', ...stack);
    const second = await secret();
    t.regex(second, /^site_users\.\w{10}\n$/);
    t.is(await shoal('stack', 'diff', ...stack), 'No changes.\n');

    await writeFile(join(folder, 'users'), entry('eve'));
    t.regex(
      await shoal('secret', 'rotate', 'site_users', 'users'),
      /is now site_users\.\w+ in site_web/,
    );
    t.not(await secret(), second);
    t.is(await tasks(), before);
    await shoal('stack', 'rm', 'site');
  },
);

test.serial('the ingress settings survive docker swarm update', async (t) => {
  await shoal(
    'route',
    'proxy',
    'update',
    '--constraint',
    'node.role==manager',
    '--trusted-proxy',
    '10.0.0.7',
  );
  await shoal('route', 'proxy', 'update', '--constraint', '', '--https-port', '8443');
  await docker('swarm', 'update', '--task-history-limit', '4');
  t.deepEqual(JSON.parse(await shoal('route', 'proxy', 'inspect', '--format', 'json')), {
    Constraints: [],
    HTTPPort: 80,
    HTTPSPort: 8443,
    TrustedProxies: ['10.0.0.7/32'],
    ProxyProtocol: false,
    DefaultRoute: '',
    DefaultCertificate: '',
    AccessLog: false,
    AccessLogDriver: '',
    AccessLogOptions: {},
  });
});

test.serial(
  'stack diff translates Traefik labels with the middlewares of other stacks',
  async (t) => {
    const middleware = 'traefik.http.middlewares.sso.forwardauth.address=http://auth:4180/';
    await writeFile(
      join(folder, 'sso.yaml'),
      `services:\n  auth: {image: auth, deploy: {labels: ["${middleware}"]}}\n`,
    );
    await shoal('stack', 'deploy', '--resolve-image', 'never', '-c', 'sso.yaml', 'sso');
    await writeFile(
      join(folder, 'wiki.yaml'),
      `services:
  web:
    image: web:1
    labels:
      traefik.http.routers.wiki.rule: Host(\`wiki.test\`)
      traefik.http.routers.wiki.middlewares: sso@swarm
`,
    );
    const options = ['--resolve-image', 'never', '-c', 'wiki.yaml'];
    const text = await shoal('stack', 'diff', ...options, 'wiki');
    const routes = text.slice(text.indexOf('# These routes'));
    t.regex(routes, /- host: wiki.test\n +forward-auth: "http:\/\/sso_auth:4180\/"\n$/);
    await writeFile(join(folder, 'routes.yaml'), routes);
    const merged = await shoal('stack', 'diff', ...options, '-c', 'routes.yaml', 'wiki');
    t.regex(merged, /shoal.http.forward-auth: "?http:\/\/sso_auth:4180/);
    t.notRegex(merged, /These routes/);
  },
);

test.serial(
  'a rotation and a deployment give a volume the new version of its secret',
  async (t) => {
    const file = `
services: {db: {image: db, volumes: [{type: cluster, source: data, target: /d}]}}
volumes: {data: {driver: nas, x-cluster-spec: {secrets: [{key: password, secret: login}]}}}
secrets: {login: {file: ./login}}`;
    await writeFile(join(folder, 'nas.yaml'), file);
    const deploy = ['stack', 'deploy', '-d', '--resolve-image', 'never', '-c', 'nas.yaml', 'nas'];
    const format = '{{(index .ClusterVolume.Spec.Secrets 0).Secret}}';
    const ids = new Set<string>();
    for (const command of [deploy, deploy, ['secret', 'rotate', 'nas_login', 'login']]) {
      await writeFile(join(folder, 'login'), `password ${ids.size}`);
      await shoal(...command);
      ids.add(await docker('volume', 'inspect', '-f', format, 'nas_data'));
    }
    t.is(ids.size, 3);
  },
);

test.serial(
  'rotating the backup passphrase warns that the existing backups need the old one',
  async (t) => {
    await writeFile(join(folder, 'phrase'), 'the first passphrase');
    await docker('secret', 'create', 'phrase', 'phrase');
    await shoal('backup', 'schedule', '0 3 1 1 *', '--to', folder, '--passphrase-secret', 'phrase');
    await writeFile(join(folder, 'phrase'), 'the second passphrase');
    const args = [CLI, 'secret', 'rotate', 'phrase', 'phrase'];
    const { stdout, stderr } = await run(process.execPath, args, { cwd: folder, env });
    t.regex(stdout, /secret phrase is now phrase\.\w+ in the backup schedule/);
    t.regex(stderr, /existing backups open only with the previous passphrase/);
    await shoal('backup', 'off');
  },
);

test.serial('a backup schedule stores --max-pause in milliseconds', async (t) => {
  await writeFile(join(folder, 'pause-key'), 'a long passphrase');
  await docker('secret', 'create', 'pause-key', 'pause-key');
  const target = ['--to', folder, '--passphrase-secret', 'pause-key'];
  await shoal(
    'backup',
    'schedule',
    '0 3 1 1 *',
    ...target,
    '--labeled-volumes',
    '--max-pause',
    '1m30s',
  );
  t.regex(await shoal('backup', 'status', '--format', 'json'), /"MaxPauseMs": ?90000\b/);
  await shoal('backup', 'off');
});

test.serial(
  'concurrent changes of a new backup schedule keep its defaults and each other',
  async (t) => {
    const schedule = (...args: string[]) => shoal('backup', 'schedule', ...args);
    const created = await schedule('0 3 1 1 *', '--to', folder, '--passphrase-secret', 'pause-key');
    t.regex(created, /^retention: the last 14\nvolumes: all$/m);
    await Promise.all([
      schedule('0 4 1 1 *'),
      schedule('--exclude', 'a'),
      schedule('--keep', 'all'),
    ]);
    t.regex(await schedule(), /0 4 1 1 \*.*retention: all\nvolumes: all except a$/ms);
    await shoal('backup', 'off');
  },
);
