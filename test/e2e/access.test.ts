// Tests per-user permissions, using the docker CLI with client certificates, the shoal CLI with tokens, and the dashboard.

import { execFile, execFileSync, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import {
  appendFileSync,
  copyFileSync,
  mkdirSync,
  rmSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import test, { type ExecutionContext } from 'ava';
import type { Locator } from 'playwright-core';
import { BROWSER_WITHIN_MS, openBrowser } from '../support/browser.ts';
import { TEST_CACHE, testProgram } from '../support/programs.ts';
import { opened, row } from '../web/jobs/job.ts';
import { guideBlocks, guideSteps, openRunner } from './support/ci-job.ts';
import { type Host, IMAGE, type Output, TestCluster, until } from './support/cluster.ts';
import { startDocker } from './support/docker-daemon.ts';

const cluster = new TestCluster('e2e-acc');
const FOLDER = `${process.env.SHOAL_LOCAL_STATE ?? '/var/lib/shoal-local'}/${cluster.name}`;
const PEOPLE = ['ops', 'olga', 'vic', 'eve'];
/** Only the worker listens on this port. */
const WORKER_PORT = 12_376;

/** Creates a CA, one certificate for all hosts, and one for each user. */
function makeCertificates(): void {
  const openssl = (...args: string[]) =>
    execFileSync('/usr/bin/openssl', args, { cwd: FOLDER, stdio: 'ignore' });
  const fresh = [
    'req',
    '-x509',
    ...'-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'.split(' '),
  ];
  openssl(...fresh, ...'-days 2 -subj /CN=ca -keyout ca.key -out ca.pem'.split(' '));
  for (const name of ['hosts', ...PEOPLE]) {
    const by = '-CA ca.pem -CAkey ca.key -days 2 -extensions usr_cert'.split(' ');
    openssl(
      ...fresh,
      ...by,
      '-subj',
      `/CN=${name}`,
      '-keyout',
      `${name}.key`,
      '-out',
      `${name}.pem`,
    );
  }
}

test.before(async () => {
  rmSync(FOLDER, { recursive: true, force: true });
  mkdirSync(FOLDER, { recursive: true });
  makeCertificates();
  const flags = {
    host: 'tcp://0.0.0.0:2376',
    tlscacert: `${FOLDER}/ca.pem`,
    tlscert: `${FOLDER}/hosts.pem`,
    tlskey: `${FOLDER}/hosts.key`,
  };
  const lines = Object.entries(flags).flatMap(([name, value]) => [`--${name}`, value]);
  writeFileSync(`${FOLDER}/shoald.args`, `${['--tlsverify', ...lines].join('\n')}\n`);
  mkdirSync(`${FOLDER}/h2`);
  writeFileSync(`${FOLDER}/h2/shoald.args`, `--host\ntcp://0.0.0.0:${WORKER_PORT}\n`);
  await cluster.up(2, 1);
});
test.after.always(() => cluster.down());

function docker(args: readonly string[]): Promise<Output> {
  return new Promise((resolve) => {
    execFile('docker', args, { timeout: 600_000 }, (error, stdout, stderr) =>
      resolve({ code: error === null ? 0 : 1, stdout, stderr }),
    );
  });
}

test.serial(
  'client certificates determine user permissions on both managers and workers',
  async (t) => {
    const [h1, h2] = [cluster.host(1), cluster.host(2)];
    const argumentsOf = (name: string, host: Host, command: string) => {
      const keys = `--tls --tlscacert ${FOLDER}/ca.pem --tlscert ${FOLDER}/${name}.pem --tlskey ${FOLDER}/${name}.key`;
      return `${keys} -H tcp://${host.address}:2376 ${command}`.split(/\s+/);
    };
    const as = (name: string, host: Host, command: string) =>
      docker(argumentsOf(name, host, command));
    const allowed = async (answer: Promise<Output>) =>
      t.is((await answer).code, 0, (await answer).stderr);
    const refused = async (answer: Promise<Output>, words: RegExp) => {
      t.not((await answer).code, 0);
      t.regex((await answer).stderr, words);
    };
    const add = async (Name: string, Role: string, rest: object = {}) => {
      const { status, text } = await cluster.api(h1, 'POST', '/users/create', {
        Name,
        Role,
        ...rest,
      });
      t.is(status, 201, text);
    };

    await allowed(as('eve', h1, 'ps'));
    await allowed(as('eve', h2, 'ps'));
    await add('ops', 'admin');
    await add('olga', 'operator', { Prefixes: ['shop_'] });
    await add('vic', 'viewer');

    // Each host authorizes requests with the user list that it received from the managers.
    for (const host of [h1, h2]) {
      await until(`${host.name} to know all users`, async () =>
        /is not allowed to access the hosts/.test((await as('vic', host, 'ps')).stderr),
      );
    }
    await refused(as('eve', h1, 'ps'), /who does not exist in the cluster/);
    await allowed(as('ops', h2, 'ps'));

    const create = (name: string, more = '') =>
      `service create --no-resolve-image -d ${more} --name ${name} ${IMAGE}`;
    await allowed(as('olga', h1, create('shop_web')));
    await refused(as('olga', h1, create('blog')), /outside of the scope/);
    const mount = '--mount type=bind,source=/etc,target=/host';
    await refused(as('olga', h1, create('shop_root', mount)), /requests the mount of \/etc/);
    await refused(
      as('olga', h1, `run --pull never --rm ${IMAGE} true`),
      /is not allowed to access the hosts/,
    );
    await refused(as('vic', h1, 'service rm shop_web'), /requires the operator role/);
    t.notRegex((await as('vic', h1, 'swarm join-token manager')).stdout, /SWMTKN/);
    t.is((await as('vic', h1, 'service ls --format {{.Name}}')).stdout.trim(), 'shop_web');

    // The Unix socket still has full access.
    await cluster.ok(h1, 'service rm shop_web');
    const { body } = await cluster.api(h1, 'GET', '/audit?limit=5');
    const { Changes } = body as { Changes: Record<string, string>[] };
    t.deepEqual(
      Changes.map(({ Who, Action, Name, Result }) => `${Who} ${Action} ${Name} ${Result}`),
      [
        'olga create shop_web done',
        'olga create blog permission-denied',
        'olga create shop_root permission-denied',
        'vic remove shop_web permission-denied',
        'root remove shop_web done',
      ],
    );

    // Failures and recommendations need no hosts permission, and respect the scope.
    const statusFor = (name: string, path: string) => {
      const keys = `--cert ${FOLDER}/${name}.pem --key ${FOLDER}/${name}.key`;
      const args = `-sk --noproxy * -o /dev/null -w %{http_code} ${keys} https://${h1.address}:2376${path}`;
      return execFileSync('curl', args.split(' '), { encoding: 'utf8' });
    };
    await cluster.ok(h1, create('blog', '--replicas 0'));
    for (const path of ['/services/blog/failures', '/recommendations?service=blog']) {
      t.deepEqual([statusFor('vic', path), statusFor('olga', path)], ['200', '403'], path);
    }

    // A worker reports the ports that its host listens on.
    const publish = `service create --no-resolve-image -d --name shop_port --replicas 0 -p ${WORKER_PORT}:80 ${IMAGE}`;
    await until('the port of the worker to be protected', async () => {
      const { code, stderr } = await as('olga', h1, publish);
      if (code === 0) await cluster.ok(h1, 'service rm shop_port');
      return /a process on node \S+ listens on/.test(stderr);
    });

    // The worker closes a stream that never reaches a manager when its user is removed.
    const events = spawn('docker', argumentsOf('ops', h2, 'events --since 0'));
    t.teardown(() => void events.kill());
    const closed = once(events, 'close');
    await cluster.ok(h2, 'volume create seen');
    await once(events.stdout, 'data');
    t.is((await cluster.api(h1, 'DELETE', '/users/ops')).status, 204);
    await closed;
  },
);

const PROJECT = `${FOLDER}/runner/project`;
/** The size of a file of the project that does not compress. The whole image is larger. */
const ASSET_BYTES = 4_000_000;
let token = '';

/** Writes a project whose service runs on both hosts. `steps` are added to its Dockerfile. */
function writeProject(steps = ''): void {
  mkdirSync(PROJECT, { recursive: true });
  copyFileSync(testProgram('busybox'), `${PROJECT}/busybox`);
  writeFileSync(`${PROJECT}/asset`, randomBytes(ASSET_BYTES));
  writeFileSync(`${PROJECT}/page`, 'first\n');
  writeFileSync(
    `${PROJECT}/Dockerfile`,
    `FROM scratch\nCOPY busybox asset /\n${steps}\nCOPY page /\nCMD ["/busybox", "sleep", "3600"]\n`,
  );
  const deploy = { mode: 'global', update_config: { parallelism: 0, monitor: '1ms' } };
  const build = { context: '.', args: { NOTE: 'a=b c' } };
  const web = { build, stop_signal: 'SIGKILL', deploy };
  writeFileSync(`${PROJECT}/compose.yaml`, JSON.stringify({ services: { web } }));
}

async function runnerOf(t: ExecutionContext) {
  const runner = await openRunner(cluster.host(1), `${FOLDER}/runner`);
  t.teardown(runner.close);
  return runner;
}

const CLOSED = '000';

/** Returns the HTTP status of the first page at a host's port 2378. */
async function statusOfPort(host: Host): Promise<string> {
  const flags = ['-sk', '--noproxy', '*', '-o', '/dev/null', '-w', '%{http_code}'];
  return (await cluster.exec(host, 'curl', ...flags, 'https://127.0.0.1:2378/')).stdout.trim();
}

const runningTasks = async () =>
  (await cluster.tasks(cluster.host(1), 'shop_web')).filter(
    ({ Status }) => Status.State === 'running',
  );

/** Deploys the project, then again unchanged, and then after a change of one line. */
async function checkDeployments(
  t: ExecutionContext,
  deploy: (round: number) => Promise<Output & { sentBytes: number }>,
): Promise<void> {
  const round = async (number: number, page: string) => {
    const { code, stderr, sentBytes } = await deploy(number);
    t.is(code, 0, stderr);
    const tasks = await runningTasks();
    t.is(tasks.length, 2);
    for (const task of tasks) t.is((await cluster.execIn(task, '/busybox cat /page')).stdout, page);
    return { ids: tasks.map(({ ID }) => ID).sort(), sentBytes };
  };
  const first = await round(0, 'first\n');
  t.true(first.sentBytes > ASSET_BYTES);
  const same = await round(1, 'first\n');
  t.deepEqual(same.ids, first.ids);
  t.true(same.sentBytes < first.sentBytes * 0.05);
  writeFileSync(`${PROJECT}/page`, 'second\n');
  // A fresh checkout also changes the times of the other files.
  utimesSync(`${PROJECT}/asset`, 1e9, 1e9);
  const changed = await round(2, 'second\n');
  t.true(changed.sentBytes < first.sentBytes * 0.05);
  t.log(`bytes sent: ${[first, same, changed].map(({ sentBytes }) => sentBytes).join(', ')}`);
}

test.serial('the commands of the CI guide build and deploy with a scoped token', async (t) => {
  const [h1, h2] = [cluster.host(1), cluster.host(2)];
  t.is(await statusOfPort(h1), CLOSED);
  const outputs: string[] = [];
  for (const line of (guideBlocks('sh')[0] ?? '').trim().split('\n'))
    outputs.push((await cluster.shoal(h1, ...line.split(' ').slice(1))).trim());
  t.is(outputs[0], `https://${h1.address}:2378 accepts API tokens.`);
  token = outputs.at(-1) ?? '';
  // The port has no sign-in page, and a worker does not open it.
  t.deepEqual([await statusOfPort(h1), await statusOfPort(h2)], ['404', CLOSED]);
  writeProject('RUN ["/busybox", "touch", "/built"]');
  const runner = await runnerOf(t);
  const { github, gitlab } = guideSteps(token);
  await checkDeployments(t, async (round) => {
    let last = { code: 1, stdout: '', stderr: 'the guide has no command', sentBytes: 0 };
    for (const step of round === 2 ? gitlab : github) {
      last = await runner.run(step);
      if (last.code !== 0) break;
    }
    return last;
  });

  // A file from before a task was ready counts as part of its start.
  await until('the tasks to be ready', async () =>
    (await runningTasks()).every(({ Status }) => Status.ReadyAt),
  );
  // One of the tasks runs on the manager, and the other one on a worker.
  for (const task of await runningTasks())
    await cluster.execIn(task, '/busybox cp -r /page /upload');
  writeFileSync(`${PROJECT}/.env`, 'DB_PASSWORD=hunter2\n');
  appendFileSync(`${PROJECT}/Dockerfile`, 'COPY .env /\n');
  const { code, stderr } = await runner.shoal(token, 'stack deploy shop');
  t.is(code, 1);
  t.regex(stderr, /deletes data.*--yes/s);
  t.regex(stderr, /^Warning: this deletes the files that shop_web has written .*\(2 files/m);
  t.regex(stderr, /^Warning: the image of shop_web contains the secret file \/\.env/m);
  t.notRegex(stderr, /cannot check/);
  t.like(await runner.shoal(token, 'stack deploy --yes shop'), { code: 0 });
  rmSync(`${PROJECT}/.env`);

  writeFileSync(`${PROJECT}/Dockerfile`, 'FROM scratch\nRUN --network=host ["/none"]\n');
  for (const command of ['stack deploy shop', 'image build .']) {
    t.regex((await runner.shoal(token, command)).stderr, /requires the admin role or the "hosts"/);
  }
});

const STORES = [
  ['classic', 'dockerd', {}],
  [
    'containerd',
    'dockerd-28',
    { features: { 'containerd-snapshotter': true }, 'storage-driver': 'overlayfs' },
  ],
] as const;
for (const [index, [store, version, settings]] of STORES.entries()) {
  test.serial(
    `--build-on local uploads the missing layers from Docker's ${store} image store`,
    async (t) => {
      const offline = { ...settings, bridge: 'none', iptables: false, ip6tables: false };
      const program = `${TEST_CACHE}/${version}/dockerd`;
      const { socket } = await startDocker(cluster, cluster.host(index + 1), offline, program);

      writeProject('ARG NOTE\nENV NOTE=$NOTE');
      const runner = await runnerOf(t);
      const env = {
        DOCKER_HOST: `unix://${socket}`,
        DOCKER_BUILDKIT: store === 'classic' ? '0' : '1',
      };
      await checkDeployments(t, () =>
        runner.shoal(token, 'stack deploy --build-on local shop', env),
      );
      for (const task of await runningTasks())
        t.regex((await cluster.execIn(task, '/busybox env')).stdout, /^NOTE=a=b c$/m);
    },
  );
}

test.serial(
  'a token works for exec and after a rotation of the root, until it is removed',
  async (t) => {
    const h1 = cluster.host(1);
    const runner = await runnerOf(t);
    await cluster.shoal(h1, 'user', 'add', 'ann', '--role', 'admin');
    const admin = (await cluster.shoal(h1, 'token', 'create', 'all', '--user', 'ann')).trim();
    const input = 'x'.repeat(1_000_000);
    const counted = await runner.shoal(admin, 'exec -i shop_web /busybox wc -c', {}, input);
    t.is(counted.stdout.trim(), '1000000', counted.stderr);

    await cluster.ok(h1, 'swarm ca --rotate --quiet');
    const listed = await runner.shoal(token, 'service ls');
    t.regex(listed.stdout, /shop_web/, listed.stderr);
    t.regex(listed.stderr, /pins a former root/);
    await cluster.shoal(h1, 'token', 'rm', 'deploy');
    t.is((await runner.shoal(token, 'service ls')).code, 1);
  },
);

test.serial('the token API follows the role of a node, until it is turned off', async (t) => {
  const [h1, h2] = [cluster.host(1), cluster.host(2)];
  const becomes = (host: Host, status: string) =>
    until(`status ${status} at ${host.name}`, async () => (await statusOfPort(host)) === status);
  await cluster.ok(h1, 'swarm update --task-history-limit 4');
  await cluster.giveRole(h1, 'promote', 'h2');
  await becomes(h2, '404');
  await cluster.giveRole(h1, 'demote', 'h2');
  await becomes(h2, CLOSED);
  t.regex(await cluster.shoal(h1, 'cluster', 'update', '--dashboard'), /To sign in/);
  await becomes(h1, '200');
  t.regex(await cluster.shoal(h1, 'cluster', 'update', '--no-dashboard'), /still accepts API/);
  await becomes(h1, '404');
  t.regex(await cluster.shoal(h1, 'cluster', 'update', '--no-token-api'), /is off/);
  await becomes(h1, CLOSED);
});

const filesStack = (version: number) => `services:
  web:
    image: ${IMAGE}
    environment: {VERSION: "${version}"}
    stop_signal: SIGKILL
    healthcheck: {test: "true", interval: 200ms}
    deploy: {placement: {constraints: [node.role==worker]}, update_config: {monitor: 1ms}}
`;

test.serial('the dashboard names written files and asks before it deletes them', async (t) => {
  const h1 = cluster.host(1);
  await cluster.shoal(h1, 'cluster', 'update', '--dashboard');
  await until('the dashboard', async () => (await statusOfPort(h1)) === '200');
  writeFileSync(`${FOLDER}/password`, 'correct-horse-battery');
  for (const version of [1, 2]) {
    writeFileSync(`${FOLDER}/files.yaml`, filesStack(version));
    await cluster.shoal(h1, 'stack', 'deploy', '-c', `${FOLDER}/files.yaml`, 'files');
  }
  const readyTask = (formerId = '') =>
    until('a ready task', async () =>
      (await cluster.tasks(h1, 'files_web')).find(
        ({ ID, Status }) => ID !== formerId && Status.State === 'running' && Status.ReadyAt,
      ),
    );
  const browser = await openBrowser(['--no-proxy-server']);
  t.teardown(() => browser.close());

  for (const role of [['admin'], ['operator', '--prefix', 'files_']]) {
    const name = `the-${role[0]}`;
    const password = ['--password-file', `${FOLDER}/password`];
    await cluster.shoal(h1, 'user', 'add', name, ...password, '--role', ...role);
    const task = await readyTask();
    await cluster.execIn(
      task,
      'sh',
      '-c',
      'mkdir -p /app/media /app/staticfiles; cd /app; date | tee media/photo staticfiles/logo.png celerybeat-schedule',
    );
    const page = await browser.newPage({ ignoreHTTPSErrors: true });
    page.setDefaultTimeout(BROWSER_WITHIN_MS);
    await page.goto(`https://${h1.address}:2378/`);
    await page.getByLabel('Name').fill(name);
    await page.getByLabel('Password').fill('correct-horse-battery');
    await page.getByRole('button', { name: 'Sign in', exact: true }).click();
    await page.getByRole('link', { name: 'Stacks' }).click();
    await row(page, 'stacks', 'files').click();

    const answer = async (dialog: Locator, button: string, isAccepted = false) => {
      const warning =
        /files_web has written outside its volumes, in \/app\/media \(1 file, \d+ B\)\./;
      await dialog.getByLabel('Plan').getByText(warning).waitFor();
      t.notRegex(await dialog.innerText(), /cannot check/);
      const asked = page.waitForEvent('dialog').then(async (question) => {
        t.regex(question.message(), warning);
        await (isAccepted ? question.accept() : question.dismiss());
      });
      await Promise.all([asked, dialog.getByRole('button', { name: button, exact: true }).click()]);
    };
    const open = async (button: string, title: RegExp) => {
      await opened(page, 'Stack files').getByRole('button', { name: button }).first().click();
      return page.getByRole('dialog', { name: title });
    };
    const rollback = await open('Roll back…', /^Roll back files/);
    await answer(rollback, 'Roll back');
    await rollback.getByRole('button', { name: 'Cancel' }).click();
    // A restart keeps the container, so it needs no question, and the edit below still finds the file.
    const restart = await open('Restart…', /^Restart files/);
    await restart.getByRole('button', { name: 'Restart', exact: true }).click();
    await restart.waitFor({ state: 'detached' });
    await until('the restart', async () => (await readyTask()).Status.Restarts === 1);
    t.is((await readyTask()).ID, task.ID);
    const editor = await open('Edit…', /^Edit files/);
    await editor
      .getByLabel('Compose file')
      .and(page.locator(':not([readonly])'))
      .fill(filesStack(name.length));
    await answer(editor, 'Apply');
    t.is((await cluster.execIn(task, 'ls /app/media')).stdout.trim(), 'photo');
    if (role[0] === 'admin') {
      await answer(editor, 'Apply', true);
      await opened(page, 'Stack files').getByText('release 3 (deployed)').waitFor();
      await readyTask(task.ID);
    }
    await page.close();
  }
});
