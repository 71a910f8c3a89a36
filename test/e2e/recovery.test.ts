// Runs the commands of docs/guides/recovery.md after all hosts of a cluster were destroyed. Only the addresses, the
// join token, and the schedule and path of the backups differ from the page.
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { cp, mkdir, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test from 'ava';
import { type Host, IMAGE_TAR, TestCluster, until } from './support/cluster.ts';
import { readSteps, runScript, type Step } from './support/page.ts';

const SUPPORT = fileURLToPath(new URL('support/', import.meta.url));
const ROOTFS = IMAGE_TAR.replace(/[^/]*$/, 'databases.tar');
/** Keeps the daemons and clients from reaching a registry. */
const OFFLINE = { HTTPS_PROXY: 'http://127.0.0.1:9', NO_PROXY: 'shop.example.com' };
/** The number and the sum of the rows in the last backup. */
const LAST_ROWS = '2000|2001000';
const LIMIT_MS = 180_000;

const cluster = new TestCluster('e2e-recv', OFFLINE);
const hosts = new Map<string, Host>();
let directory = '';
let steps: readonly Step[] = [];
let token = '';

const bucket = () => join(directory, 'backups');
const run = (host: Host, script: string) =>
  runScript(cluster, host, script, { directory, env: OFFLINE });

function hostNamed(name: string | undefined): Host {
  const host = hosts.get(name ?? '');
  if (host === undefined) throw new Error(`there is no host ${name}`);
  return host;
}

/** Runs the block of the page that matches. */
async function runStep(pattern: RegExp, target = bucket()): Promise<string> {
  const [step, other] = steps.filter(({ script }) => pattern.test(script));
  if (step === undefined || other) throw new Error(`exactly one block must match ${pattern}`);
  const script = step.script
    .replace('SWMTKN-1-...', token)
    .replace('/mnt/backups', target)
    .replace('0 3 * * *', '0 3 29 2 *')
    .replace(/192\.168\.0\.(\d)/g, (_, index) => hostNamed(`h${index}`).address);
  const output = await run(hostNamed(step.hostNames[0]), script);
  token = /SWMTKN-\S+/.exec(output)?.[0] ?? token;
  return output;
}

/** Adds a host that has no images. */
async function addHost(name: string): Promise<Host> {
  const [, address = '', url = ''] = (await cluster.local('add', '--host', name)).trim().split(' ');
  const host = { name, address, socket: url.replace('unix://', '') };
  hosts.set(name, host);
  return host;
}

async function destroy(...names: string[]): Promise<void> {
  for (const name of names) await cluster.local('kill', '--host', name);
  for (const name of names) await cluster.local('remove', '--host', name);
}

/** Requests the site over HTTPS, and accepts only the certificate authority of the original cluster. */
function siteRows(host: Host): Promise<string> {
  const request = `curl -fsS -m 10 --cacert ca.pem --resolve shop.example.com:443:${host.address} https://shop.example.com/cgi-bin/rows`;
  // The page is empty while the database starts.
  const rows = async () => (await run(host, request)) || undefined;
  return until('the site to report its rows', rows, LIMIT_MS);
}

async function fingerprints(): Promise<string[]> {
  const describe = async (name: string) => {
    const path = join(bucket(), name);
    const hash = createHash('sha256').update(await readFile(path));
    return `${name} ${(await stat(path)).mtimeMs} ${hash.digest('hex')}`;
  };
  return await Promise.all((await readdir(bucket())).sort().map(describe));
}

test.before(async () => {
  directory = await mkdtemp(join(tmpdir(), 'shoal-recovery-'));
  steps = await readSteps('docs/guides/recovery.md');
  await mkdir(bucket());
  await writeFile(join(directory, 'passphrase.txt'), 'correct horse\n');
  await promisify(execFile)('bash', [`${SUPPORT}database-image.sh`, ROOTFS]);
  await cluster.up(2, 2);
  for (const host of cluster.hosts) hosts.set(host.name, host);
  const [h1, h2] = [cluster.host(1), cluster.host(2)];
  await cluster.ok(h1, 'swarm update --dispatcher-heartbeat 5s');
  await run(h1, 'docker node update --label-add tier=front h1');
  await cluster.ok(h1, 'import -c', 'ENV PATH=/bin:/usr/bin', ROOTFS, 'shoal-databases:1');
  await run(h1, `shoal stack deploy -c ${SUPPORT}orders/compose.yaml shop`);
  await run(h1, 'shoal cert ca > ca.pem');

  const sql = (statement: string) =>
    run(h2, `docker exec $(docker ps -qf name=shop_db) psql -h 127.0.0.1 -c '${statement}'`);
  await until(
    'PostgreSQL to start',
    () => sql('create table if not exists orders (n int)'),
    LIMIT_MS,
  );
  await sql('insert into orders select generate_series(1, 1000)');
  await runStep(/backup schedule/);
  await sql('insert into orders select generate_series(1001, 2000)');
  await run(h1, 'shoal backup now');
  await sql('insert into orders values (0)');
  await destroy('h1', 'h2');
});
test.after.always(async () => {
  if (process.env.KEEP) return;
  await cluster.down();
  await rm(directory, { recursive: true, force: true });
});

test.serial('one command brings the site back on new hosts, and changes no backup', async (t) => {
  const before = await fingerprints();
  const [h4, h5] = await Promise.all([addHost('h4'), addHost('h5')]);
  await runStep(/cluster create/);
  await cluster.ok(h4, 'swarm update --dispatcher-heartbeat 5s');
  await runStep(/node join/);
  await cluster.ready(h4, 2);

  const plan = await runStep(/--plan/);
  t.log(plan);
  const shown = steps.find(({ script }) => script.includes('--plan'))?.shown ?? '';
  for (const text of [plan, shown]) {
    t.regex(text, /^h1 +manager +h4\nh2 +manager +h5$/m);
    t.regex(text, /^shop_pgdata of h2 +\S+Z on h2, \S+ +shop_db$/m);
    t.regex(text, /^shop-web\S+ +the backup +shop_web$/m);
  }
  t.is(await cluster.ok(h4, 'service ls -q'), '');

  t.log(await runStep(/passphrase.txt --yes/));
  t.is(await siteRows(h5), LAST_ROWS);
  const nodes = await cluster.ok(h4, 'node ls --format', '{{.Hostname}} {{.ManagerStatus}}');
  t.regex(nodes, /^h4 (Leader|Reachable)\nh5 (Leader|Reachable)$/);
  t.is(await cluster.ok(h5, 'volume ls -q'), 'shop_pgdata');
  t.regex(await runStep(/passphrase.txt --yes/), /already recovered/);
  t.deepEqual(await fingerprints(), before);

  t.regex(await runStep(/backup resume/), /shop_db .* 1\/1 /);
  await destroy('h4', 'h5');
});

test.serial('a drill holds the database until an intact backup has restored it', async (t) => {
  const h6 = await addHost('h6');
  const copy = join(directory, 'copy');
  await cp(bucket(), copy, { recursive: true });
  const names = (await readdir(copy)).filter((name) => name.endsWith('.backup')).sort();
  const volumes = names.filter((name) => name.includes('pgdata'));
  const newestState = names.findLast((name) => !volumes.includes(name)) ?? '';
  for (const name of [...volumes, newestState]) {
    const bytes = await readFile(join(copy, name));
    await writeFile(join(copy, name), bytes.subarray(0, bytes.length - 100));
  }

  const { message } = await t.throwsAsync(runStep(/--drill/, copy));
  t.log(message);
  t.true(message.includes(`skipping ${newestState}: the backup is damaged`));
  t.regex(message, /released service shop_web.*still held:\n {2}shop_db: .*are damaged/s);
  await until('the reason of the hold', async () =>
    /held for recovery: .*are damaged/.test(
      await cluster.shoal(h6, 'service', 'explain', 'shop_db'),
    ),
  );
  t.is(await cluster.ok(h6, 'volume ls -q'), '');

  const [earlier = ''] = volumes;
  await cp(join(bucket(), earlier), join(copy, earlier));
  t.regex(await runStep(/--drill/, copy), /Continuing.*released service shop_db/s);
  t.is(await siteRows(h6), '1000|500500');
});
