// Deploys releases with a real PostgreSQL migration under constant load, and kills the client and then the leader's
// host in the middle of one.
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test from 'ava';
import type { ReleaseJson } from '../../shared/docker/api/release.ts';
import { CLI } from '../support/cli.ts';
import { askHosts } from './support/ask-hosts.ts';
import { type Host, IMAGE_TAR, type TaskView, TestCluster, until } from './support/cluster.ts';

const SUPPORT = fileURLToPath(new URL('support/', import.meta.url));
const ROOTFS = IMAGE_TAR.replace(/[^/]*$/, 'databases.tar');
const LIMIT_MS = 240_000;
const cluster = new TestCluster('e2e-rel', {
  HTTPS_PROXY: 'http://127.0.0.1:9',
  NO_PROXY: '10.0.0.0/8',
});
let directory = '';
let leader: Host;
let survivors: readonly Host[];
let manager: Host;

type Version = Readonly<{ version: number; sql?: string; isWorkerBroken?: boolean }>;

/** The migration is not idempotent. Each run adds a row. */
async function composeFile({ version, sql = 'select 1', isWorkerBroken = false }: Version) {
  const defaults = (monitor = '1s') => `image: shoal-databases:1
    stop_grace_period: 1s
    deploy:
      placement: {constraints: ["node.hostname!=${leader.name}"]}
      update_config: {order: start-first, monitor: ${monitor}}
      rollback_config: {order: start-first, monitor: 1s}`;
  // A busy machine can take seconds to report the exit, which counts only within the monitor period.
  const [worker, workerMonitor] = isWorkerBroken ? ['exit 1', '1m'] : ['sleep 100000', '1s'];
  const migration = `create table if not exists runs (version int); insert into runs values (${version})`;
  const file = join(directory, 'compose.yaml');
  await writeFile(
    file,
    `services:
  db:
    command: [start-postgres]
    user: postgres
    volumes: [pgdata:/pgdata]
    healthcheck: {test: "psql -h 127.0.0.1 -c 'select 1'", interval: 500ms, retries: 200}
    ${defaults()}
  web:
    command: [sh, -c, "mkdir /www; echo ${version} >/www/index.html; exec httpd -f -p 80 -h /www"]
    ports: ["8080:80"]
    depends_on: {db: {condition: service_healthy}}
    pre_start:
      - command: [psql, -h, db, -U, postgres, -v, ON_ERROR_STOP=1, -c, "${sql}; ${migration}"]
    ${defaults()}
      replicas: 2
  worker:
    command: [sh, -c, "${worker}"]
    depends_on: {web: {condition: service_healthy}}
    ${defaults(workerMonitor)}
volumes:
  pgdata:
`,
  );
  return file;
}

const deploy = async (version: Version, ...flags: string[]) =>
  cluster.shoal(manager, 'stack', 'deploy', ...flags, '-c', await composeFile(version), 'shop');

async function query(sql: string): Promise<string> {
  const [db] = await cluster.running(manager, 'shop_db', 1);
  return (await cluster.execIn(db as TaskView, 'psql -h 127.0.0.1 -At -c', sql)).stdout.trim();
}

const migrations = () => query("select string_agg(version::text, ' ' order by version) from runs");
const page = () => cluster.fetchFrom(manager, `http://${manager.address}:8080/`);
const webTasks = async () =>
  (await cluster.running(manager, 'shop_web', 2)).map(({ ID }) => ID).sort();
const specs = () =>
  cluster.ok(manager, 'service inspect -f', '{{json .Spec}}', 'shop_db', 'shop_web', 'shop_worker');

async function history(): Promise<string[]> {
  const releases: ReleaseJson[] = JSON.parse(
    await cluster.shoal(manager, 'stack', 'history', '--format', 'json', 'shop'),
  );
  return releases
    .map(({ Kind, State, FailedService = '' }) => `${Kind} ${State} ${FailedService}`.trim())
    .reverse();
}

test.before(async () => {
  directory = await mkdtemp(join(tmpdir(), 'shoal-releases-'));
  await Promise.all([
    cluster.up(3, 3),
    promisify(execFile)('bash', [`${SUPPORT}database-image.sh`, ROOTFS]),
  ]);
  leader = await cluster.leader(cluster.host(1));
  survivors = cluster.hosts.filter((host) => host !== leader);
  manager = survivors[0] as Host;
  await cluster.ok(manager, 'import -c', 'ENV PATH=/bin:/usr/bin', ROOTFS, 'shoal-databases:1');
  await deploy({ version: 1 });
  for (const { address } of survivors)
    await until('the published port', () => cluster.fetchFrom(manager, `http://${address}:8080/`));
});
test.after.always(async () => {
  await cluster.down();
  await rm(directory, { recursive: true, force: true });
});

test.serial(
  'an atomic release rolls back without a lost request, after its client and its leader are killed',
  async (t) => {
    const before = await specs();
    const stopLoad = await askHosts(cluster, manager, survivors, '8080/');
    // The migration waits for a table, so the release is certain to be unfinished when the leader is killed.
    const sql =
      "do 'begin while not exists (select from pg_class where relname = ''go'') loop perform pg_sleep(0.1); end loop; end'";
    const file = await composeFile({ version: 2, sql, isWorkerBroken: true });
    const args = [CLI, '-H', `unix://${manager.socket}`, 'stack', 'deploy', '-c', file, 'shop'];
    const client = spawn(process.execPath, args, { stdio: 'ignore' });
    const exited = once(client, 'exit');
    const isMigrating = "select count(*) from pg_stat_activity where query like 'do %'";
    await until('the migration to run', async () => (await query(isMigrating)) === '1', LIMIT_MS);
    const [db] = await cluster.running(manager, 'shop_db', 1);
    client.kill('SIGKILL');
    t.deepEqual(await exited, [null, 'SIGKILL']);
    await cluster.local('kill', '--host', leader.name);
    await cluster.execIn(db as TaskView, 'psql -h 127.0.0.1 -c', 'create table go ()');

    await until('the new version to serve', async () => (await page()) === '2', LIMIT_MS);
    await until('the rollback', async () => (await history()).at(-1) === 'undo deployed', LIMIT_MS);
    const { asked, failed } = await stopLoad();
    t.log(`${asked} requests`);
    t.deepEqual(failed, []);
    t.true(asked > 20);
    t.deepEqual(await history(), ['deploy deployed', 'deploy failed shop_worker', 'undo deployed']);
    t.deepEqual([await specs(), await page(), await migrations()], [before, '1', '1 2']);
  },
);

test.serial(
  'a failing migration prints its output and leaves the old version serving',
  async (t) => {
    const before = await webTasks();
    const stopLoad = await askHosts(cluster, manager, survivors, '8080/');
    await t.throwsAsync(deploy({ version: 3, sql: 'alter table missing add x int' }), {
      code: 1,
      message:
        /pre_start step 1 of 1 failed[\s\S]*relation "missing" does not exist[\s\S]*rolled back/,
    });
    t.deepEqual((await stopLoad()).failed, []);
    t.deepEqual((await history()).slice(3), ['deploy failed shop_web', 'undo deployed']);
    t.deepEqual([await webTasks(), await page(), await migrations()], [before, '1', '1 2']);
  },
);

test.serial('the history keeps the log of a new service that a rollback has removed', async (t) => {
  const file = join(directory, 'gone.yaml');
  const job = `{image: "shoal-databases:1", command: [sh, -c, "echo no table; exit 3"], restart: "no"}`;
  await writeFile(file, `services: {job: ${job}}`);
  await t.throwsAsync(cluster.shoal(manager, 'stack', 'deploy', '--atomic', '-c', file, 'gone'), {
    message: /stack gone was rolled back/,
  });
  const output = await cluster.shoal(manager, 'stack', 'history', 'gone');
  t.regex(output, /Last log lines:\n +no table/);
});

test.serial('an update waits for an import, during which the health check passes', async (t) => {
  const settings = ['ENV PATH=/bin:/usr/bin', 'EXPOSE 5432'].flatMap((one) => ['-c', one]);
  await cluster.ok(manager, 'import', ...settings, ROOTFS, 'shoal-exposed:1');
  const file = join(directory, 'import.yaml');
  const apply = async (version: number) => {
    await writeFile(
      file,
      `services:
  db:
    image: shoal-exposed:1
    command: [start-postgres]
    user: postgres
    environment: {VERSION: ${version}}
    stop_grace_period: 0s
    volumes: [pgdata:/pgdata]
    configs: [{source: dump, target: /docker-entrypoint-initdb.d/dump.sql}]
    healthcheck: {test: "psql -h /tmp -c 'select 1'", interval: 500ms, retries: 200}
    deploy: {placement: {constraints: ["node.hostname==${manager.name}"]}}
configs:
  dump:
    content: |
      do 'begin while not exists (select from pg_class where relname = ''go'') loop perform pg_sleep(0.1); end loop; end';
      create table imported as select 'complete';
volumes:
  pgdata:
`,
    );
    await cluster.shoal(manager, 'stack', 'deploy', '--detach', '-c', file, 'import');
  };
  await apply(1);
  const [first] = (await cluster.running(manager, 'import_db', 1)) as [TaskView];
  await apply(2);
  const isWaiting = ({ Status }: TaskView) =>
    /^cannot stop yet: .* 5432\/tcp/.test(Status.Err ?? '');
  await until(
    'the stop to wait',
    async () => (await cluster.tasks(manager, 'import_db', [])).some(isWaiting),
    LIMIT_MS,
  );
  t.regex(
    await cluster.shoal(manager, 'service', 'explain', 'import_db'),
    /^import_db\.1: cannot stop yet/m,
  );
  await cluster.execIn(first, 'psql -h /tmp -c', 'create table go ()');
  const isReplacement = ({ ID, Status }: TaskView) => ID !== first.ID && Status.State === 'running';
  const second = await until(
    'the replacement',
    async () => (await cluster.tasks(manager, 'import_db')).find(isReplacement),
    LIMIT_MS,
  );
  const { stdout } = await cluster.execIn(second, 'psql -h 127.0.0.1 -At -c', 'table imported');
  t.is(stdout.trim(), 'complete');
});

test.serial('a new target and a version that returns status 500 fail no request', async (t) => {
  const file = join(directory, 'site.yaml');
  const apply = async (port: number, status: number, ...flags: string[]) => {
    const page =
      status === 200
        ? 'echo page >/www/index.html'
        : String.raw`printf '#!/bin/sh\necho Status: ${status}\necho\n' >/www/cgi-bin/index.cgi; chmod +x /www/cgi-bin/*`;
    const script = `mkdir -p /www/cgi-bin; ${page}; sleep 1; exec httpd -f -p ${port} -h /www`;
    const web = {
      image: 'shoal-databases:1',
      command: ['sh', '-c', script],
      ports: [`8081:${port}`],
      stop_grace_period: '1s',
      deploy: { update_config: { monitor: '1s' } },
    };
    await writeFile(file, JSON.stringify({ services: { web } }));
    return cluster.shoal(manager, 'stack', 'deploy', ...flags, '-c', file, 'site');
  };
  await apply(3000, 200);
  for (const { address } of survivors)
    await until('the published port', () => cluster.fetchFrom(manager, `http://${address}:8081/`));
  const stopLoad = await askHosts(cluster, manager, survivors, '8081/');
  await apply(4000, 200);
  await apply(4000, 500, '--detach');
  const isFailing = ({ Status }: TaskView) =>
    /returns status 500 for GET/.test(Status.Message ?? '');
  await until(
    'the failed trial',
    async () => (await cluster.tasks(manager, 'site_web', [])).some(isFailing),
    LIMIT_MS,
  );
  t.deepEqual((await stopLoad()).failed, []);
});

test.serial('a database keeps running if its new image cannot be downloaded', async (t) => {
  const ids = async () => (await cluster.running(manager, 'shop_db', 1)).map(({ ID }) => ID);
  const before = await ids();
  await cluster.ok(
    manager,
    'service update -d --no-resolve-image --image 127.0.0.1:9/db:2 shop_db',
  );
  const state = () => cluster.ok(manager, 'service inspect -f {{.UpdateStatus.State}} shop_db');
  await until('the update to pause', async () => (await state()).trim() === 'paused');
  const tasks = await cluster.ok(manager, 'service ps --no-trunc shop_db');
  t.regex(tasks, /db:2 .* Rejected .*127\.0\.0\.1:9/);
  t.deepEqual([await ids(), await query('select 1')], [before, '1']);
});
