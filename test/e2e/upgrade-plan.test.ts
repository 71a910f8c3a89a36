// Upgrades four hosts of the last release with `shoal cluster upgrade`, under load. The release's own leader starts the
// plan, and its own daemons install the package.

import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import test from 'ava';
import type { MaintenanceJson } from '../../shared/docker/api/maintenance.ts';
import { SHOAL_VERSION } from '../../shared/version.ts';
import { releasedVersion } from '../support/released-version.ts';
import { IMAGE, TestCluster, until } from './support/cluster.ts';
import { LoadedSite } from './support/loaded-site.ts';
import { PackagedHosts } from './support/packaged-hosts.ts';

const ROOT = resolve(import.meta.dirname, '../..');
const RELEASED = releasedVersion('16ae15a1');

const cluster = new TestCluster('e2e-plan');
const hosts = new PackagedHosts(cluster);
const site = new LoadedSite(cluster, hosts);
const target = `${hosts.directory}/backups`;

/** Runs the client of a checkout, and throws if it fails. */
async function shoal(command: string, root = ROOT): Promise<string> {
  const { code, text } = await hosts.shoal(command.split(' '), {}, root);
  if (code !== 0) throw new Error(`shoal ${command}: ${text}`);
  return text;
}

const volumeBackups = () => readdirSync(target).filter((name) => name.startsWith('shoal-volume-'));

test.before(async () => {
  await hosts.up(4, 3, RELEASED, '0.3.0', '--mesh');
  await site.deploy();
  mkdirSync(target);
  writeFileSync(`${hosts.directory}/key`, 'secret');
  await cluster.ok(cluster.host(1), 'secret create key', `${hosts.directory}/key`);
  const schedule = `@yearly --to ${target} --passphrase-secret key --keep 9 --volume db`;
  await shoal(`backup schedule ${schedule}`, RELEASED);
  await shoal('backup now', RELEASED);
});
test.after.always(() => hosts.down());

test.serial('a cluster of 16ae15a1 upgrades itself without a lost request', async (t) => {
  const file = await hosts.packageOf(ROOT, SHOAL_VERSION);
  await site.checkUpgrade(t, async () => {
    t.regex(await shoal(`cluster upgrade ${file}`), /upgraded 4 nodes/);
  });
  const { body } = await cluster.api(cluster.host(1), 'GET', '/cluster/maintenance');
  t.deepEqual(
    (body as MaintenanceJson).Nodes.map(({ Version }) => Version),
    Array(4).fill(SHOAL_VERSION),
  );
  await site.checkWrites(t);
});

test.serial("the release's backups can be restored, and its schedule continues", async (t) => {
  const earlier = volumeBackups().sort();
  await shoal(`backup restore ${earlier[0]} --node h4 --volume copy`);
  const read = ['cat', '/copy/PG_VERSION'];
  t.regex(await cluster.ok(cluster.host(4), 'run --rm -v copy:/copy', IMAGE, ...read), /^\d+$/);
  await shoal('backup now');
  t.is(volumeBackups().length, earlier.length + 1);
  await shoal('backup verify --all');
  await until('the cluster to have no problem', () => shoal('status'));
});
