// Upgrades three managers of an earlier version host by host, under requests, and then downgrades one of them.

import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { releasedVersion } from '../../support/released-version.ts';
import { askHosts } from './ask-hosts.ts';
import { type Host, IMAGE, PAGE, TestCluster, until } from './cluster.ts';
import { idleConnection } from './idle-connection.ts';
import { beginTransfers } from './upgrade-transfers.ts';

const ROOT = fileURLToPath(new URL('../../../', import.meta.url));

/** Requests `web` by its virtual IP over the overlay, and prints one line for each result. */
const OVERLAY_CLIENT = `
  until vip=$(nslookup -type=a web. | awk '/^Name/ { getline; print $2 }') && [ -n "$vip" ]; do sleep 0.2; done
  while usleep 50000; do timeout 30 wget -q -O /dev/null http://$vip${PAGE} 2>&1 && echo ok || echo failed; done`;

/** A release, and the optional steps of its test. */
type Release = Readonly<{
  commit: string;
  hasSchedules: boolean;
  hasDatabase: boolean;
  hasDowngrade: boolean;
  /** Whether the release's client deploys stacks. Otherwise Docker's client does. */
  hasStacks: boolean;
  /** Whether the release has every kind of transfer. */
  hasTransfers?: boolean;
}>;

const ALL_STEPS = { hasSchedules: true, hasDatabase: true, hasDowngrade: true, hasStacks: true };

/** From the oldest to the newest. */
export const RELEASES: readonly Release[] = [
  { commit: 'faa161a', ...ALL_STEPS, hasSchedules: false, hasDatabase: false, hasStacks: false },
  { commit: 'b03e9246', ...ALL_STEPS, hasDatabase: false },
  // The upgraded managers record the database's volume, and this release cannot read that record.
  { commit: '2ad154a9', ...ALL_STEPS, hasDowngrade: false },
  { commit: '16ae15a1', ...ALL_STEPS },
  { commit: '7149fa48', ...ALL_STEPS },
  { commit: 'b0dae96c', ...ALL_STEPS, hasTransfers: true },
  { commit: 'a48e61f88', ...ALL_STEPS, hasTransfers: true },
  { commit: '6edf94598', ...ALL_STEPS, hasTransfers: true },
];

const DATA = 'type=volume,src=data,dst=/data';

/** Writes a random value to an empty volume, so that a task that starts without its data has another value. */
const DATABASE = '[ -s /data/id ] || cat /proc/sys/kernel/random/uuid >/data/id; exec serve';

export function testUpgrade(release: Release): void {
  const { commit } = release;
  const cluster = new TestCluster(`e2e-up${commit.slice(0, 2)}`);
  test.after.always(`remove the cluster of ${commit}`, () => cluster.down());
  test.serial(`a cluster of ${commit} is upgraded without a lost request`, async (t) => {
    await upgrade(t, cluster, releasedVersion(commit), release);
    await cluster.down();
  });
}

async function upgrade(
  t: ExecutionContext,
  cluster: TestCluster,
  released: string,
  { hasSchedules, hasDatabase, hasDowngrade, hasStacks, hasTransfers }: Release,
) {
  await cluster.up(3, 3, '--root', released);
  const [h1, h2, h3] = [cluster.host(1), cluster.host(2), cluster.host(3)];
  // On a busy machine, a restart can take longer than the default three heartbeats.
  await cluster.ok(h1, 'swarm update --dispatcher-heartbeat 5m');
  await cluster.ok(h1, 'secret create key /etc/hostname');
  await cluster.ok(h1, 'network create -d overlay inner');
  // A volume that a service writes gets a record, which prevents the downgrade to the first two releases.
  const mounts = `--mount ${DATA},readonly=${!hasDatabase} --secret key --network inner`;
  const writer = `-d --mode global --restart-condition none --mount ${DATA}`;
  await cluster.create(h1, 'writer', writer, 'sh', '-c', 'echo old >/data/kept');
  await until('the volumes to be written', async () => {
    const states = await cluster.ok(h1, 'service ps writer --format {{.CurrentState}}');
    return states.match(/^Complete/gm)?.length === 3;
  });
  await cluster.ok(h1, 'service rm writer');
  await cluster.create(h1, 'web', `-d --replicas 6 --publish 8090:80 ${mounts}`);
  await cluster.running(h1, 'web', 6);
  const containersOf = async (host: Host, name = 'web') =>
    (await cluster.ok(host, `ps -q -f name=${name}`)).split('\n').sort();
  for (const host of cluster.hosts) {
    const [id] = await containersOf(host);
    await cluster.ok(host, `exec ${id} sh -c`, `echo logged-on-${host.name} >/proc/1/fd/1`);
    await until(`${host.name} to answer`, () =>
      cluster.fetchFrom(h1, `http://${host.address}:8090${PAGE}`),
    );
  }
  const placed = '-d --network inner --constraint node.hostname==h2';
  await cluster.create(h1, 'client', placed, 'sh', '-c', OVERLAY_CLIENT);
  await cluster.running(h1, 'client', 1);
  const [client] = await containersOf(h2, 'client');
  const overlayResults = async () => (await cluster.ok(h2, `logs ${client}`)).split('\n');
  await until('a request over the overlay', async () => (await overlayResults()).includes('ok'));
  const [server = ''] = await containersOf(h1);
  const held = { host: h2, container: client ?? '' };
  const isOpen = await idleConnection(cluster, {
    client: held,
    server: { host: h1, container: server },
    name: 'web',
  });
  const database = hasDatabase ? await createDatabase(cluster) : undefined;
  const redeployStack = await deployStack(t, cluster, released, { hasStacks, hasDatabase });
  const endTransfers = hasTransfers ? await beginTransfers(t, cluster, released) : undefined;

  const restart = async (host: Host, root: string) => {
    const startedMs = Date.now();
    await cluster.local('restart', '--host', host.name, '--root', root);
    await cluster.ready(host, 3);
    t.log(`${host.name}: ${Date.now() - startedMs} ms`);
  };
  const underRequests = async (work: () => Promise<unknown>) => {
    const overlayBefore = (await overlayResults()).length;
    const end = await askHosts(cluster, h1, cluster.hosts, `8090${PAGE}`);
    await work();
    const { asked, failed } = await end();
    const overlay = (await overlayResults()).slice(overlayBefore);
    t.log(`${asked} requests to the published port, ${overlay.length} over the overlay`);
    t.deepEqual(failed, []);
    t.deepEqual([...new Set(overlay)], ['ok']);
  };
  const before = await Promise.all([h1, h2].map((host) => containersOf(host)));
  await underRequests(async () => {
    await restart(h1, ROOT);
    await restart(h2, ROOT);
  });
  const after = await Promise.all([h1, h2].map((host) => containersOf(host)));
  t.deepEqual(after, before, 'containers keep running');
  const page = await cluster.ok(h2, `exec ${client} wget -q -O - http://web${PAGE}`);
  t.regex(page, /^Hello from/, 'a container of the earlier version still resolves names');

  // h3 still runs the earlier version, and can be the leader.
  for (const host of [h1, h3]) {
    const lines = await until(`${host.name} to read the logs of all nodes`, async () => {
      const found = (await cluster.ok(host, 'service logs --raw web')).match(/^logged-on-.*/gm);
      return found !== null && found.length >= 3 && found.sort();
    });
    t.deepEqual(lines, ['logged-on-h1', 'logged-on-h2', 'logged-on-h3']);
  }
  const scheduleJob = async () => {
    await cluster.create(h1, 'yearly', '-d --mode replicated-job --label cron.schedule=@yearly');
    await cluster.ok(h1, 'service rm yearly');
  };
  if (hasSchedules) await t.notThrowsAsync(scheduleJob);
  else
    await t.throwsAsync(scheduleJob, {
      message: /manager h3 runs Shoal 0\.1\.0, and this feature requires 0\.2\.0/,
    });

  t.true(await isOpen(held), 'an idle connection stays open');

  // The earlier version stops these tasks, so requests are not counted meanwhile.
  await cluster.ok(h1, 'node update --availability drain h3');
  await until('h3 to be drained', async () => (await containersOf(h3)).join() === '');
  await cluster.running(h1, 'web', 6);
  await underRequests(async () => {
    await restart(h3, ROOT);
    await cluster.ok(h1, 'node update --availability active h3');
    await cluster.ok(h1, 'service update -d --force --update-order start-first web');
    await until('the update to be completed', async () => {
      const state = await cluster.ok(h1, 'service inspect web -f {{.UpdateStatus.State}}');
      return state === 'completed';
    });
  });

  await endTransfers?.();
  for (const host of cluster.hosts) {
    const kept = await cluster.ok(host, 'run --rm -v data:/data', IMAGE, 'cat', '/data/kept');
    t.is(kept, 'old', 'the image and the volume are kept');
  }
  t.regex(await cluster.ok(h3, 'secret ls'), /key/);
  await t.notThrowsAsync(scheduleJob);

  if (database !== undefined) {
    t.deepEqual(await readDatabase(cluster), database, 'the task keeps running with its data');
    await cluster.ok(h1, 'service update -d --force db');
    const replaced = await until('a new task of db', async () => {
      const found = await readDatabase(cluster);
      return found.taskId !== database.taskId && found;
    });
    t.is(replaced.data, database.data, 'a new task has the same data');
    t.regex(await cluster.shoal(h1, 'volume', 'move', 'db', '--to', 'h3'), /resumes on h3/);
    await until('db to resume', async () => (await readDatabase(cluster)).data === database.data);
  }
  if (hasDowngrade) {
    // The earlier version can read this version's state as long as no new feature is in use.
    await restart(h3, released);
    await cluster.writeConfig(h3, 'by-the-released');
    await until('h1 to have the config', async () =>
      (await cluster.ok(h1, 'config ls')).includes('by-the-released'),
    );
    await restart(h3, ROOT);
  }
  // This records a release, which is a new feature for the first two versions.
  await redeployStack();
}

/** Deploys a stack with the release's client. Returns a function that checks that the current client replaces no task. */
async function deployStack(
  t: ExecutionContext,
  cluster: TestCluster,
  released: string,
  { hasStacks, hasDatabase }: Pick<Release, 'hasStacks' | 'hasDatabase'>,
) {
  const h1 = cluster.host(1);
  const directory = mkdtempSync(`${tmpdir()}/shoal-upgrade-`);
  t.teardown(() => rmSync(directory, { recursive: true }));
  const deploy = { placement: { constraints: ['node.hostname==h1'] } };
  const source = hasStacks ? { build: '.', image: 'shop-app' } : { image: IMAGE };
  // Like the database's volume, this one gets a record, which prevents the downgrade to the first two releases.
  const volumes = ['./app.conf:/etc/app.conf', ...(hasDatabase ? ['files:/files'] : [])];
  const services = {
    app: { ...source, volumes, deploy },
    worker: { image: IMAGE, command: 'sh -c "exec sleep 900"', restart: 'always', deploy },
  };
  writeFileSync(`${directory}/compose.yaml`, JSON.stringify({ services, volumes: { files: {} } }));
  writeFileSync(`${directory}/Dockerfile`, `FROM ${IMAGE}\nVOLUME /data`);
  writeFileSync(`${directory}/app.conf`, 'debug = no');
  const args = ['stack', 'deploy', '-c', `${directory}/compose.yaml`, 'shop'];
  if (!hasStacks) await cluster.ok(h1, args.join(' '));
  else
    await promisify(execFile)(`${released}/deploy/shoal`, ['-H', `unix://${h1.socket}`, ...args]);
  for (const name of Object.keys(services)) await cluster.running(h1, `shop_${name}`, 1);
  const taskIds = async () => (await cluster.ok(h1, 'stack ps -q shop')).split('\n').sort();
  const before = await taskIds();
  return async () => {
    // The release without stacks recorded no digest of a local image, so resolving its tag would change the image.
    await cluster.shoal(h1, ...args, ...(hasStacks ? [] : ['--resolve-image', 'changed']));
    t.deepEqual(await taskIds(), before, 'a stack is redeployed without replacing a task');
  };
}

/** Creates the service `db`, which has one replica and a local volume. Its task starts on h2, but has no constraint. */
async function createDatabase(cluster: TestCluster) {
  const h1 = cluster.host(1);
  const setOthers = async (availability: string) => {
    for (const name of ['h1', 'h3'])
      await cluster.ok(h1, `node update --availability ${availability}`, name);
  };
  await setOthers('pause');
  await cluster.create(h1, 'db', '-d --mount type=volume,src=db,dst=/data', 'sh', '-c', DATABASE);
  const database = await readDatabase(cluster);
  await setOthers('active');
  return database;
}

/** Waits for the running task of `db`, and returns its ID and the content of its volume. */
function readDatabase(cluster: TestCluster) {
  return until('the data of db', async () => {
    const [task] = await cluster.running(cluster.host(1), 'db', 1);
    if (task === undefined) return undefined;
    const { code, stdout } = await cluster.execIn(task, 'cat /data/id');
    return code === 0 && stdout !== '' && { taskId: task.ID, data: stdout };
  });
}
