// Checks that the volume backups of released versions restore completely. `support/released/record.sh` wrote them.
import { createReadStream } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { buffer } from 'node:stream/consumers';
import { gunzipSync } from 'node:zlib';
import test from 'ava';
import { openVolumeBackup } from '../../../../cli/backup/io/volume-backup.ts';
import { verifyBackup } from '../../../../shared/backups/io/verify-backup.ts';
import { backupHost, randomTrees } from '../../../support/backup-host.ts';

const PASSPHRASE = 'correct horse';
const released = (name: string) => new URL(`../../../support/released/${name}`, import.meta.url);

test('the manual and scheduled volume backups of every release are fully restored', async (t) => {
  const host = await backupHost(t);
  const trees = await randomTrees(host.root);
  const open = () => createReadStream(released('2ad154a9-volume.backup'));
  const scheduled = await openVolumeBackup(open()[Symbol.asyncIterator](), PASSPHRASE);
  t.deepEqual(scheduled.labels, { app: 'db' });
  await verifyBackup({ clusterId: scheduled.header.clusterId, volume: 'data' }, open(), PASSPHRASE);
  const archives = {
    b03e9246: await readFile(released('b03e9246-volume.tar.gz')),
    '2ad154a9': await readFile(released('2ad154a9-volume.tar.gz')),
    scheduled: await buffer(scheduled.archive),
  };
  const original = (await readFile(released('volume.txt'), 'utf8')).trim().split('\n');
  for (const [name, archive] of Object.entries(archives))
    t.deepEqual(
      await trees.describe(await host.restore(name, gunzipSync(archive))),
      original,
      name,
    );
});
