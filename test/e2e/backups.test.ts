// Tests scheduled cluster backups and volume backups by restoring them on a new host.
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { IMAGE, TestCluster } from './support/cluster.ts';

const cluster = new TestCluster('e2e-back');
let folder = '';

test.before(async () => {
  folder = await mkdtemp(join(tmpdir(), 'shoal-backups-'));
  await cluster.up(1, 1);
});
test.after.always(async () => {
  if (process.env.KEEP) return;
  await cluster.down();
  await rm(folder, { recursive: true });
});

test.serial('a scheduled backup restores the cluster on a new host', async (t) => {
  const first = cluster.host(1);
  const passphrase = join(folder, 'passphrase.txt');
  await writeFile(passphrase, 'correct horse battery\r\n');
  await cluster.ok(first, 'secret create backup-key', passphrase);
  await cluster.ok(
    first,
    `service create -q --name web --replicas 2 --no-resolve-image ${IMAGE} sleep 1d`,
  );
  const target = join(folder, 'kept');
  const schedule = (to: string) =>
    cluster.shoal(
      first,
      'backup',
      'schedule',
      '0 3 * * *',
      '--to',
      to,
      '--passphrase-secret',
      'backup-key',
    );
  await schedule(target);
  await t.throwsAsync(
    () => cluster.shoal(first, 'backup', 'now'),
    { message: /kept/ },
    'no such folder',
  );
  await cluster.exec(first, 'mkdir', target);
  await cluster.shoal(first, 'backup', 'now');
  t.regex(await cluster.shoal(first, 'backup', 'status'), /0 3 \* \* \*/);
  const [name, ...more] = await readdir(target);
  t.deepEqual(more, []);

  await cluster.local('remove', '--host', first.name);
  const second = await cluster.add('h2');
  await cluster.shoal(
    second,
    ...['cluster', 'restore', join(target, name ?? ''), '--advertise-addr', second.address],
    ...['--passphrase-file', passphrase],
  );
  t.is(await cluster.ok(second, 'service ls --format', '{{.Name}}'), 'web');
  t.is(await cluster.ok(second, 'secret ls --format', '{{.Name}}'), 'backup-key');
});

test.serial('a volume can be transferred to another host as an archive', async (t) => {
  const host = await cluster.add('h3');
  const inVolume = (volume: string, script: string) =>
    cluster.ok(host, `run --rm --pull never -v ${volume}:/data ${IMAGE} sh -c`, script);
  await inVolume('data', 'echo kept >/data/file; ln -s file /data/link; chmod 600 /data/file');
  const archive = join(folder, 'data.tar.gz');
  await cluster.shoal(host, 'volume', 'backup', 'data', archive);
  await cluster.shoal(host, 'volume', 'restore', 'copy', archive);
  t.is(await inVolume('copy', 'cat /data/link; stat -c %a /data/file'), 'kept\n600');
  await t.throwsAsync(() => cluster.shoal(host, 'volume', 'restore', 'data', archive), {
    message: /data/,
  });
});
