// Stops all hosts of a release's cluster, and starts them with this version.
import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { CURRENT_FORMAT } from '../../../shared/migrations/format.ts';
import { differences } from '../../support/released/differences.ts';
import { releasedVersion } from '../../support/released-version.ts';
import { BOUNDS, type Host, IMAGE, PAGE, TestCluster, until } from './cluster.ts';

const ROOT = resolve(import.meta.dirname, '../../..');
const QUICK = '-d --no-resolve-image --stop-grace-period 0s --restart-delay 0s';
/** Writes a random value to an empty volume, so that a task that starts without its data has another value. */
const DATABASE = '[ -s /data/id ] || cat /proc/sys/kernel/random/uuid >/data/id; exec serve';

export function testColdUpgrade(commit: string): void {
  const cluster = new TestCluster(`e2e-co${commit.slice(0, 2)}`, {
    SHOAL_LOCAL_RESOLVER: '127.0.0.1',
  });
  const directory = mkdtempSync(join(tmpdir(), 'shoal-cold-upgrade-'));
  const [key, backup] = [join(directory, 'key'), join(directory, 'cluster.backup')];
  writeFileSync(key, 'opens sesame');
  test.after.always(async () => {
    rmSync(directory, { recursive: true });
    await cluster.down();
  });

  test.serial(`a cluster of ${commit} keeps everything after a stop and a start`, async (t) => {
    const released = releasedVersion(commit);
    await cluster.up(3, 2, '--root', released);
    const h1 = cluster.host(1);
    await createObjects(cluster, key);
    const data = await readData(cluster);
    const args = ['-H', `unix://${h1.socket}`, 'cluster', 'backup', backup];
    const shoal = `${released}/deploy/shoal`;
    await promisify(execFile)(shoal, [...args, '--passphrase-file', key], BOUNDS);
    const before = await objectsOf(cluster);

    const onAllHosts = (command: string) =>
      Promise.all(cluster.hosts.map(({ name }) => cluster.local(command, '--host', name)));
    await onAllHosts('stop');
    for (const { socket } of cluster.hosts) writeFileSync(join(dirname(socket), 'root'), ROOT);
    await onAllHosts('start');
    await cluster.ready(h1, 3);

    t.is(await readData(cluster), data);
    t.deepEqual(differences(before, await objectsOf(cluster)), []);
    await checkServing(t, cluster);
    for (const { socket } of cluster.hosts)
      t.is(readFileSync(join(dirname(socket), 'state/format'), 'utf8'), `${CURRENT_FORMAT}\n`);
    await until('the leader to commit the migration', async () =>
      cluster.hosts.some(({ socket }) =>
        readFileSync(join(dirname(socket), 'shoald.log'), 'utf8').includes(
          "migrated the cluster's state",
        ),
      ),
    );
  });

  test.serial(`the backup of ${commit} is restored on a new host`, async (t) => {
    for (const { name } of cluster.hosts) await cluster.local('remove', '--host', name);
    const host = await cluster.add('h4');
    cluster.hosts = [host];
    const flags = ['--passphrase-file', key, '--advertise-addr', host.address];
    await cluster.shoal(host, 'backup', 'restore', 'cluster', backup, ...flags);
    await cluster.create(host, 'reader', `${QUICK} --secret key --constraint node.hostname==h4`);
    t.is(await inTask(cluster, 'reader', 'cat /run/secrets/key'), 'opens sesame');
    t.is(await cluster.ok(host, 'service ls --format {{.Name}}'), 'db\nreader\nweb');
  });
}

async function createObjects(cluster: TestCluster, key: string): Promise<void> {
  const h1 = cluster.host(1);
  await cluster.ok(h1, 'secret create key', key);
  await cluster.ok(h1, 'config create settings', key);
  await cluster.ok(h1, 'network create -d overlay inner');
  await cluster.ok(h1, 'node update --label-add role=data h3');
  await cluster.ok(cluster.host(3), 'volume create --label app=db data');
  const files = '--secret key --config settings';
  await cluster.create(h1, 'web', `${QUICK} --mode global -p 8090:80 --network inner ${files}`);
  const placed = '--constraint node.labels.role==data --mount type=volume,src=data,dst=/data';
  await cluster.create(h1, 'db', `${QUICK} --network inner ${placed}`, 'sh', '-c', DATABASE);
  await cluster.running(h1, 'web', 3);
}

/** Returns the IDs and specs of the cluster's objects, and the images and volumes of each host. */
async function objectsOf(cluster: TestCluster): Promise<Record<string, unknown>> {
  const objects: Record<string, unknown> = {};
  const get = async <T>(host: Host, path: string) =>
    (await cluster.api(host, 'GET', path)).body as T;
  type Listed = Record<string, unknown>[];
  for (const kind of ['nodes', 'services', 'secrets', 'configs'])
    for (const { ID, Spec, Endpoint } of await get<Listed>(cluster.host(1), `/${kind}`))
      objects[`${kind}/${ID}`] = { Spec, Endpoint };
  const { Id, IPAM } = await get<Listed[0]>(cluster.host(1), '/networks/inner');
  objects.inner = { Id, IPAM };
  objects.tokens = (await get<Listed[0]>(cluster.host(1), '/swarm')).JoinTokens;
  for (const host of cluster.hosts) {
    const image = await cluster.ok(host, 'image inspect -f {{.Id}}', IMAGE);
    objects[host.name] = { image, ...(await get<object>(host, '/volumes')) };
  }
  return objects;
}

/** Returns the output of a command in a task of the service, once it succeeds with an output. */
function inTask(cluster: TestCluster, service: string, command: string): Promise<string> {
  return until(`"${command}" in ${service}`, async () => {
    // After a start, the managers list the tasks from before the stop until their nodes report.
    for (const task of await cluster.tasks(cluster.host(1), service)) {
      const { code, stdout } = await cluster.execIn(task, command);
      if (code === 0 && stdout !== '') return stdout.trim();
    }
    return undefined;
  });
}

const readData = (cluster: TestCluster) => inTask(cluster, 'db', 'cat /data/id');

async function checkServing(t: ExecutionContext, cluster: TestCluster): Promise<void> {
  const h1 = cluster.host(1);
  for (const { name, address } of cluster.hosts)
    await until(`${name} to serve`, () => cluster.fetchFrom(h1, `http://${address}:8090${PAGE}`));
  t.regex(await inTask(cluster, 'web', `timeout 10 wget -q -O - http://db${PAGE}`), /^Hello from/);
  for (const file of ['/run/secrets/key', '/settings'])
    t.is(await inTask(cluster, 'web', `cat ${file}`), 'opens sesame');
}
