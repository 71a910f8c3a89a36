// Takes five hosts with a routed service and PostgreSQL from release 2ad154a9 to this checkout over SSH, upgrades them
// again with a plan, and reboots them in turn. Clients send requests and writes all the time.

import { execFile } from 'node:child_process';
import { existsSync, globSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { get } from 'node:https';
import { dirname, join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import type { MaintenanceJson } from '../../shared/docker/api/maintenance.ts';
import { SHOAL_VERSION } from '../../shared/version.ts';
import { http } from '../support/engine-http.ts';
import { releasedVersion } from '../support/released-version.ts';
import { SshFixture } from '../support/sshd.ts';
import { type Host, IMAGE_TAR, PAGE, TestCluster, until } from './support/cluster.ts';
import { PackagedHosts } from './support/packaged-hosts.ts';

const run = promisify(execFile);
const ROOT = resolve(import.meta.dirname, '../..');
/** Created by test/support/released-version.sh. */
const RELEASED = releasedVersion('2ad154a9');
const NEXT_VERSION = '99.0.0';
const ROOTFS = IMAGE_TAR.replace(/[^/]*$/, 'databases.tar');
const [PSQL = 'psql'] = globSync('/usr/lib/postgresql/*/bin/psql');
const SITE = 'shop.test';
const WORKERS = ['h4', 'h5'];

const cluster = new TestCluster('e2e-mnt');
const hosts = new PackagedHosts(cluster);
const acknowledged: number[] = [];
let attempts = 0;

test.before(async () => {
  await run('bash', [`${ROOT}/test/e2e/support/database-image.sh`, ROOTFS]);
  await hosts.up(5, 3, RELEASED, '0.2.0');
  const h1 = cluster.host(1);
  await cluster.ok(h1, 'swarm update --dispatcher-heartbeat 2s');
  await cluster.ok(h1, 'import -c', 'ENV PATH=/bin:/usr/bin', ROOTFS, 'shoal-databases:1');
  const route = `--label shoal.http.host=${SITE} --label shoal.http.port=80`;
  await cluster.create(h1, 'web', `-d --replicas 5 --update-order start-first ${route}`);
  const database = '--user 999 --stop-signal INT -p 5432:5432 --mount src=db,dst=/pgdata';
  await cluster.ok(h1, `service create -d --name db ${database} shoal-databases:1 start-postgres`);
  await cluster.running(h1, 'web', 5);
  await until(
    'the table',
    () => sql(h1, 'create table if not exists writes (n int)').catch(() => undefined),
    180_000,
  );
  for (const host of cluster.hosts) {
    await until(`the route on ${host.name}`, () =>
      request(host).then(
        () => true,
        () => false,
      ),
    );
    await until(`the database on ${host.name}`, () => sql(host, 'select 1').catch(() => undefined));
  }
});
test.after.always(() => hosts.down());

async function sql({ address }: Host, statement: string): Promise<string> {
  const env = { PGCONNECT_TIMEOUT: '10' };
  const args = ['-X', '-h', address, '-U', 'postgres', '-Atc', statement];
  return (await run(PSQL, args, { env, timeout: 20_000 })).stdout;
}

function request({ address }: Host): Promise<void> {
  return new Promise((done, fail) => {
    const options = { host: address, servername: SITE, headers: { host: SITE }, path: PAGE };
    const signal = AbortSignal.timeout(20_000);
    get({ ...options, signal, agent: false, rejectUnauthorized: false }, (response) => {
      response.resume().on('error', fail);
      response.on('end', () =>
        response.statusCode === 200 ? done() : fail(new Error(`status ${response.statusCode}`)),
      );
    }).on('error', fail);
  });
}

async function write(host: Host): Promise<void> {
  const value = ++attempts;
  await sql(host, `insert into writes values (${value})`);
  acknowledged.push(value);
}

/** Sends requests and writes to the hosts in turn while `work` runs. Returns the errors of each kind. */
async function underLoad(t: ExecutionContext, work: () => Promise<void>) {
  let isOver = false;
  const isOff = (host: Host) => existsSync(hosts.pathOf(host, 'rebooting'));
  const repeat = async (send: (host: Host) => Promise<void>, pauseMs: number) => {
    const errors: string[] = [];
    const rebooted = new Set<Host>();
    let count = 0;
    for (; !isOver; count += 1, await delay(pauseMs)) {
      const host = cluster.host(1 + (count % 5));
      const error = isOff(host) ? 'off' : await send(host).catch(String);
      // Like a load balancer, ignore a host from its reboot until it responds again.
      if (isOff(host)) rebooted.add(host);
      else if (error === undefined) rebooted.delete(host);
      else if (!rebooted.has(host))
        errors.push(`${new Date().toISOString()} ${host.name}: ${error}`);
    }
    t.log(`${count} calls of ${send.name}(), ${errors.length} failed`);
    return errors;
  };
  const clients = Promise.all([repeat(request, 30), repeat(write, 100)]);
  await work().finally(() => {
    isOver = true;
  });
  const [requests, writes] = await clients;
  return { requests, writes };
}

/** Runs an upgrade, and checks that it loses no request, restarts no container and marks no node as down. */
async function checkUpgrade(t: ExecutionContext, work: () => Promise<void>): Promise<void> {
  const containers = () =>
    Promise.all(
      cluster.hosts.map(async (host) => {
        const ids = (await cluster.ok(host, 'ps -q')).split('\n').filter(Boolean).sort();
        return ids.length > 0 && cluster.ok(host, 'inspect -f {{.Id}}/{{.State.Pid}}', ...ids);
      }),
    );
  const downs = async () => {
    const logs = cluster.hosts.map(({ socket }) => join(dirname(socket), 'shoald.log'));
    return (await run('sh', ['-c', 'grep -h "heartbeat failure" "$@" || true', 'sh', ...logs]))
      .stdout;
  };
  const before = [await containers(), await downs()];
  t.deepEqual(await underLoad(t, work), { requests: [], writes: [] });
  t.deepEqual([await containers(), await downs()], before);
}

/** Runs the client in the test's directory, and returns its exit code and all of its output. */
function shoal(args: readonly string[], env: Readonly<Record<string, string>> = {}) {
  const options = {
    cwd: hosts.directory,
    env: {
      ...process.env,
      DOCKER_HOST: `unix://${cluster.host(1).socket}`,
      SHOAL_PASSPHRASE: 'secret',
      ...env,
    },
  };
  return new Promise<{ code: unknown; text: string }>((done) => {
    execFile(`${ROOT}/deploy/shoal`, ['cluster', ...args], options, (error, stdout, stderr) =>
      done({ code: error?.code ?? 0, text: stderr + stdout }),
    );
  });
}

const readiness = async ({ socket }: Host) => (await http(socket, 'GET', '/readyz')).status;

async function versions(): Promise<string[]> {
  const { body } = await cluster.api(cluster.host(1), 'GET', '/cluster/maintenance');
  const nodes = (body as MaintenanceJson).Nodes.toSorted((a, b) =>
    a.Hostname.localeCompare(b.Hostname),
  );
  return nodes.map(({ Version, FollowsPlans }) => (FollowsPlans ? Version : 'old'));
}

/** Returns the followers and then the leader. */
async function managerOrder(): Promise<string[]> {
  const { name } = await cluster.leader(cluster.host(1));
  return [...['h1', 'h2', 'h3'].filter((other) => other !== name), name];
}

const backups = () => readdirSync(hosts.directory).filter((name) => name.endsWith('.backup'));

test.serial('the client upgrades nodes of release 2ad154a9 over SSH', async (t) => {
  const ssh = await SshFixture.create();
  t.teardown(() => ssh.close());
  for (const host of cluster.hosts)
    await (await ssh.serveHost(cluster, host, { checkout: RELEASED })).shell(hosts.afterSshd);
  const file = await hosts.packageOf(ROOT, SHOAL_VERSION);
  const order = [...(await managerOrder()), ...WORKERS];
  await checkUpgrade(t, async () => {
    const DOCKER_HOST = `ssh://root@${cluster.host(1).address}`;
    const { code, text } = await shoal(['upgrade', file], { ...ssh.env, DOCKER_HOST });
    t.is(code, 0, text);
    t.regex(text, /backed up \d+ objects.*upgraded 5 nodes to \S+ over SSH/s);
  });
  t.deepEqual(
    hosts.takeHistory().map(({ host }) => host),
    order,
  );
  t.deepEqual(await versions(), Array(5).fill(SHOAL_VERSION));
  const spec = await cluster.api(cluster.host(1), 'GET', '/swarm');
  t.like(spec.body, { Spec: { Dispatcher: { HeartbeatPeriod: 2e9 } } });
  t.notRegex(spec.text, /upgrade-heartbeat/);
  t.is(backups().length, 1);
});

test.serial(
  'an upgrade stops at a worker that fails, rolls it back, and can be resumed',
  async (t) => {
    const file = await hosts.packageOf(await hosts.checkoutWith(NEXT_VERSION), NEXT_VERSION);
    const order = [...(await managerOrder()), ...WORKERS];
    const earlierBackups = backups().length;
    const failure = hosts.pathOf(cluster.host(4), 'fails');
    writeFileSync(failure, '');
    await checkUpgrade(t, async () => {
      const stopped = await shoal(['upgrade', file]);
      t.is(stopped.code, 1, stopped.text);
      t.regex(
        stopped.text,
        /stopped: h4: the installation failed: .*postinst failed.*previous package was reinstalled/,
      );
      t.deepEqual(await versions(), [...Array(3).fill(NEXT_VERSION), SHOAL_VERSION, SHOAL_VERSION]);
      rmSync(failure);
      const resumed = await shoal(['maintenance', 'resume']);
      t.is(resumed.code, 0, resumed.text);
      t.regex(resumed.text, /upgraded 5 nodes to 99\.0\.0/);
    });
    t.deepEqual([...new Set(hosts.takeHistory().map(({ host }) => host))], order);
    t.deepEqual(await versions(), Array(5).fill(NEXT_VERSION));
    t.is(backups().length, earlierBackups + 1);
    t.regex((await shoal(['upgrade', file])).text, /all nodes run 99\.0\.0/);
    for (const { name, socket } of cluster.hosts)
      await until(
        `${name} to remove the package`,
        async () => readdirSync(join(dirname(socket), 'state/upgrade')).length === 0,
      );
  },
);

test.serial('the nodes that need it reboot in turn without a lost write', async (t) => {
  const h1 = cluster.host(1);
  t.regex((await shoal(['reboot'])).text, /no node needs a reboot/);
  for (const host of cluster.hosts) await cluster.exec(host, 'touch', '/run/reboot-required');
  const waiting = async () => (await shoal(['maintenance'])).text.match(/ yes /g)?.length ?? 0;
  await until('all nodes to need a reboot', async () => (await waiting()) === 5);
  const order = [...WORKERS, ...(await managerOrder())];
  const [database] = await cluster.running(h1, 'db', 1);
  const preview = await shoal(['reboot', '--dry-run']);
  t.is(
    preview.text.match(/^ {2}db is unavailable until the node is back$/gm)?.length,
    1,
    preview.text,
  );
  t.notRegex(preview.text, /web/);
  const { requests } = await underLoad(t, async () => {
    const { code, text } = await hosts.withReboots(
      () => shoal(['reboot', '--lb-delay', '0s']),
      async (host) => void t.is(await readiness(host), 503, host.name),
    );
    t.is(code, 0, text);
    t.regex(text, /rebooted 5 nodes/);
  });
  t.deepEqual(requests, [], 'the hosts that are up serve every request');
  t.deepEqual(
    hosts.takeHistory().map(({ host, event }) => `${event} ${host}`),
    order.map((name) => `reboot ${name}`),
  );
  t.is(await waiting(), 0);
  for (const host of cluster.hosts) t.is(await readiness(host), 200, host.name);

  const [restarted] = await cluster.running(h1, 'db', 1);
  t.not(restarted?.ID, database?.ID);
  t.is(restarted?.NodeID, database?.NodeID);
  await write(h1);
  const stored = new Set((await sql(h1, 'select n from writes')).split('\n').map(Number));
  t.deepEqual(
    acknowledged.filter((value) => !stored.has(value)),
    [],
  );
  t.log(`${acknowledged.length} acknowledged writes`);
  await until('web to spread over all nodes again', async () => {
    const tasks = await cluster.running(h1, 'web', 5);
    return new Set(tasks.map(({ NodeID }) => NodeID)).size === 5;
  });
});
