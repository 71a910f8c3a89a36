import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import test from 'ava';
import type { MaintenanceJson } from '../../shared/docker/api/maintenance.ts';
import { SHOAL_VERSION } from '../../shared/version.ts';
import { http } from '../support/engine-http.ts';
import { type Host, TestCluster, until } from './support/cluster.ts';
import { LoadedSite } from './support/loaded-site.ts';
import { PackagedHosts } from './support/packaged-hosts.ts';

const ROOT = resolve(import.meta.dirname, '../..');
const NEXT_VERSION = '99.0.0';
const WORKERS = ['h4', 'h5'];

const cluster = new TestCluster('e2e-mnt');
const hosts = new PackagedHosts(cluster);
const site = new LoadedSite(cluster, hosts);
const shoal = (args: readonly string[], env = {}) => hosts.shoal(['cluster', ...args], env);

test.before(async () => {
  await hosts.up(5, 3, ROOT, SHOAL_VERSION);
  await site.deploy();
});
test.after.always(() => hosts.down());

const readiness = async ({ socket }: Host) => (await http(socket, 'GET', '/readyz')).status;

async function versions(): Promise<string[]> {
  const { body } = await cluster.api(cluster.host(1), 'GET', '/cluster/maintenance');
  const nodes = (body as MaintenanceJson).Nodes.toSorted((a, b) =>
    a.Hostname.localeCompare(b.Hostname),
  );
  return nodes.map(({ Version }) => Version);
}

/** Returns the followers and then the leader. */
async function managerOrder(): Promise<string[]> {
  const { name } = await cluster.leader(cluster.host(1));
  return [...['h1', 'h2', 'h3'].filter((other) => other !== name), name];
}

const backups = () => readdirSync(hosts.directory).filter((name) => name.endsWith('.backup'));

test.serial(
  'an upgrade stops at a worker that fails, rolls it back, and can be resumed',
  async (t) => {
    const file = await hosts.packageOf(await hosts.checkoutWith(NEXT_VERSION), NEXT_VERSION);
    const order = [...(await managerOrder()), ...WORKERS];
    const failure = hosts.pathOf(cluster.host(4), 'fails');
    writeFileSync(failure, '');
    await site.checkUpgrade(t, async () => {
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
    t.is(backups().length, 1);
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
  const { requests } = await site.underLoad(t, async () => {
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
  await site.checkWrites(t);
  await until('web to spread over all nodes again', async () => {
    const tasks = await cluster.running(h1, 'web', 5);
    return new Set(tasks.map(({ NodeID }) => NodeID)).size === 5;
  });
});
