// Runs real PostgreSQL and Redis Sentinel from a Compose file while PostgreSQL is updated, each node is drained and a
// host fails, and checks that no acknowledged write is lost.
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { type Host, IMAGE_TAR, TestCluster, until } from './support/cluster.ts';

const SUPPORT = fileURLToPath(new URL('support/', import.meta.url));
const ROOTFS = IMAGE_TAR.replace(/[^/]*$/, 'databases.tar');
const SERVICES = ['db', 'redis1', 'redis2', 'redis3', 'web', 'worker'];
const LIMIT_MS = 180_000;
const cluster = new TestCluster('e2e-data');

test.before(async () => {
  await cluster.up(3, 3);
  await promisify(execFile)('bash', [`${SUPPORT}database-image.sh`, ROOTFS]);
  const h1 = cluster.host(1);
  await cluster.ok(h1, 'swarm update --dispatcher-heartbeat 3s');
  await cluster.ok(h1, 'import -c', 'ENV PATH=/bin:/usr/bin', ROOTFS, 'shoal-databases:1');
  // The hosts share this machine's file system, so hide the project from them.
  for (const host of cluster.hosts)
    await cluster.exec(host, 'mount', '-t', 'tmpfs', 'none', SUPPORT);
  await cluster.shoal(h1, 'stack', 'deploy', '-c', `${SUPPORT}shop/compose.yaml`, 'shop');
});
test.after.always(() => cluster.down());

async function taskOf(service: string, manager = cluster.host(1)) {
  const [task] = await cluster.running(manager, service, 1);
  const node = (await cluster.nodes(manager)).find(({ ID }) => ID === task?.NodeID);
  const host = cluster.hosts.find(({ name }) => name === node?.Description.Hostname);
  if (task === undefined || host === undefined) throw new Error(`${service} has no task`);
  return { task, host };
}

async function acknowledged(database: string): Promise<string[]> {
  const h1 = cluster.host(1);
  const text = await cluster.fetchFrom(h1, `http://${h1.address}:8080/${database}`);
  return text?.match(/^[0-9a-f-]{36}$/gm) ?? [];
}

const known = new Map<string, readonly string[]>();
const READ = {
  postgres: 'psql -h db -U postgres -At -c "select value from writes"',
  redis:
    'redis-cli -h $(redis-cli -h redis2 -p 26379 sentinel get-master-addr-by-name shop | head -n 1) smembers writes',
};

/** Waits until both databases accept writes again, and compares their content with all acknowledged writes. */
async function checkWrites(t: ExecutionContext): Promise<void> {
  for (const [database, command] of Object.entries(READ)) {
    const { length } = await until(
      `the list of ${database}`,
      async () => {
        const values = await acknowledged(database);
        return values.length > 0 && values;
      },
      LIMIT_MS,
    );
    const values = await until(
      `more writes to ${database}`,
      async () => {
        const now = await acknowledged(database);
        return now.length > length && now;
      },
      LIMIT_MS,
    );
    const before = known.get(database) ?? [];
    t.deepEqual(values.slice(0, before.length), before, 'the shared directory is intact');
    known.set(database, values);
    const stored = await until(`the content of ${database}`, async () => {
      const { task } = await taskOf('shop_worker');
      const { code, stdout } = await cluster.execIn(task, 'sh -c', command);
      return code === 0 && !stdout.startsWith('LOADING') && new Set(stdout.split('\n'));
    });
    t.deepEqual(
      values.filter((value) => !stored.has(value)),
      [],
      `${database} has every write`,
    );
    t.log(`${database}: ${values.length} acknowledged writes`);
  }
}

const activate = ({ name }: Host) =>
  cluster.ok(cluster.host(1), 'node update --availability active', name);
const otherThan = (host: Host) => cluster.hosts.find((each) => each !== host) as Host;

test.serial('an update of PostgreSQL with start-first loses no acknowledged write', async (t) => {
  const h1 = cluster.host(1);
  await checkWrites(t);
  const { task: old } = await taskOf('shop_db');
  const files = ['compose', 'start-first'].flatMap((name) => ['-c', `${SUPPORT}shop/${name}.yaml`]);
  await cluster.shoal(h1, 'stack', 'deploy', ...files, 'shop');
  t.regex(
    await cluster.shoal(h1, 'stack', 'history', '--format', 'json', 'shop'),
    /shop_db: updates use stop-first instead of start-first/,
  );
  const { task, host } = await taskOf('shop_db');
  t.not(task.ID, old.ID);
  await checkWrites(t);
  // A server that opens the directory of a running one logs that the database system was interrupted.
  const { stderr } = await cluster.docker(host, `logs ${task.Status.ContainerStatus?.ContainerID}`);
  t.regex(stderr, /database system was shut down at/);
});

test.serial('draining each node in turn loses no acknowledged write', async (t) => {
  await checkWrites(t);
  for (const host of cluster.hosts) {
    await cluster.shoal(cluster.host(1), 'node', 'drain', host.name, '--wait');
    for (const service of SERVICES) t.not((await taskOf(`shop_${service}`)).host, host);
    await checkWrites(t);
    await activate(host);
  }
});

test.serial(
  'follow waits for a failed host, and prefer reports the data that it left',
  async (t) => {
    const { host } = await taskOf('shop_db');
    const manager = otherThan(host);
    const script = '[ -s /data/id ] || hostname >/data/id; exec serve';
    const flags = `-d --constraint node.hostname==${host.name} --mount src=legacy,dst=/data --label shoal.place-volume=prefer`;
    await cluster.create(manager, 'legacy', flags, 'sh', '-c', script);
    const readId = async () => {
      const { task } = await taskOf('legacy', manager);
      // The task can be running before it has written the file.
      return (await cluster.execIn(task, 'cat /data/id')).stdout || undefined;
    };
    const id = await until('the first id', readId);
    await cluster.ok(
      manager,
      `service update -d --constraint-rm node.hostname==${host.name} legacy`,
    );
    const errorOf = (service: string, pattern: RegExp) =>
      until(`the message of ${service}`, async () =>
        pattern.test(
          await cluster.ok(manager, 'service ps --no-trunc --format {{.Error}}', service),
        ),
      );

    await cluster.local('kill', '--host', host.name);
    await errorOf('shop_db', new RegExp(`shop_pgdata is on ${host.name}, which is down: wait`));
    await errorOf(
      'legacy',
      new RegExp(`without the data of volume legacy, which is on ${host.name}`),
    );
    t.not(await until('the second id', readId), id);
    // The docker CLI truncates a relative time to whole seconds, which can exclude the event.
    const period = `--since 10m --until ${(Date.now() / 1000).toFixed(3)}`;
    const events = await cluster.ok(manager, `events ${period} -f event=start-empty`);
    t.regex(events, /volume start-empty legacy/);
    await cluster.local('start', '--host', host.name);
    await cluster.ready(manager, 3);
    await checkWrites(t);
    t.is((await taskOf('shop_db')).host, host);

    t.regex(
      await cluster.shoal(manager, 'volume', 'use', 'legacy', host.name),
      /previous copy remains/,
    );
    await until('the old data', async () => (await readId()) === id);
  },
);
