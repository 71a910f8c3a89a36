// Runs real MariaDB, PostgreSQL, Redis and RabbitMQ with a web application from an ordinary Compose file
// (`notes/`). A client writes to each of them and to the uploads throughout, and no acknowledged write may be lost.
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { type Host, IMAGE_TAR, TestCluster, until } from '../e2e/support/cluster.ts';

const HERE = fileURLToPath(new URL('./', import.meta.url));
const ROOTS = IMAGE_TAR.replace(/[^/]*$/, 'servers');
/** Keeps the daemons from reaching a registry. */
const OFFLINE = { HTTPS_PROXY: 'http://127.0.0.1:9' };
const LIMIT_MS = 300_000;
const WRITE_PAUSE_MS = 1_000;

const PATH = 'ENV PATH=/bin:/usr/bin:/usr/sbin:/usr/lib/rabbitmq/bin';
const server = (data: string, port: number, command: string, ...more: string[]) => [
  `VOLUME ${data}`,
  `EXPOSE ${port}`,
  'ENTRYPOINT ["docker-entrypoint.sh"]',
  `CMD ["${command}"]`,
  ...more,
];
/** The settings of each image, which follow those of the official one. */
const IMAGES = {
  mariadb: server('/var/lib/mysql', 3306, 'mariadbd'),
  postgres: server(
    '/var/lib/postgresql/data',
    5432,
    'postgres',
    'ENV PGDATA=/var/lib/postgresql/data',
    'STOPSIGNAL SIGINT',
  ),
  redis: server('/data', 6379, 'redis-server', 'WORKDIR /data'),
  rabbitmq: server('/var/lib/rabbitmq', 5672, 'rabbitmq-server', 'ENV HOME=/var/lib/rabbitmq'),
  notes: ['CMD ["httpd", "-f", "-h", "/app"]'],
};
const SERVICES = ['mariadb', 'postgres', 'redis', 'rabbitmq', 'web'];
const STORES = ['mariadb', 'postgres', 'redis', 'rabbitmq', 'uploads'];

const cluster = new TestCluster('e2e-apps', OFFLINE);
const directory = await mkdtemp(join(tmpdir(), 'shoal-applications-'));
const acknowledged = new Map(STORES.map((store) => [store, [] as string[]]));
const stopWriting = new AbortController();
let writing: Promise<unknown> | undefined;
let written = 0;

const shoal = (...args: string[]) => cluster.shoal(cluster.host(1), ...args);

/** Returns the lines of the application's response, or undefined unless the store has acknowledged the request. */
async function request(store: string, value = ''): Promise<string[] | undefined> {
  const url = `http://${cluster.host(1).address}:8080/cgi-bin/notes/${store}?${value}`;
  const text = await fetch(url, { signal: AbortSignal.timeout(15_000) })
    .then((response) => response.text())
    .catch(String);
  const lines = text.trim().split('\n');
  return lines.at(-1) === 'ok' ? lines : undefined;
}

async function write(store: string): Promise<boolean> {
  const value = `note-${++written}`;
  const isAcknowledged = (await request(store, value)) !== undefined;
  if (isAcknowledged) acknowledged.get(store)?.push(value);
  return isAcknowledged;
}

async function keepWriting(store: string): Promise<void> {
  while (!stopWriting.signal.aborted) await Promise.all([write(store), sleep(WRITE_PAUSE_MS)]);
}

/** Waits until every store accepts writes, and checks that it has all acknowledged ones. */
async function checkWrites(t: ExecutionContext): Promise<void> {
  for (const [store, values] of acknowledged) {
    await until(`a write to ${store}`, () => write(store), LIMIT_MS);
    const expected = [...values];
    const stored = new Set(await until(`the content of ${store}`, () => request(store), LIMIT_MS));
    t.deepEqual(
      expected.filter((value) => !stored.has(value)),
      [],
      `${store} has every write`,
    );
  }
  t.log([...acknowledged].map(([store, { length }]) => `${store}: ${length}`).join(', '));
}

/** Waits for a running task of the service that is not in `earlier`. */
function runningTask(service: string, earlier: readonly string[] = []) {
  const find = async () =>
    (await cluster.tasks(cluster.host(1), `notes_${service}`)).find(
      ({ ID, Status }) => Status.State === 'running' && !earlier.includes(ID),
    );
  return until(`a running task of ${service}`, find, LIMIT_MS);
}

const runningTasks = (earlier?: readonly string[]) =>
  Promise.all(SERVICES.map((service) => runningTask(service, earlier)));

async function hostOf(nodeId: string): Promise<Host> {
  const node = (await cluster.nodes(cluster.host(1))).find(({ ID }) => ID === nodeId);
  return cluster.hosts.find(({ name }) => name === node?.Description.Hostname) as Host;
}

const onEachHost = (command: string) =>
  Promise.all(cluster.hosts.map(({ name }) => cluster.local(command, '--host', name)));

test.before(async () => {
  await Promise.all([cluster.up(3, 1), promisify(execFile)('bash', [`${HERE}images.sh`, ROOTS])]);
  const h1 = cluster.host(1);
  await cluster.ok(h1, 'swarm update --dispatcher-heartbeat 20s');
  for (const [name, settings] of Object.entries(IMAGES)) {
    const changes = [PATH, ...settings].flatMap((setting) => ['-c', setting]);
    await cluster.ok(h1, 'import', ...changes, `${ROOTS}/${name}.tar`, `shoal-${name}:1`);
  }
  // The hosts share this machine's file system, so hide the project from them.
  for (const host of cluster.hosts) await cluster.exec(host, 'mount', '-t', 'tmpfs', 'none', HERE);
});
test.after.always(async () => {
  stopWriting.abort();
  await writing;
  await cluster.down();
  await rm(directory, { recursive: true });
});

test.serial(
  'the first deployment waits for an import that outlasts the health check',
  async (t) => {
    const tasksOf = (service: string) => cluster.tasks(cluster.host(1), `notes_${service}`, []);
    const isReported = async () =>
      (await tasksOf('mariadb')).some(({ Status }) => /health check fails/.test(Status.Err ?? ''));
    await Promise.all([
      shoal('stack', 'deploy', '-c', `${HERE}notes/compose.yaml`, 'notes'),
      until('the report of the failing health check', isReported, LIMIT_MS),
    ]);
    writing = Promise.all(STORES.map(keepWriting));
    await checkWrites(t);
    const statesOf = async (service: string) =>
      (await tasksOf(service)).map(({ Status }) => Status.State);
    t.deepEqual(await statesOf('mariadb'), ['running']);
    t.deepEqual(await statesOf('schema'), ['complete']);
  },
);

test.serial('a crash of each task loses no acknowledged write', async (t) => {
  const tasks = await runningTasks();
  for (const { NodeID, Status } of tasks)
    await cluster.ok(await hostOf(NodeID), `kill ${Status.ContainerStatus?.ContainerID}`);
  await runningTasks(tasks.map(({ ID }) => ID));
  await checkWrites(t);
});

test.serial('a drain of each node loses no acknowledged write', async (t) => {
  for (const host of cluster.hosts) {
    await shoal('node', 'drain', host.name, '--wait');
    for (const { NodeID } of await runningTasks()) t.not(await hostOf(NodeID), host);
    await checkWrites(t);
    await cluster.ok(cluster.host(1), 'node update --availability active', host.name);
  }
});

test.serial('a reboot of all hosts loses no acknowledged write', async (t) => {
  const tasks = await runningTasks();
  await onEachHost('stop');
  await onEachHost('start');
  await runningTasks(tasks.map(({ ID }) => ID));
  await checkWrites(t);
});

test.serial('one command restores all data from a schedule that names no volume', async (t) => {
  const [bucket, passphrase] = [join(directory, 'backups'), join(directory, 'passphrase')];
  await mkdir(bucket);
  await writeFile(passphrase, 'correct horse\n');
  await cluster.ok(cluster.host(1), 'secret create backup-key', passphrase);
  const target = ['--to', bucket, '--passphrase-secret', 'backup-key'];
  await shoal('backup', 'schedule', '0 3 29 2 *', ...target, '--all-volumes');
  const saved = [...acknowledged].map(([store, values]) => [store, [...values]] as const);
  await shoal('backup', 'now');
  stopWriting.abort();
  await writing;
  for (const [store, values] of saved) acknowledged.set(store, [...values]);
  await onEachHost('kill');
  for (const { name } of cluster.hosts) await cluster.local('remove', '--host', name);

  const host = await cluster.add('h4');
  cluster.hosts = [host];
  await cluster.ok(host, 'swarm init --advertise-addr', host.address);
  t.log(
    await shoal('backup', 'recover', '--from', bucket, '--passphrase-file', passphrase, '--yes'),
  );
  await checkWrites(t);
});
