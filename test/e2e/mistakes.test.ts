// Deploys each Compose file of `tables/mistakes.ts` that needs a cluster as a stack of its own, several at a time.
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { Limiter } from '../../shared/async/limiter.ts';
import type { ProblemsJson } from '../../shared/docker/api/problems.ts';
import type { TaskJson } from '../../shared/docker/api/swarm.ts';
import { CLI } from '../support/cli.ts';
import { FakeRegistry, layer, refuse } from '../support/fake-registry.ts';
import { TestCluster, until } from './support/cluster.ts';
import { createDisk, stateDirectory } from './support/disks.ts';
import {
  ELSEWHERE,
  FULL_HOST,
  filesOf,
  HOST_PORT,
  MISTAKES,
  type Mistake,
  SERVICE_PORT,
  type Source,
  TAKEN_HOST,
} from './tables/mistakes.ts';

const cluster = new TestCluster('e2e-err', {
  HTTPS_PROXY: 'http://127.0.0.1:9',
  NO_PROXY: '10.0.0.0/8',
});
/** Nine rows mostly wait for a minute, and the others have to pass them. */
const deployments = new Limiter(18);
let registry: FakeRegistry | undefined;
let projects = '';

test.before(async () => {
  projects = await mkdtemp(join(tmpdir(), 'shoal-mistakes-'));
  await createDisk(cluster, FULL_HOST, 64);
  const directory = dirname(dirname(stateDirectory(cluster, FULL_HOST)));
  await writeFile(
    join(directory, 'daemon.json'),
    JSON.stringify({ 'insecure-registries': ['10.0.0.0/8'] }),
  );
  await writeFile(join(directory, 'shoald.args'), `--config-file\n${directory}/daemon.json\n`);
  await cluster.up(2, 1);
  const h1 = cluster.host(1);
  // A node that an overloaded machine marks as down would change the reasons of the scheduler.
  await cluster.ok(h1, 'swarm update --dispatcher-heartbeat 30s');
  await cluster.exec(h1, 'busybox', 'httpd', '-p', String(HOST_PORT), '-h', projects);
  const record = `--host-record=${ELSEWHERE.name},${ELSEWHERE.address}`;
  const local = ['-C/dev/null', '--no-resolv', '--no-hosts', '--pid-file=', '-z', '-a127.0.0.1'];
  await cluster.exec(h1, 'dnsmasq', ...local, record);
  await cluster.create(
    h1,
    'holder',
    `-d --replicas 0 -p ${SERVICE_PORT}:80 --label shoal.http.host=${TAKEN_HOST}`,
  );
  registry = await startRegistry(h1.address.replace(/\d+$/, '254'));
  await fillDisk();
});
test.after.always(async () => {
  await registry?.stop();
  await cluster.down();
  await rm(projects, { recursive: true, force: true });
});

async function startRegistry(address: string): Promise<FakeRegistry> {
  const started = await new FakeRegistry().start(address);
  const image = started.image('any', [await layer('file', '')]);
  started.index('s390x', [{ ...image, platform: { os: 'linux', architecture: 's390x' } }]);
  started.fault = ({ url = '' }, response) =>
    url.includes('/private/') &&
    refuse(response, 401, 'UNAUTHORIZED', 'authentication required', {
      'www-authenticate': 'Basic realm="r"',
    });
  return started;
}

/** Leaves 1 MiB, which is below the threshold of disk pressure. */
async function fillDisk(): Promise<void> {
  const filler = join(stateDirectory(cluster, FULL_HOST), 'filler');
  await cluster.exec(
    cluster.host(2),
    'sh',
    '-c',
    'cat /dev/zero >"$0"; truncate -s -1M "$0"',
    filler,
  );
  await until('disk pressure', async () =>
    (await cluster.api(cluster.host(1), 'GET', `/nodes/${FULL_HOST}`)).text.includes(
      '"DiskPressure":true',
    ),
  );
}

function shoal(cwd: string, ...args: string[]): Promise<{ code: number; output: string }> {
  const env = { PATH: process.env.PATH, DOCKER_CONFIG: projects, REGISTRY: registry?.host };
  const command = [CLI, '-H', `unix://${cluster.host(1).socket}`, ...args];
  return new Promise((resolve) => {
    execFile(process.execPath, command, { cwd, env }, (error, stdout, stderr) =>
      resolve({ code: error === null ? 0 : Number(error.code ?? -1), output: stdout + stderr }),
    );
  });
}

async function deploy(
  stack: string,
  source: Source,
  mistake: Partial<Mistake> = {},
  ...flags: string[]
) {
  const directory = join(projects, stack);
  await mkdir(directory, { recursive: true });
  for (const [name, content] of Object.entries(filesOf(source, mistake)))
    await writeFile(join(directory, name), content, { mode: mistake.fileMode ?? 0o755 });
  // The timeout only stops a broken test.
  return shoal(directory, 'stack', 'deploy', '--timeout', '6m', ...flags, stack);
}

/** Returns the time of the first exit of the stack's service. */
async function crashTimeMs(stack: string): Promise<number> {
  const filters = encodeURIComponent(JSON.stringify({ service: [`${stack}_web`] }));
  const { text } = await cluster.api(cluster.host(1), 'GET', `/tasks?filters=${filters}`);
  const failed = (JSON.parse(text) as TaskJson[]).filter(({ Status }) =>
    ['failed', 'complete'].includes(Status.State),
  );
  return Math.min(...failed.map(({ Status }) => Date.parse(Status.Timestamp)));
}

/** Waits until `shoal status` has a problem for the stack's service, logs the delay, and returns the cause and the remedy. */
async function problemOf(t: ExecutionContext, stack: string): Promise<string> {
  const findIn = (text: string) =>
    (JSON.parse(text) as ProblemsJson).Problems.find(
      ({ Object: { Name } }) => Name === `${stack}_web`,
    );
  await until(`a problem of ${stack}`, async () =>
    findIn((await cluster.api(cluster.host(1), 'GET', '/problems')).text),
  );
  const listedAtMs = Date.now();
  const crashedAtMs = await crashTimeMs(stack);
  const found = findIn((await shoal(projects, 'status', '--format', 'json')).output);
  // The second time includes the start of the client, which is slow on a busy machine.
  const [listed, shown] = [listedAtMs, Date.now()].map((atMs) => (atMs - crashedAtMs) / 1000);
  t.log(
    `after the crash, the API listed the problem in ${listed} s, and shoal status in ${shown} s`,
  );
  return `${found?.Cause}\n${found?.Remedy}`;
}

for (const [index, mistake] of MISTAKES.entries()) {
  if (mistake.isLocal) continue;
  const { title, service, earlier, corrected, others = {}, unseen, trigger } = mistake;
  const stack = `case${index}`;
  test(`a deployment with ${title} reports the cause and the fix`, (t) =>
    deployments.run(async () => {
      if (earlier !== undefined) t.like(await deploy(stack, earlier, mistake), { code: 0 });
      const { code, output } = await deploy(stack, service, mistake);
      t.log(output);
      t.is(code, mistake.code);
      t.notRegex(output, /services not ready after/);
      if (trigger) t.like(await shoal(projects, ...trigger, `${stack}_web`), { code: 0 });
      const report = unseen ? await problemOf(t, stack) : output;
      t.regex(report, mistake.cause);
      t.regex(report, mistake.fix);
      if (mistake.notice) t.regex(output, mistake.notice);
      if (mistake.status) t.regex(await problemOf(t, stack), mistake.status);
      if (corrected !== undefined) {
        if (mistake.removed) {
          const removal = ['service', 'rm', `${stack}_${mistake.removed}`];
          const { output: refusal } = await deploy(stack, corrected, mistake);
          t.true(refusal.includes(`run "shoal ${removal.join(' ')}"`), refusal);
          t.like(await shoal(projects, ...removal), { code: 0 });
        }
        const again = await deploy(stack, corrected, mistake);
        t.is(again.code, 0, again.output);
      }
      // A service that keeps restarting would slow down the other rows.
      for (const name of ['web', ...Object.keys(others)])
        await cluster.api(cluster.host(1), 'DELETE', `/services/${stack}_${name}`);
    }));
}

test('a deployment that is repeated after its cause has gone succeeds, and ends with its URLs', (t) =>
  deployments.run(async () => {
    const gate = join(projects, 'gate');
    await mkdir(gate);
    const version = (VERSION: string) => ({
      command: ['sh', '-c', 'test $$VERSION = 1 -o -e /gate/open && exec serve'],
      environment: { VERSION },
      volumes: [`${gate}:/gate:ro`],
      ports: ['8120:80'],
      deploy: {
        replicas: 2,
        update_config: { order: 'stop-first', monitor: VERSION === '1' ? '1s' : '10s' },
        placement: { constraints: ['node.hostname==h1'] },
      },
    });
    t.like(await deploy('again', version('1')), { code: 0 });
    t.like(await deploy('again', version('2'), {}, '--no-atomic'), { code: 1 });
    await writeFile(join(gate, 'open'), '');
    // A task that has started before the file existed must not fail during the next deployment.
    await until('the new version to listen', async () => {
      const tasks = await cluster.running(cluster.host(1), 'again_web', 2);
      const task = tasks.find(({ Spec }) => Spec.ContainerSpec.Env?.includes('VERSION=2'));
      return task && (await cluster.execIn(task, 'pidof httpd')).code === 0;
    });
    const { code, output } = await deploy('again', version('2'));
    t.is(code, 0, output);
    t.regex(
      output,
      /^Deployed release 3 of stack again on cluster \S+ in \w+\n {2}http:\/\/[\d.]+:8120 {2}[24]\d\d/m,
    );
  }));
