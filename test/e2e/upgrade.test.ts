// Upgrades three managers of the previous release host by host, under requests.

import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { FIRST_FORMAT } from '../../shared/migrations/format.ts';
import { PREVIOUS_COMMIT, releasedVersion } from '../support/released-version.ts';
import { askHosts } from './support/ask-hosts.ts';
import { type Host, IMAGE, PAGE, TestCluster, until } from './support/cluster.ts';
import { idleConnection } from './support/idle-connection.ts';
import { awaitMigration, maintenanceOf } from './support/upgrade-format.ts';
import { beginTransfers } from './support/upgrade-transfers.ts';

const ROOT = fileURLToPath(new URL('../../', import.meta.url));

/** Requests `web` by its virtual IP over the overlay, and prints one line for each result. */
const OVERLAY_CLIENT = `
  until vip=$(nslookup -type=a web. | awk '/^Name/ { getline; print $2 }') && [ -n "$vip" ]; do sleep 0.2; done
  while usleep 50000; do timeout 30 wget -q -O /dev/null http://$vip${PAGE} 2>&1 && echo ok || echo failed; done`;

const DATA = 'type=volume,src=data,dst=/data';

/** Writes a random value to an empty volume, so that a task that starts without its data has another value. */
const DATABASE = '[ -s /data/id ] || cat /proc/sys/kernel/random/uuid >/data/id; exec serve';

const cluster = new TestCluster('e2e-up');
const released = releasedVersion(PREVIOUS_COMMIT);
test.after.always(() => cluster.down());

test('a cluster of the previous release is upgraded without a lost request', async (t) => {
  await cluster.up(3, 3, '--root', released);
  const [h1, h2, h3] = [cluster.host(1), cluster.host(2), cluster.host(3)];
  // On a busy machine, a restart can take longer than the default three heartbeats.
  await cluster.ok(h1, 'swarm update --dispatcher-heartbeat 5m');
  await cluster.ok(h1, 'secret create key /etc/hostname');
  await cluster.ok(h1, 'network create -d overlay inner');
  const mounts = `--mount ${DATA} --secret key --network inner`;
  const writer = `-d --mode global --restart-condition none --mount ${DATA}`;
  await cluster.create(h1, 'writer', writer, 'sh', '-c', 'echo old >/data/kept');
  await until('the volumes to be written', async () => {
    const states = await cluster.ok(h1, 'service ps writer --format {{.CurrentState}}');
    return states.match(/^Complete/gm)?.length === 3;
  });
  await cluster.ok(h1, 'service rm writer');
  // The replicas leave a drained node without their copies, whichever version leads.
  const policy = '--label shoal.place-volume=prefer';
  await cluster.create(h1, 'web', `-d --replicas 6 --publish 8090:80 ${mounts} ${policy}`);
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
  const database = await createDatabase();
  const redeployStack = await deployStack(t);
  const endTransfers = await beginTransfers(t, cluster, released);

  const restart = async (host: Host) => {
    const startedMs = Date.now();
    await cluster.local('restart', '--host', host.name, '--root', ROOT);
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
    await restart(h1);
    await restart(h2);
  });
  const after = await Promise.all([h1, h2].map((host) => containersOf(host)));
  t.deepEqual(after, before, 'containers keep running');
  const page = await cluster.ok(h2, `exec ${client} wget -q -O - http://web${PAGE}`);
  t.regex(page, /^Hello from/, 'a container of the previous release still resolves names');

  // h3 still runs the previous release, and can be the leader.
  for (const host of [h1, h3]) {
    const lines = await until(`${host.name} to read the logs of all nodes`, async () => {
      const found = (await cluster.ok(host, 'service logs --raw web')).match(/^logged-on-.*/gm);
      return found !== null && found.length >= 3 && found.sort();
    });
    t.deepEqual(lines, ['logged-on-h1', 'logged-on-h2', 'logged-on-h3']);
  }
  t.true(await isOpen(held), 'an idle connection stays open');

  // The previous release stops these tasks, so requests are not counted meanwhile.
  await cluster.ok(h1, 'node update --availability drain h3');
  await until('h3 to be drained', async () => (await containersOf(h3)).join() === '');
  await cluster.running(h1, 'web', 6);
  t.is((await maintenanceOf(cluster))?.Format, FIRST_FORMAT, 'the migration waits for h3');
  await underRequests(async () => {
    await restart(h3);
    await awaitMigration(cluster);
    await cluster.ok(h1, 'node update --availability active h3');
    await cluster.ok(h1, 'service update -d --force --update-order start-first web');
    await until('the update to be completed', async () => {
      const state = await cluster.ok(h1, 'service inspect web -f {{.UpdateStatus.State}}');
      return state === 'completed';
    });
  });

  await endTransfers();
  for (const host of cluster.hosts) {
    const kept = await cluster.ok(host, 'run --rm -v data:/data', IMAGE, 'cat', '/data/kept');
    t.is(kept, 'old', 'the image and the volume are kept');
  }
  t.regex(await cluster.ok(h3, 'secret ls'), /key/);

  t.deepEqual(await readDatabase(), database, 'the task keeps running with its data');
  await cluster.ok(h1, 'service update -d --force db');
  const replaced = await until('a new task of db', async () => {
    const found = await readDatabase();
    return found.taskId !== database.taskId && found;
  });
  t.is(replaced.data, database.data, 'a new task has the same data');
  t.regex(await cluster.shoal(h1, 'volume', 'move', 'db', '--to', 'h3'), /resumes on h3/);
  await until('db to resume', async () => (await readDatabase()).data === database.data);
  await redeployStack();
});

/** Deploys a stack with the release's client. Returns a function that checks that the current client replaces no task. */
async function deployStack(t: ExecutionContext) {
  const h1 = cluster.host(1);
  const directory = mkdtempSync(`${tmpdir()}/shoal-upgrade-`);
  t.teardown(() => rmSync(directory, { recursive: true }));
  const deploy = { placement: { constraints: ['node.hostname==h1'] } };
  const volumes = ['./app.conf:/etc/app.conf', 'files:/files'];
  const services = {
    app: { build: '.', image: 'shop-app', volumes, deploy },
    worker: { image: IMAGE, command: 'sh -c "exec sleep 900"', restart: 'always', deploy },
  };
  writeFileSync(`${directory}/compose.yaml`, JSON.stringify({ services, volumes: { files: {} } }));
  writeFileSync(`${directory}/Dockerfile`, `FROM ${IMAGE}\nVOLUME /data`);
  writeFileSync(`${directory}/app.conf`, 'debug = no');
  const args = ['stack', 'deploy', '-c', `${directory}/compose.yaml`, 'shop'];
  await promisify(execFile)(`${released}/deploy/shoal`, ['-H', `unix://${h1.socket}`, ...args]);
  for (const name of Object.keys(services)) await cluster.running(h1, `shop_${name}`, 1);
  const taskIds = async () => (await cluster.ok(h1, 'stack ps -q shop')).split('\n').sort();
  const before = await taskIds();
  return async () => {
    await cluster.shoal(h1, ...args);
    t.deepEqual(await taskIds(), before, 'a stack is redeployed without replacing a task');
  };
}

/** Creates the service `db`, which has one replica and a local volume. Its task starts on h2, but has no constraint. */
async function createDatabase() {
  const h1 = cluster.host(1);
  const setOthers = async (availability: string) => {
    for (const name of ['h1', 'h3'])
      await cluster.ok(h1, `node update --availability ${availability}`, name);
  };
  await setOthers('pause');
  await cluster.create(h1, 'db', '-d --mount type=volume,src=db,dst=/data', 'sh', '-c', DATABASE);
  const database = await readDatabase();
  await setOthers('active');
  return database;
}

/** Waits for the running task of `db`, and returns its ID and the content of its volume. */
function readDatabase() {
  return until('the data of db', async () => {
    const [task] = await cluster.running(cluster.host(1), 'db', 1);
    if (task === undefined) return undefined;
    const { code, stdout } = await cluster.execIn(task, 'cat /data/id');
    return code === 0 && stdout !== '' && { taskId: task.ID, data: stdout };
  });
}
