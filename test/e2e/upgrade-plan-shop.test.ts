// Upgrades a cluster of the previous release that runs the example shop, while visitors use every path of the shop.
import { resolve } from 'node:path';
import test from 'ava';
import { PREVIOUS_RELEASE } from '../../shared/version.ts';
import { type Client, deployShop, loadImages, SHOP_IMAGES } from '../examples/shop/deploy.ts';
import { Stack } from '../examples/shop/stack.ts';
import { Visitors } from '../examples/shop/visitors.ts';
import { failuresText } from '../examples/shop/visits.ts';
import { PREVIOUS_COMMIT, releasedVersion } from '../support/released-version.ts';
import { TestCluster, until } from './support/cluster.ts';
import { disruptions } from './support/loaded-site.ts';
import { PackagedHosts } from './support/packaged-hosts.ts';
import { checkMigration, maintenanceOf } from './support/upgrade-format.ts';

const ROOT = resolve(import.meta.dirname, '../..');
const START_LIMIT_MS = 60_000;
const released = releasedVersion(PREVIOUS_COMMIT);
const cluster = new TestCluster('e2e-plsh', { SHOAL_LOCAL_RESOLVER: '127.0.0.1' });
const hosts = new PackagedHosts(cluster);

test.after.always(() => hosts.down());

function clientOf(root: string): Client {
  return async (...args) => {
    const { code, text } = await hosts.shoal(args, {}, root);
    if (code !== 0) throw new Error(`shoal ${args.join(' ')}: ${text}`);
  };
}

/** Runs `work` while visitors come, and describes the visits that failed. */
async function failuresDuring(work: () => Promise<unknown>) {
  await using visitors = new Visitors({ hosts: cluster.hosts, protocol: 'https', rate: 2 });
  if (!(await visitors.work(3_000, performance.now() + START_LIMIT_MS)))
    throw new Error(`the shop does not work: ${failuresText(await visitors.stop())}`);
  const sinceMs = performance.now();
  await work();
  const visits = await visitors.stop(sinceMs);
  return { visits: visits.length, failures: failuresText(visits) };
}

test('the shop loses no request, connection or container in an upgrade', async (t) => {
  await hosts.up(3, 3, released, PREVIOUS_RELEASE);
  const [h1, h2, h3] = [cluster.host(1), cluster.host(2), cluster.host(3)];
  const shop = new Stack(cluster, 'shop', h1);
  // The database is on h1, so every connection to it or to the cache crosses hosts.
  const layout = { web: [h1, h3], api: [h3], worker: [h3], cache: [h2] };
  await Promise.all([loadImages(cluster, [h1], SHOP_IMAGES), shop.allow(layout)]);
  // With a fixed count, the autoscaler starts and stops no container.
  const overrides = { api: { 'x-autoscale': { min: 2, max: 2, cpu: '70%' } } };
  await deployShop(shop, clientOf(released), overrides);

  // Redis never reuses the ID of a connection. The shop's tasks log each broken connection to PostgreSQL.
  const connections = async () => {
    const cache = (await cluster.ok(h2, 'ps -q -f name=shop_cache')).trim();
    const clients = await cluster.ok(h2, `exec ${cache} redis-cli client list`);
    const logs = await Promise.all(
      ['api', 'worker'].map((name) => cluster.docker(h1, 'service', 'logs', `shop_${name}`)),
    );
    return {
      cache: clients.match(/^id=\d+ addr=(?!127\.)/gm)?.sort(),
      broken: logs.flatMap(({ stdout, stderr }) => (stdout + stderr).match(/database: .*/g) ?? []),
    };
  };
  const { file, version } = await hosts.nextPackage();
  const upgrade = await failuresDuring(async () => {
    const before = { ...(await disruptions(cluster)), ...(await connections()) };
    t.truthy(before.cache);
    await checkMigration(t, cluster, version, () => clientOf(ROOT)('cluster', 'upgrade', file));
    t.deepEqual({ ...(await disruptions(cluster)), ...(await connections()) }, before);
  });
  t.log(`${upgrade.visits} visits during the upgrade`);
  t.is(upgrade.failures, '');
  t.deepEqual(
    (await maintenanceOf(cluster))?.Nodes.map(({ Version }) => Version),
    Array(3).fill(version),
  );

  const orders = async () => {
    const db = (await cluster.ok(h1, 'ps -q -f name=shop_db')).trim();
    return cluster.ok(h1, `exec ${db} psql -U postgres -Atc`, 'select count(*) from orders');
  };
  const stored = await orders();
  await deployShop(shop, clientOf(ROOT), overrides);
  t.is(await until('the database', orders), stored, 'the next deployment keeps the orders');
});
