// Upgrades a cluster of the previous release with `shoal cluster upgrade`, under load. The release's own leader starts
// the plan, and its own daemons install the package.

import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import test from 'ava';
import { PREVIOUS_RELEASE } from '../../shared/version.ts';
import { PREVIOUS_COMMIT, releasedVersion } from '../support/released-version.ts';
import { IMAGE, TestCluster, until } from './support/cluster.ts';
import { LoadedSite } from './support/loaded-site.ts';
import { PackagedHosts } from './support/packaged-hosts.ts';
import { publishRecords } from './support/upgrade-dns.ts';
import { checkMigration, maintenanceOf } from './support/upgrade-format.ts';

const ROOT = resolve(import.meta.dirname, '../..');
const released = releasedVersion(PREVIOUS_COMMIT);
const cluster = new TestCluster('e2e-pl', { SHOAL_LOCAL_RESOLVER: '127.0.0.1' });
const hosts = new PackagedHosts(cluster);
const site = new LoadedSite(cluster, hosts);
const target = `${hosts.directory}/backups`;

/** Runs the client of a checkout, and throws if it fails. */
const shoal = async (command: string, root = ROOT) => {
  const { code, text } = await hosts.shoal(command.split(' '), {}, root);
  if (code !== 0) throw new Error(`shoal ${command}: ${text}`);
  return text;
};
const volumeBackups = () => readdirSync(target).filter((name) => name.startsWith('shoal-volume-'));

const setUp = async () => {
  await hosts.up(4, 3, released, PREVIOUS_RELEASE, '--mesh');
  await site.deploy();
  mkdirSync(target);
  writeFileSync(`${hosts.directory}/key`, 'secret');
  await cluster.ok(cluster.host(1), 'secret create key', `${hosts.directory}/key`);
  const schedule = `@yearly --to ${target} --passphrase-secret key --keep 9 --volume db`;
  await shoal(`backup schedule ${schedule}`, released);
  await shoal('backup now', released);
};
test.after.always(() => hosts.down());

test.serial(
  'a cluster of the previous release upgrades itself without a lost request',
  async (t) => {
    await setUp();
    const checkRecords = await publishRecords(t, cluster, hosts, released);
    const { file, version } = await hosts.nextPackage();
    await site.checkUpgrade(t, () =>
      checkMigration(t, cluster, version, async () => {
        t.regex(await shoal(`cluster upgrade ${file}`), /upgraded 4 nodes/);
      }),
    );
    t.deepEqual(
      (await maintenanceOf(cluster))?.Nodes.map(({ Version }) => Version),
      Array(4).fill(version),
    );
    await site.checkWrites(t);
    await checkRecords();
  },
);

test.serial(
  'the backups of the previous release can be restored, and its schedule continues',
  async (t) => {
    t.teardown(() => cluster.down());
    const earlier = volumeBackups().sort();
    await shoal(`backup restore ${earlier[0]} --node h4 --volume copy`);
    const read = ['cat', '/copy/PG_VERSION'];
    t.regex(await cluster.ok(cluster.host(4), 'run --rm -v copy:/copy', IMAGE, ...read), /^\d+$/);
    await shoal('backup now');
    t.is(volumeBackups().length, earlier.length + 1);
    await shoal('backup verify --all');
    await until('the cluster to have no problem', () => shoal('status'));
  },
);
