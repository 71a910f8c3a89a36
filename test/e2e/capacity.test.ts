// Runs real PostgreSQL beside an autoscaled service and a leaking worker on three small hosts, without any reservation or
// limit. A burst, a leak and the loss of a host must not kill the database, and the status must name each shortage.
import { execFile } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { type Host, IMAGE_TAR, type TaskView, TestCluster, until } from './support/cluster.ts';

const run = promisify(execFile);
const here = (path: string) => fileURLToPath(new URL(path, import.meta.url));
const ROOTFS = IMAGE_TAR.replace(/[^/]*$/, 'databases.tar');
const ROWS = 1_500_000;
/** The visitors need about 12 tasks, and the hosts have room for fewer. */
const VISITORS_PER_SECOND = 100;

const FILE = `services:
  db:
    image: postgres:15
    command: [start-postgres]
    user: postgres
    volumes: [data:/pgdata]
  web:
    image: app:1
    command: [sh, -c, "dd if=/dev/zero bs=150M count=1 | sleep 9h & exec /server 100 0"]
    x-http: {host: shop.test, port: 8080, redirect: false}
    x-autoscale: {min: 1, max: 20, latency: 200ms}
  worker:
    image: app:1
    # tail keeps its input until a line ends.
    command:
      - sh
      - -c
      - |
        mkfifo /tmp/data
        while sleep 1; do [ ! -e /tmp/leak ] || head -c 30000000 /dev/zero; done >/tmp/data &
        exec tail /tmp/data
    deploy: {mode: global}
volumes: {data: {}}
`;

const cluster = new TestCluster('e2e-cap', {
  HTTPS_PROXY: 'http://127.0.0.1:9',
  SHOAL_LOCAL_RESOLVER: '127.0.0.1',
});
let directory = '';
let database: TaskView;
/** The database's host, which stays up. */
let home: Host;
let visitors: NodeJS.Timeout | undefined;

const sql = async (text: string) =>
  (await cluster.execIn(database, 'psql -h /tmp -At -c', text)).stdout.trim();

test.before(async () => {
  directory = await mkdtemp(`${tmpdir()}/shoal-capacity-`);
  await cluster.up(3, 3, ...['h1=500', 'h2=600', 'h3=800'].flatMap((it) => ['--host-size', it]));
  const h1 = cluster.host(1);
  await cluster.ok(h1, 'swarm update --dispatcher-heartbeat 5s');
  await run('bash', [here('support/database-image.sh'), ROOTFS]);
  await run('cc', ['-O2', '-static', '-o', `${directory}/server`, here('support/slow-server.c')]);
  await writeFile(`${directory}/Dockerfile`, 'FROM postgres:15\nCOPY server /\n');
  await writeFile(`${directory}/compose.yaml`, FILE);
  await cluster.ok(h1, 'import -c', 'ENV PATH=/bin', ROOTFS, 'postgres:15');
  await cluster.shoal(h1, 'image', 'build', '--tag', 'app:1', directory);
  await cluster.shoal(h1, 'stack', 'deploy', '-c', `${directory}/compose.yaml`, 'shop');
  [database] = (await cluster.running(h1, 'shop_db', 1)) as [TaskView];
  const node = (await cluster.nodes(h1)).find(({ ID }) => ID === database.NodeID);
  home = cluster.hosts.find(({ name }) => name === node?.Description.Hostname) as Host;
  await until('the database', async () => (await sql('select 1')) === '1');
  // The rows fill PostgreSQL's shared buffers.
  await sql(`create table orders (id int, note text);
    insert into orders select id, repeat('x', 50) from generate_series(1, ${ROWS}) id`);
});
test.after.always(async () => {
  clearInterval(visitors);
  await cluster.down();
  await rm(directory, { recursive: true, force: true });
});

/** Waits until `shoal status` prints all patterns. */
async function expectStatus(t: ExecutionContext, ...patterns: RegExp[]): Promise<void> {
  const text = await until('the status', async () => {
    // The command fails if there is a problem.
    const said = await cluster.shoal(home, 'status').catch(({ stdout }) => String(stdout));
    if (!patterns.every((pattern) => pattern.test(said.replace(/\s+/g, ' '))))
      throw new Error(said);
    return said;
  });
  t.log(text);
}

async function checkDatabase(t: ExecutionContext): Promise<void> {
  const tasks = await cluster.tasks(home, 'shop_db', []);
  t.deepEqual(
    tasks.map(({ ID, Status }) => [ID, Status.State]),
    [[database.ID, 'running']],
  );
  const id = database.Status.ContainerStatus?.ContainerID;
  t.is(await cluster.ok(home, `inspect -f {{.State.OOMKilled}} ${id}`), 'false');
  t.is(await sql('select count(*) from orders'), String(ROWS));
}

async function leak(): Promise<void> {
  const workers = await cluster.tasks(home, 'shop_worker');
  const worker = workers.find(({ NodeID }) => NodeID === database.NodeID) as TaskView;
  await cluster.execIn(worker, 'touch /tmp/leak');
}

test.serial('a burst adds only the tasks that have room', async (t) => {
  const visit = () =>
    run('curl', [
      '-s',
      '--noproxy',
      '*',
      '-m',
      '5',
      '-Z',
      '--parallel-immediate',
      '--parallel-max',
      '300',
      '-H',
      'Host: shop.test',
      `http://${home.address}/[1-${VISITORS_PER_SECOND}]`,
    ]).catch(
      // Visitors give up.
      () => undefined,
    );
  visitors = setInterval(visit, 1_000);
  await expectStatus(t, /shop_web.* misses its target .* no node has room for another task/);
  const web = await cluster.tasks(home, 'shop_web', []);
  t.true(web.length > 3, `${web.length} tasks`);
  t.notRegex((await cluster.api(home, 'GET', '/problems')).text, /node-out-of-memory/);
  t.deepEqual(
    web.filter(({ Status }) => ['failed', 'pending'].includes(Status.State)),
    [],
  );
  await checkDatabase(t);
});

test.serial('a leak beside the database kills only tasks without data', async (t) => {
  await leak();
  await expectStatus(t, /memory ran out.* The kernel chose [^.]*shop_worker.* largest users were/);
  await checkDatabase(t);
});

test.serial('the loss of a host and another leak do not kill the database', async (t) => {
  const lost = cluster.hosts.findLast((host) => host !== home) as Host;
  const lostId = (await cluster.nodes(home)).find(
    ({ Description }) => Description.Hostname === lost.name,
  )?.ID;
  await cluster.local('kill', '--host', lost.name);
  await until('the tasks to leave the lost host', async () =>
    (await cluster.tasks(home, 'shop_web')).every(({ NodeID }) => NodeID !== lostId),
  );
  await expectStatus(t, new RegExp(`${lost.name}.* down`), /no node has room for another task/);
  await checkDatabase(t);
  const before = (await cluster.tasks(home, 'shop_worker', ['shutdown'])).map(({ ID }) => ID);
  await leak();
  await until('the leak to end', async () =>
    (await cluster.tasks(home, 'shop_worker', ['shutdown'])).some(
      ({ ID, NodeID }) => NodeID === database.NodeID && !before.includes(ID),
    ),
  );
  await expectStatus(t, /memory ran out/);
  await checkDatabase(t);
});
