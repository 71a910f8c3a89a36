// Deploys examples/django from its own files on three hosts, and checks after each everyday chore that nothing is lost.
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import type { ProblemsJson } from '../../shared/docker/api/problems.ts';
import { LAUNCHER } from '../bench/compare/systems.ts';
import { copyProject, loadDjangoImages, setTitle } from '../examples/django/project.ts';
import { Site, type Upload } from '../examples/django/site.ts';
import { visitDuring } from '../examples/django/visitors.ts';
import { type Host, type TaskView, TestCluster, until } from './support/cluster.ts';

const SERVICES = ['db', 'nginx', 'redis', 'web', 'worker'];

const cluster = new TestCluster('e2e-djan', {
  ENGINE_CHECKOUT: join(import.meta.dirname, '../..'),
});
const parent = await mkdtemp(join(tmpdir(), 'shoal-django-'));
const project = await copyProject(parent);
const uploads: Upload[] = [];
let workers = 1;

test.before(async () => {
  // The launcher keeps the example's image names and host name from reaching a registry or a DNS server.
  await cluster.up(3, 3, '--root', LAUNCHER);
  await cluster.ok(cluster.host(1), 'swarm update --dispatcher-heartbeat 3s');
  await loadDjangoImages(cluster, cluster.hosts);
  // The hosts share this machine's file system, so hide the project from them.
  for (const host of cluster.hosts)
    await cluster.exec(host, 'mount', '-t', 'tmpfs', 'none', parent);
});
test.after.always(async () => {
  await cluster.down();
  await rm(parent, { recursive: true });
});

/** The client and the visitors use the first host, which never has data. */
const shoal = (...args: string[]) => cluster.shoal(cluster.host(1), ...args);
const site = () => new Site(cluster.host(1).address, 'route');
const deploy = () => shoal('deploy', '-f', join(project, 'compose.yaml'), '--timeout', '9m');

function running(service: string): Promise<readonly TaskView[]> {
  return cluster.running(cluster.host(1), `django_${service}`, service === 'worker' ? workers : 1);
}

async function redis(command: string): Promise<string> {
  const [task] = await running('redis');
  return (await cluster.execIn(task as TaskView, `redis-cli ${command}`)).stdout.trim();
}

async function problems(): Promise<ProblemsJson['Problems']> {
  return ((await cluster.api(cluster.host(1), 'GET', '/problems')).body as ProblemsJson).Problems;
}

/** Runs a chore while the scheduler cannot use some hosts, so that the test knows where the data goes. */
async function without(hosts: readonly Host[], chore: () => Promise<unknown>): Promise<void> {
  const set = async (availability: string): Promise<void> => {
    for (const { name } of hosts)
      await cluster.ok(cluster.host(1), `node update --availability ${availability} ${name}`);
  };
  await set('pause');
  await chore();
  await set('active');
}

/** Checks that all tasks run on `host`, that the site has every upload and accepts more, and that `status` has no alert. */
async function verify(t: ExecutionContext, host: Host): Promise<void> {
  const nodes = await cluster.nodes(cluster.host(1));
  for (const service of SERVICES) {
    for (const { NodeID } of await running(service))
      t.is(nodes.find(({ ID }) => ID === NodeID)?.Description.Hostname, host.name, service);
  }
  // A task without a health check can count as running before it serves.
  uploads.push(await until('the site to accept an upload', () => site().upload()));
  for (let count = 0; count < 5; count++) uploads.push(await site().upload());
  await until('the site to have all uploads', async () => {
    const missing = await site().missing(uploads);
    if (missing.length > 0) throw new Error(`it lacks ${missing.join(', ')}`);
    return true;
  });
  // Redis can give all jobs to the same worker.
  for (const task of await running('worker')) {
    const { stdout } = await cluster.execIn(task, 'ls /app/media/uploads');
    for (const { name } of uploads) t.true(stdout.includes(name), name);
  }
  // The command fails while a problem is a warning or worse.
  t.regex(await until('a healthy status', () => shoal('status')), /^django +(\d)\/\1 /m);
}

/** Declares a test, during which Shoal must never report that a task has started without its data. */
function chore(title: string, run: (t: ExecutionContext) => Promise<void>): void {
  test.serial(title, async (t) => {
    const alerts = new Set<string>();
    const timer = setInterval(async () => {
      // A read fails while there is no leader.
      for (const { Kind, Cause } of (await problems().catch(() => undefined)) ?? [])
        if (Kind === 'data-left-behind') alerts.add(Cause);
    }, 500);
    t.teardown(() => clearInterval(timer));
    await run(t);
    t.deepEqual([...alerts], []);
  });
}

chore('the project builds, migrates its database and serves uploads', async (t) => {
  await without([cluster.host(1), cluster.host(3)], deploy);
  await verify(t, cluster.host(2));
  t.is(await new Site(cluster.host(3).address, 'port').title(), 'Uploads');
  // Redis has only the volume of its image.
  t.deepEqual([await redis('set kept yes'), await redis('save')], ['OK', 'OK']);
});

chore('a changed variable replaces the tasks beside their data', async (t) => {
  const [before] = await running('db');
  await setTitle(project, 'Changed');
  await deploy();
  await verify(t, cluster.host(2));
  t.is(await site().title(), 'Changed');
  t.not((await running('db'))[0]?.ID, before?.ID);
});

chore('visitors wait while the server behind nginx restarts', async (t) => {
  const visits = await visitDuring([site()], () => shoal('restart', 'django_web'));
  t.deepEqual(visits.failures, []);
  t.true(visits.served > 0);
  uploads.push(...visits.uploads);
});

chore('added workers find the uploads, also after the next deployment', async (t) => {
  workers = 3;
  await shoal('scale', `django_worker=${workers}`);
  const ids = async () => (await running('worker')).map(({ ID }) => ID).sort();
  const before = await ids();
  await deploy();
  t.deepEqual(await ids(), before);
  await verify(t, cluster.host(2));
  const explanation = await shoal('service', 'explain', 'django_worker');
  t.regex(explanation, /^django_worker\.3 +running +h2 +volume django_media is on h2$/m);
  t.regex(explanation, /^h3 .* no: volume django_media is on h2$/m);
});

chore('a drain moves all services with their data', async (t) => {
  await without([cluster.host(1)], () => shoal('node', 'drain', 'h2', '--wait'));
  await shoal('node', 'activate', 'h2');
  await verify(t, cluster.host(3));
  t.is(await redis('get kept'), 'yes');
});

chore('all services wait for their host while it is stopped', async (t) => {
  await cluster.local('stop', '--host', 'h3');
  await until('all services to wait for their data', async () => {
    const waiting = (await problems()).filter(({ Kind }) => Kind === 'data-unavailable');
    return SERVICES.every((name) => waiting.some((one) => one.Object.Name === `django_${name}`));
  });
  await cluster.local('start', '--host', 'h3');
  await cluster.ready(cluster.host(1), 3);
  await verify(t, cluster.host(3));
  t.is(await redis('get kept'), 'yes');
});

chore('the only host that is left restarts each process, and all after its reboot', async (t) => {
  const last = cluster.host(3);
  const alone = new Site(last.address, 'route');
  const containers = async () => (await cluster.ok(last, 'ps -q')).split('\n').sort();
  /** Waits until the site has finished one more upload, because a crash of Redis would lose its job. */
  const serves = async (after: string) => {
    const startMs = performance.now();
    uploads.push(await until(`an upload after ${after}`, () => alone.upload(), 120_000));
    t.log(`an upload succeeded ${Math.round(performance.now() - startMs)} ms after ${after}`);
    const isComplete = async () => (await alone.missing(uploads)).length === 0;
    await until(`all uploads after ${after}`, isComplete, 120_000);
  };
  const before = await containers();
  for (const name of ['h1', 'h2']) await cluster.local('kill', '--host', name);
  for (const service of SERVICES) {
    const filter = `label=com.docker.swarm.service.name=django_${service}`;
    for (const id of (await cluster.ok(last, `ps -q --filter ${filter}`)).trim().split('\n'))
      await cluster.ok(last, `kill ${id}`);
    await serves(`the crash of ${service}`);
  }
  await cluster.local('kill', '--host', last.name);
  await Promise.all([cluster.local('start', '--host', last.name), serves('the reboot')]);
  for (const name of ['h1', 'h2']) await cluster.local('start', '--host', name);
  await cluster.ready(cluster.host(1), 3);
  await until('the other hosts to serve', async () => (await site().missing(uploads)).length === 0);
  await until('the same containers', async () => `${await containers()}` === `${before}`);
  t.deepEqual([await site().missing(uploads), await redis('get kept')], [[], 'yes']);
});
