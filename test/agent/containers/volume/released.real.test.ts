// Checks that the volume backups of released versions restore completely. `support/released/record.sh` wrote them.
import { createReadStream } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { buffer } from 'node:stream/consumers';
import { gunzipSync, zstdDecompressSync } from 'node:zlib';
import test from 'ava';
import { verifyBackup } from '../../../../shared/backups/io/verify-backup.ts';
import { openVolumeBackup } from '../../../../shared/backups/io/volume-backup.ts';
import { backupHost, randomTrees } from '../../../support/backup-host.ts';
import { commitsSince } from '../../../support/released/fixture.ts';

const PASSPHRASE = 'correct horse';
const released = (name: string) => new URL(`../../../support/released/${name}`, import.meta.url);

test('the manual and scheduled volume backups of every release are fully restored', async (t) => {
  const host = await backupHost(t);
  const trees = await randomTrees(host.root);
  const archives = new Map<string, Buffer>();
  for (const commit of commitsSince('b03e9246'))
    archives.set(commit, await readFile(released(`${commit}-volume.tar.gz`)));
  for (const commit of commitsSince('2ad154a9')) {
    const open = () => createReadStream(released(`${commit}-volume.backup`));
    const { labels, header, archive } = await openVolumeBackup(
      open()[Symbol.asyncIterator](),
      PASSPHRASE,
    );
    t.deepEqual(labels, { app: 'db' });
    await verifyBackup({ clusterId: header.clusterId, volume: 'data' }, open(), PASSPHRASE);
    archives.set(`${commit}-scheduled`, await buffer(archive));
  }
  const original = (await readFile(released('volume.txt'), 'utf8')).trim().split('\n');
  for (const [name, archive] of archives) {
    const isZstd = commitsSince('b0dae96c').some((commit) => name === `${commit}-scheduled`);
    const tar = isZstd ? zstdDecompressSync(archive) : gunzipSync(archive);
    t.deepEqual(await trees.describe(await host.restore(name, tar)), original, name);
  }
});
