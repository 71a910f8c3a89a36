// Migrates a cluster of the previous release. That release must then refuse the new data, and restore the kept snapshot.
import { execFile } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { PREVIOUS_COMMIT, releasedVersion } from '../support/released-version.ts';
import { BOUNDS, type Host, STATE, TestCluster, until } from './support/cluster.ts';

const ROOT = join(import.meta.dirname, '../..');
const RELEASED = releasedVersion(PREVIOUS_COMMIT);

const cluster = new TestCluster('e2e-kept');
const directory = mkdtempSync(join(tmpdir(), 'shoal-kept-'));
const KEPT = `${STATE}/${cluster.name}/h1/state/manager/before-migration`;

test.after.always(async () => {
  rmSync(directory, { recursive: true });
  await cluster.down();
});

const restart = (root: string) => cluster.local('restart', '--host', 'h1', '--root', root);
const logged = (message: string) =>
  until(`h1 to log "${message}"`, async () =>
    readFileSync(`${STATE}/${cluster.name}/h1/shoald.log`, 'utf8').includes(message),
  );
const configsOf = (host: Host) => cluster.ok(host, 'config ls --format {{.Name}}');

/** Runs the documented command with the client and on a host of the previous release. */
function restore(host: Host, backup: string, passphraseFile: string): Promise<unknown> {
  const flags = ['--passphrase-file', passphraseFile, '--advertise-addr', host.address];
  const command = ['-H', `unix://${host.socket}`, 'backup', 'restore', 'cluster', backup, ...flags];
  return promisify(execFile)(`${RELEASED}/deploy/shoal`, command, BOUNDS);
}

test.serial('the previous release stops at the migration in a log and in a snapshot', async (t) => {
  await cluster.up(1, 1, '--root', RELEASED);
  const h1 = cluster.host(1);
  await cluster.writeConfig(h1, 'before');
  await restart(ROOT);
  await logged("migrated the cluster's state");

  await restart(RELEASED);
  await logged('cannot apply an entry that needs the feature format-3');
  await restart(ROOT);
  await cluster.ready(h1, 1);
  await cluster.ok(h1, 'swarm update --snapshot-interval 1');
  await cluster.writeConfig(h1, 'later');
  const raft = join(KEPT, '../raft');
  await until(
    'a Raft snapshot',
    async () => readdirSync(raft).filter((name) => /^snap-[\d-]+$/.test(name)).length > 1,
  );

  await restart(RELEASED);
  await logged('cannot restore a snapshot with an unknown object kind');
  await restart(ROOT);
  await cluster.ready(h1, 1);
  t.is(await configsOf(h1), 'before\nlater');
});

test.serial('the previous release restores the kept snapshot, also after autolock', async (t) => {
  const h1 = cluster.host(1);
  const [plain, locked] = [join(directory, 'plain'), join(directory, 'locked')];
  cpSync(KEPT, plain, { recursive: true });
  await cluster.ok(h1, 'swarm update --autolock');
  await until('the passphrase to be removed', async () => !existsSync(`${KEPT}/passphrase`));
  cpSync(KEPT, locked, { recursive: true });
  writeFileSync(`${locked}/passphrase`, await cluster.ok(h1, 'swarm unlock-key -q'));
  const migrated = join(directory, 'migrated.backup');
  await cluster.shoal(
    h1,
    'backup',
    'create',
    'cluster',
    migrated,
    '--passphrase-file',
    `${plain}/passphrase`,
  );
  await cluster.local('stop', '--host', 'h1');

  const h2 = await cluster.add('h2', '--root', RELEASED);
  await t.throwsAsync(restore(h2, migrated, `${plain}/passphrase`), {
    message: /unsupported backup format 3/,
  });
  for (const copy of [plain, locked]) {
    await restore(h2, `${copy}/cluster.backup`, `${copy}/passphrase`);
    t.is(await configsOf(h2), 'before');
    await cluster.ok(h2, 'swarm leave --force');
  }
});
