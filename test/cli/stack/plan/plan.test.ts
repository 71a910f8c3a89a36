// Tests the plan of `shoal stack deploy` and `shoal stack diff`, with the real control plane.

import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import test from 'ava';
import { until } from '../../../e2e/support/cluster.ts';
import { CLI } from '../../../support/cli.ts';
import { type Docker, EngineHost } from '../../../support/engine-host.ts';

let host: EngineHost;
test.before(async () => {
  host = await EngineHost.start();
  host.reportsHealth = true;
});
test.after.always(() => host?.close());

const FAST = 'deploy: {update_config: {monitor: 1ms}}';
const OPTIONS = ['--resolve-image', 'never'];

type Answer = string | (() => Promise<string>);

async function project(stack: string) {
  const cwd = await mkdtemp(join(host.folder, 'project-'));
  const env = {
    ...process.env,
    CI: '',
    DOCKER_HOST: `unix://${host.socketPath}`,
    DOCKER_CONFIG: cwd,
  };
  /** Types `answer` if the program asks. */
  const run = (program: string, args: readonly string[], answer: Answer = '') =>
    new Promise<Docker>((resolve) => {
      const child = execFile(program, args, { cwd, env }, (error, stdout, stderr) =>
        resolve({ code: Number(error?.code ?? 0), stdout, stderr }),
      );
      child.stdout?.on(
        'data',
        async (text) =>
          String(text).includes('[y/N]') &&
          child.stdin?.write(`${typeof answer === 'string' ? answer : await answer()}\n`),
      );
    });
  const shoal = (...args: string[]) => run(process.execPath, [CLI, ...args]);
  const line = [process.execPath, CLI, 'stack', 'deploy', '-d', ...OPTIONS, stack].join(' ');
  return {
    cwd,
    shoal,
    write: (name: string, text: string) => writeFile(join(cwd, name), text),
    deploy: (...args: string[]) => shoal('stack', 'deploy', ...OPTIONS, ...args, stack),
    diff: (...args: string[]) => shoal('stack', 'diff', ...OPTIONS, ...args, stack),
    /** `DEPLOY` in the shell command stands for a deployment. */
    onTerminal: (command: string, answer?: Answer) =>
      run('script', ['-qec', command.replace('DEPLOY', line), '/dev/null'], answer),
  };
}

const containerOf = (name: string) => host.store.byName('service', name)?.spec?.task?.container;
const objects = () =>
  (['service', 'secret', 'network', 'release'] as const).map((table) =>
    [...host.store.all(table)].map((one) => ('spec' in one ? one.spec : one.id)),
  );

test.serial(
  'a destructive deployment is refused before its builds, and changes nothing',
  async (t) => {
    const { cwd, write, deploy, diff } = await project('shop');
    // The nodes are not asked for a volume with options, so it counts as written.
    const file = (volume: string, more = '') => `services:
  db: {image: db, volumes: ["${volume}:/data"], ${FAST}}
  ${more}
volumes: {${volume}: {driver_opts: {type: nfs, o: addr=10.0.0.1, device: ":/${volume}"}}}
networks: {other: {}}`;
    await write('compose.yaml', file('old'));
    await deploy();
    const before = objects();
    await write('compose.yaml', file('new', 'web: {image: web, networks: [other]}'));
    const refused = await deploy('--yes');
    t.like(refused, { code: 1, stdout: '' });
    t.regex(
      refused.stderr,
      /^Plan for stack shop on cluster \S+, from compose.yaml\nDestructive: shop_db .*shop_old\n/m,
    );
    t.regex(
      refused.stderr,
      /mount volume shop_old there again.*driver.*\n.*--allow-destructive.*\nNothing was changed/,
    );
    const preview = await diff('--format', 'json');
    t.is(preview.code, 1);
    t.like(JSON.parse(preview.stdout).plan[0], { class: 'destructive', code: 'data-replaced' });
    t.like(await diff('--allow-destructive'), { code: 0 });

    // This build would fail, because it has no Dockerfile.
    await mkdir(join(cwd, 'empty'));
    await write('compose.yaml', file('new', 'web: {build: empty}'));
    t.regex((await deploy()).stderr, /^Destructive: /m);
    t.deepEqual(objects(), before);

    await write('compose.yaml', file('new'));
    t.like(await deploy('--allow-destructive'), { code: 0 });
    t.is(containerOf('shop_db')?.mounts[0]?.source, 'shop_new');
  },
);

test.serial(
  'one refusal names --prune for a port of a former service, and the lost data',
  async (t) => {
    const { write, deploy } = await project('moved');
    const file = (web: string, volume: string) => `services:
  db: {image: db, volumes: ["${volume}:/data"], ${FAST}}
  ${web}: {image: web, ports: ["18080:80"], ${FAST}}
volumes: {${volume}: {driver_opts: {type: nfs, o: addr=10.0.0.1, device: ":/moved-${volume}"}}}`;
    await write('compose.yaml', file('web', 'old'));
    await deploy();
    await write('compose.yaml', file('site', 'new'));
    t.regex(
      (await deploy()).stderr,
      /no longer have moved_web\. .* --prune\n.*--allow-destructive/s,
    );
    t.like(await deploy('--prune', '--allow-destructive'), { code: 0 });
  },
);

test.serial('a refusal that suggests --prune also has the refusals with that flag', async (t) => {
  const { write, deploy } = await project('staged');
  const file = (web: string, volume: string) => `services:
  ${web}: {image: web, ports: ["18081:80"], volumes: ["${volume}:/data"], ${FAST}}
volumes: {${volume}: {driver_opts: {type: nfs, o: addr=10.0.0.1, device: ":/staged-${volume}"}}}`;
  await write('compose.yaml', file('web', 'old'));
  await deploy();
  await write('compose.yaml', file('site', 'new'));
  t.regex((await deploy('--keep-data')).stderr, /add --prune\nWith --prune: .*staged_site/);
});

test.serial('a rotated secret does not return, also after a later version', async (t) => {
  const { write, deploy, shoal } = await project('keys');
  const file = (secret: string) =>
    `services: {web: {image: web, secrets: [key], ${FAST}}}\nsecrets: {key: ${secret}}`;
  await write('compose.yaml', file('{file: key}'));
  await write('key', 'leaked');
  await deploy();
  await write('fresh', 'fresh');
  t.like(await shoal('secret', 'rotate', 'keys_key', 'fresh'), { code: 0 });
  const before = objects();
  t.regex(
    (await deploy()).stderr,
    /^Destructive: keys_web .* secret keys_key .*\n(.*\n)*To keep the new value/m,
  );
  t.deepEqual(objects(), before);
  for (const [value, code] of [
    ['fresh', 0],
    ['newer', 0],
    ['leaked', 1],
  ] as const) {
    await write('key', value);
    t.like(await deploy(), { code }, value);
  }
  t.like(await deploy('--allow-destructive'), { code: 0 });
  t.like(await deploy(), { code: 0 });
});

test.serial('a script is stopped by an exposed port, and by no other warning', async (t) => {
  const { cwd, write, deploy, diff } = await project('site');
  await write('compose.yaml', `services: {web: {image: web, environment: {KEY: "$KEY"}, ${FAST}}}`);
  await write('.env', 'KEY=hunter2');
  await deploy();
  await host.docker(['service', 'update', '-d', '--env-add', 'KEY=hunter3', 'site_web']);
  await write('.env.staging', 'KEY=hunter4');
  const { code, stdout } = await diff('--env-file', '.env.staging');
  t.is(code, 0);
  t.regex(
    stdout,
    /^Plan .* compose.yaml, .env.staging\nWarning: .* from .env.staging, but .* used .env\./,
  );
  t.regex(stdout, /^Warning: this overwrites a change of site_web .*: variable KEY$/m);
  t.notRegex(stdout, /hunter/);

  await rm(join(cwd, '.env'));
  await write('compose.override.yaml', 'services: {web: {ports: ["5432:5432"]}}');
  const before = objects();
  const stopped = await deploy('--allow-destructive');
  t.deepEqual([stopped.code, objects()], [1, before]);
  t.regex(stopped.stderr, /exposes a sensitive port.*\n.*--yes\.\nNothing was changed/);
  const deployed = await deploy('--yes');
  t.is(deployed.code, 0);
  for (const line of [
    /from compose.yaml, compose.override.yaml$/m,
    /^Warning: .* 5432:5432/m,
    /^Warning: .* KEY .* empty$/m,
  ])
    t.regex(deployed.stderr, line);
  t.like(await deploy(), { code: 0 });
  await write('.env', 'KEY=hunter2');
  const later = await deploy();
  t.is(later.code, 0, later.stderr);
  t.regex(later.stderr, /^Update site_web: variable KEY/m);
});

const NO_FILES = { Directories: [], Volumes: [], Complete: true };
const UPLOADS = { ...NO_FILES, Directories: [{ Path: '/uploads', Files: 1, SizeBytes: 3 }] };

test.serial(
  'without a terminal, each command that deletes written files needs a flag',
  async (t) => {
    const { write, shoal, deploy } = await project('files');
    t.teardown(() => Object.assign(host.files, { search: () => NO_FILES }));
    const file = (image: string) =>
      write(
        'compose.yaml',
        `services: {web: {image: ${image}, secrets: [key], ${FAST}}}
secrets: {key: {file: key}}`,
      );
    await write('key', 'first');
    await write('next', 'second');
    for (const image of ['web:1', 'web:2']) {
      await file(image);
      await deploy();
    }
    host.files.search = () => UPLOADS;
    t.like(await deploy(), { code: 0 }, 'an unchanged stack');
    await file('web:3');
    const deployment = ['stack', 'deploy', ...OPTIONS, 'files'].join(' ');
    const before = objects();
    for (const command of [
      deployment,
      'stack rollback files',
      'restart --recreate --stack files',
      'secret rotate files_key next',
      'service update files_web --image web:3',
      'service rollback files_web',
      'scale files_web=0',
    ]) {
      const { code, stderr } = await shoal(...command.split(' '));
      t.deepEqual([code, objects()], [1, before], command);
      t.regex(stderr, /files_web has written .* \/uploads .*deletes data.*--yes/s, command);
    }
    for (const [search, message] of [
      [() => ({ ...NO_FILES, Complete: false }), /too many files.*could not be checked.*--yes/s],
      [() => JSON.parse('') as never, /cannot check .*could not be checked.*--yes/s],
    ] as const) {
      host.files.search = search;
      t.regex((await deploy()).stderr, message);
    }
    host.files.search = () => ({ ...NO_FILES, Volumes: ['/data'] });
    t.regex(
      (await shoal('restart', '--recreate', 'files_web')).stderr,
      /anonymous volume \/data .*--yes/s,
    );
    t.deepEqual(objects(), before);
    host.files.search = () => UPLOADS;
    t.like(await deploy('--allow-destructive'), { code: 0 });
    t.like(await shoal('restart', 'files_web'), { code: 0 }, 'the container stays');
    t.like(await shoal('restart', '--recreate', '--yes', 'files_web'), { code: 0 });
    t.like(await shoal('secret', 'rotate', '--yes', 'files_key', 'next'), { code: 0 });
  },
);

test.serial('the old tasks are searched during a build, and before its end', async (t) => {
  const { write, deploy } = await project('early');
  const { work } = host.builder;
  t.teardown(() => Object.assign(host.builder, { work }));
  t.teardown(() => Object.assign(host.files, { search: () => NO_FILES }));
  await write('compose.yaml', `services: {web: {image: web, ${FAST}}}`);
  await deploy();
  await write('compose.yaml', `services: {web: {build: ., ${FAST}}}`);
  await write('Dockerfile', 'FROM scratch\nCOPY compose.yaml /');
  let isSearched = false;
  host.files.search = () => {
    isSearched = true;
    return NO_FILES;
  };
  host.builder.work = async (_, onEvent) => {
    const instruction = { number: 1, count: 1, text: 'FROM scratch' };
    onEvent({
      kind: 'vertex',
      vertex: { id: 'a', inputs: [], name: '', startedMs: 1, instruction },
    });
    await until('the search', async () => isSearched);
    throw new Error('the search has begun');
  };
  t.regex((await deploy()).stderr, /the search has begun/);
});

test.serial("the managers' warnings are printed once, before the question", async (t) => {
  const { write, deploy } = await project('warned');
  const file = (port: number) => `services:
  web:
    image: web
    ports: ["8010:${port}"]
    volumes: [rows:/data]
    deploy: {update_config: {monitor: 1ms, order: start-first}}
volumes: {rows: {}}`;
  await write('compose.yaml', file(5432));
  const warnings = ({ stderr }: Docker) => stderr.match(/instead of start-first/g)?.length;
  const stopped = await deploy();
  t.deepEqual([stopped.code, warnings(stopped)], [1, 1], stopped.stderr);
  t.is(warnings(await deploy('--yes')), 1);
});

test.serial(
  'a terminal outside CI asks about warnings, also if the input is the file',
  async (t) => {
    const { write, onTerminal } = await project('asked');
    const publish = (port: number) =>
      write('compose.yaml', `services: {web: {image: web, ports: ["${port}:5432"], ${FAST}}}`);
    await publish(8001);
    const before = objects();
    t.like(await onTerminal('DEPLOY', 'n'), { code: 1 });
    for (const command of ['CI=true DEPLOY', 'DEPLOY </dev/null'])
      t.like(await onTerminal(command, 'y'), { code: 1 });
    t.deepEqual(objects(), before);
    for (const [port, command, asks] of [
      [8001, 'DEPLOY', true],
      [8001, 'DEPLOY', false],
      [8002, 'cat compose.yaml | DEPLOY -c -', true],
      [8003, 'DEPLOY --yes', false],
      [8004, 'CI=true DEPLOY --yes', false],
    ] as const) {
      await publish(port);
      const { code, stdout } = await onTerminal(command, 'y');
      const published = host.store.byName('service', 'asked_web')?.spec?.endpoint?.ports[0];
      t.deepEqual(
        [code, stdout.includes('[y/N]'), published?.publishedPort],
        [0, asks, port],
        stdout,
      );
    }
  },
);

test.serial('the first deployment of eight services fits a terminal', async (t) => {
  const { write, onTerminal, diff } = await project('eight');
  const { declaredVolumes, resolve } = host.images;
  t.teardown(() => Object.assign(host.images, { declaredVolumes, resolve }));
  const digest = `sha256:${'1'.repeat(64)}`;
  host.images.resolve = async () => ({ digest, mediaType: '', sizeBytes: 1, platforms: [] });
  host.images.declaredVolumes = async () => ['/data'];
  const variables = Array.from({ length: 15 }, (_, at) => `LONG_SETTING_NAME_${at}=value`);
  const names = ['web', 'api', 'worker', 'mailer', 'search', 'media', 'db', 'turn'];
  const ports: Record<string, string> = {
    db: '"15432:5432"',
    turn: '"20000-20110:20000-20110/udp"',
  };
  const services = names.map(
    (name) => `  ${name}:
    image: registry.example.com/team/${name}:1.2.3
    domainname: app
    environment: [${variables}]
    volumes: ["${name}:/var/lib/${name}", "./${name}.conf:/etc/${name}.conf:ro", /tmp/cache]
    ports: [${ports[name] ?? ''}]
    ${FAST}`,
  );
  for (const name of names) await write(`${name}.conf`, name);
  const volumes = names.map((name) => `${name}: {}`);
  await write('compose.yaml', `services:\n${services.join('\n')}\nvolumes: {${volumes}}`);
  t.regex((await diff()).stdout, /^Create eight_web: .*LONG_SETTING_NAME_14/m);

  const { code, stdout } = await onTerminal('stty cols 120; TERM=xterm DEPLOY --no-color', 'y');
  const [plan = ''] = stripVTControlCharacters(stdout).split('Creating network');
  const lines = plan.split(/\r*\n/);
  t.is(code, 0, stdout);
  t.notRegex(stdout, /\[\d+m/);
  const rows = lines.reduce((sum, line) => sum + Math.ceil(line.length / 120), 0);
  t.true(rows <= 40, plan);
  t.regex(stdout, /^Note: services\.\{web,api,.*\}\.domainname has no effect/m);
  t.regex(stdout, /^Warning: eight_db publishes the new port 15432:5432/m);
  t.regex(
    stdout,
    /^Create eight_turn: .*port 20000-20110:20000-20110\/udp; 3 mounts; 15 variables/m,
  );
  t.regex(stdout, /Continue\? \[y\/N\]/);
});

test.serial('a plan is not applied if the stack changes before the answer', async (t) => {
  const { write, deploy, onTerminal } = await project('late');
  await write('compose.yaml', `services: {web: {image: web, ${FAST}}}`);
  await deploy();
  await write('compose.yaml', `services: {web: {image: web, ports: ["8005:5432"], ${FAST}}}`);
  const after =
    (...flags: string[]) =>
    async () => {
      await host.docker(['service', 'update', '-d', ...flags, 'late_web']);
      return 'y';
    };
  const ports = () => host.store.byName('service', 'late_web')?.spec?.endpoint?.ports.length ?? 0;
  const refused = await onTerminal('DEPLOY', after('--env-add', 'A=1'));
  t.deepEqual([refused.code, ports()], [1, 0]);
  t.regex(refused.stdout, /the plan is outdated, because late_web changed/);
  const restarted = await onTerminal('DEPLOY', after('--force'));
  t.deepEqual([restarted.code, ports()], [0, 1], restarted.stdout);
});

test.serial(
  'a diff hides the values of variables in every field, also for a rollback',
  async (t) => {
    const { write, deploy, diff, shoal } = await project('hidden');
    await write(
      'compose.yaml',
      `services:
  cache:
    image: db
    command: serve --requirepass $PASS --token=$TOKEN --workers $COUNT
    environment: {TOKEN: $TOKEN}
    labels: {password: $PASS}
    healthcheck: {test: "cli -a $PASS ping", disable: false}
    ${FAST}`,
    );
    await write('.env', 'PASS=hunter2\nTOKEN=hunter-token\nCOUNT=2');
    await deploy();
    await write('.env', 'PASS=hunter3\nTOKEN=hunter-token\nCOUNT=3');
    const { stdout } = await diff();
    t.regex(stdout, /^- +test: cli -a \(old value of PASS\) ping\n\+ .*\(new value of PASS\)/m);
    t.regex(
      stdout,
      /--token=\(value of TOKEN\)\n.*\n- +- \(old value of COUNT\)\n\+ +- \(new value of COUNT\)/,
    );
    await deploy();
    const rollback = await shoal('stack', 'diff', '--release', '1', 'hidden');
    t.regex(rollback.stdout, /^\+ +password: \(new value of PASS\)/m, rollback.stderr);
    await write('.env', '');
    const outputs = [
      stdout,
      rollback.stdout,
      (await diff()).stdout,
      (await diff('--format', 'json')).stdout,
    ];
    t.notRegex(outputs.join(), /hunter/);
  },
);

test.serial('the mounts that docker sorts in an update are not a change', async (t) => {
  const { write, deploy } = await project('sorted');
  const service = `{image: db, volumes: ["rows:/data", "logs:/logs"], ${FAST}}`;
  await write('compose.yaml', `{services: {db: ${service}}, volumes: {rows: {}, logs: {}}}`);
  t.like(await deploy(), { code: 0 });
  const version = () => host.store.byName('service', 'sorted_db')?.specVersion ?? 0;
  const initial = version();
  t.like(await host.docker(['service', 'update', '-d', '--force', 'sorted_db']), { code: 0 });
  const { code, stdout, stderr } = await deploy();
  t.is(code, 0, stderr);
  t.notRegex(stdout + stderr, /Update sorted_db:.*volumes/);
  t.is(version(), initial + 1, 'only the forced update replaces the task');
});

test.serial('a deployment that keeps a task names its host paths in the project', async (t) => {
  const { cwd, write, deploy } = await project('bound');
  const [code, rows] = [join(cwd, 'app.js'), join(cwd, 'rows')];
  await write('app.js', '1');
  for (const path of [code, rows, '/srv/media']) host.bindSources.own[path] = 'present';
  const file = (mode: string) => `services:
  web:
    image: web
    environment: {MODE: ${mode}}
    volumes: ["./app.js:/app.js:ro", "/srv/media:/media:ro", "/etc/localtime:/etc/localtime:ro"]
    ${FAST}
  db: {image: postgres, volumes: ["./rows:/var/lib/postgresql/data"], ${FAST}}`;
  const warnings = async (mode: string) => {
    await write('compose.yaml', file(mode));
    const { code: exitCode, stderr } = await deploy();
    t.is(exitCode, 0, stderr);
    return stderr.match(/does not check or apply.*/g) ?? [];
  };
  t.deepEqual(await warnings('a'), []);
  t.deepEqual(await warnings('a'), [
    `does not check or apply edits of the host path ${code}. If bound_web reads the files only when it starts, run "shoal service restart bound_web"`,
  ]);
  t.deepEqual(await warnings('b'), []);
});

test.serial('the plan names the profile of a running service that is not selected', async (t) => {
  const { write, deploy } = await project('tools');
  await write(
    'compose.yaml',
    `services: {web: {image: web, ${FAST}}, admin: {image: admin, profiles: [debug], ${FAST}}}`,
  );
  t.like(await deploy('--profile', 'debug'), { code: 0 });
  const { stderr } = await deploy();
  t.regex(stderr, /^Keep tools_admin unchanged, .* add --profile debug$/m);
  t.notRegex(stderr, /no longer|--prune/);
});
