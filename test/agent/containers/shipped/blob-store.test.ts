import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import test from 'ava';
import { BlobStore } from '../../../../agent/containers/shipped/io/blob-store.ts';
import { digestOf } from '../../../../shared/shipped/io/package.ts';
import { fakeSpace } from '../../../support/disk.ts';

test('blobs use at most a fifth of the disk, and never its last free space', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'shoal-blobs-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  const disk = { totalBytes: 5_000, freeBytes: 1e9 };
  const blobs = new BlobStore(
    directory,
    fakeSpace(() => disk),
  );
  const write = (fill: string, bytes: number) => {
    const data = Buffer.alloc(bytes, fill);
    return blobs.write(digestOf(data), Readable.from([data]));
  };
  await write('a', 600);
  await write('a', 600);
  await t.throwsAsync(write('b', 600), {
    code: 'resource-exhausted',
    message: /shoal stack prune/,
  });
  const concurrent = await Promise.allSettled([write('c', 300), write('d', 300)]);
  t.deepEqual(concurrent.map(({ status }) => status).sort(), ['fulfilled', 'rejected']);
  disk.freeBytes = 100;
  await t.throwsAsync(write('e', 10), { code: 'resource-exhausted', message: /disk pressure/ });
  t.deepEqual([readdirSync(directory).length, blobs.storedBytes()], [2, 900]);
});
