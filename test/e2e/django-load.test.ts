// Checks that visitors of examples/django only wait while Shoal replaces, restarts or moves its services. The site's
// server mounts a volume, so each update stops it before the new one starts.
import { appendFile, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { LAUNCHER } from '../bench/compare/systems.ts';
import { copyProject, loadDjangoImages, setVersion, TEMPLATE } from '../examples/django/project.ts';
import { Site } from '../examples/django/site.ts';
import { visitDuring } from '../examples/django/visitors.ts';
import { TestCluster, until } from './support/cluster.ts';

const UPDATES = Number(process.env.DJANGO_UPDATES ?? 20);
const PATIENCE_MS = 30_000;

const cluster = new TestCluster('e2e-djlo', {
  ENGINE_CHECKOUT: join(import.meta.dirname, '../..'),
});
const parent = await mkdtemp(join(tmpdir(), 'shoal-django-'));
const project = await copyProject(parent);

const shoal = (...args: string[]) => cluster.shoal(cluster.host(1), ...args);
const deploy = () => shoal('deploy', '-f', join(project, 'compose.yaml'), '--timeout', '9m');
const site = () => new Site(cluster.host(1).address, 'route', PATIENCE_MS);
const setAvailability = (name: string, availability: string) =>
  cluster.ok(cluster.host(1), `node update --availability ${availability} ${name}`);

test.before(async () => {
  // The launcher keeps the example's image names and host name from reaching a registry or a DNS server.
  await cluster.up(3, 3, '--root', LAUNCHER);
  await cluster.ok(cluster.host(1), 'swarm update --dispatcher-heartbeat 3s');
  await loadDjangoImages(cluster, cluster.hosts);
  // The hosts share this machine's file system, so hide the project from them.
  for (const host of cluster.hosts)
    await cluster.exec(host, 'mount', '-t', 'tmpfs', 'none', parent);
  for (const name of ['h1', 'h3']) await setAvailability(name, 'pause');
  await deploy();
  await setAvailability('h3', 'active');
  await until('the site to accept an upload', () => site().upload());
});
test.after.always(async () => {
  await cluster.down();
  await rm(parent, { recursive: true });
});

/** Returns the failures of the visitors who use the route and the published port during `action`. */
async function failuresDuring(t: ExecutionContext, action: () => Promise<unknown>) {
  const sites = [site(), new Site(cluster.host(3).address, 'port', PATIENCE_MS)];
  const { served, failures, uploads, longestMs, gapMs } = await visitDuring(sites, action);
  t.log(`${served} visits served, ${failures.length} failed, the longest took ${longestMs} ms`);
  t.log(`no visit was served for ${gapMs} ms`);
  t.true(served > 0);
  await until('the site to have all uploads', async () => {
    const missing = await site().missing(uploads);
    if (missing.length > 0) throw new Error(`it lacks ${missing.join(', ')}`);
    return true;
  });
  return failures;
}

/** Gunicorn has one worker, which opens a connection for each request. Only that request can lose its database. */
function checkOnlyOpenConnectionFailed(t: ExecutionContext, failures: readonly string[]): void {
  const lost = failures.findIndex((failure) => failure.endsWith('status 500'));
  t.deepEqual(
    failures.filter((_, at) => at !== lost),
    [],
  );
}

async function hostOf(service: string): Promise<string | undefined> {
  const [task] = await cluster.running(cluster.host(1), `django_${service}`, 1);
  const nodes = await cluster.nodes(cluster.host(1));
  return nodes.find(({ ID }) => ID === task?.NodeID)?.Description.Hostname;
}

for (const service of ['web', 'nginx']) {
  test.serial(`a restart of ${service} loses no request`, async (t) => {
    t.deepEqual(await failuresDuring(t, () => shoal('restart', `django_${service}`)), []);
  });
}

test.serial('a restart of the database fails only a request that is connected to it', async (t) => {
  checkOnlyOpenConnectionFailed(t, await failuresDuring(t, () => shoal('restart', 'django_db')));
});

test.serial('a move of the database fails only a request that is connected to it', async (t) => {
  const move = async () => {
    await shoal('volume', 'move', 'django_postgres_data', '--to', 'h3');
    await until('the database to run on h3', async () => (await hostOf('db')) === 'h3');
  };
  checkOnlyOpenConnectionFailed(t, await failuresDuring(t, move));
});

for (let version = 1; version <= UPDATES; version++) {
  test.serial(`update ${version} of the code loses no request`, async (t) => {
    await setVersion(project, `v${version}`);
    t.deepEqual(await failuresDuring(t, deploy), []);
    t.is(await site().title(), `Uploads v${version}`);
  });
}

test.serial(
  'a version that returns status 500 is rolled back before a visitor gets it',
  async (t) => {
    await appendFile(join(project, TEMPLATE), '{% unknown %}');
    const failing = () => t.throwsAsync(deploy, { message: /was rolled back/ });
    t.deepEqual(await failuresDuring(t, failing), []);
    t.is(await site().title(), `Uploads v${UPDATES}`);
  },
);

test.serial('a drain of the other services loses no request', async (t) => {
  t.deepEqual(await failuresDuring(t, () => shoal('node', 'drain', 'h2', '--wait')), []);
  t.is(await hostOf('web'), 'h3');
});

test.serial('a drain of all services fails only a request that uses the database', async (t) => {
  await shoal('node', 'activate', 'h2');
  const drain = () => shoal('node', 'drain', 'h3', '--wait');
  checkOnlyOpenConnectionFailed(t, await failuresDuring(t, drain));
  t.deepEqual([await hostOf('web'), await hostOf('db')], ['h2', 'h2']);
});
