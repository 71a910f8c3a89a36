import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { gunzipSync } from 'node:zlib';
import test from 'ava';
import {
  compressedArchive,
  gzippedArchive,
  isCorruptArchive,
  uncompressedArchive,
} from '../../../shared/backups/io/archive-compression.ts';
import { compressionOf } from '../../../shared/io/compression.ts';

const TAR = Buffer.from('some rows\n'.repeat(100_000));
/** The first chunk is too short to show the compression. */
const streamOf = (bytes: Buffer) => Readable.from([bytes.subarray(0, 1), bytes.subarray(1)]);

for (const kind of ['gzip', 'zstd'] as const) {
  test(`an archive with ${kind} is restored, and written to a file with gzip`, async (t) => {
    const archive = await buffer(compressedArchive(streamOf(TAR), kind));
    t.is(compressionOf(archive), kind);
    t.true(TAR.equals(await buffer(uncompressedArchive(streamOf(archive)))));
    t.true(TAR.equals(gunzipSync(await buffer(gzippedArchive(streamOf(archive))))));
  });

  test(`a changed or truncated archive with ${kind} is corrupt`, async (t) => {
    const archive = await buffer(compressedArchive(streamOf(TAR), kind));
    for (const bytes of [Buffer.from(archive).fill(7, 20, 24), archive.subarray(0, -9)])
      t.true(isCorruptArchive(await t.throwsAsync(buffer(uncompressedArchive(streamOf(bytes))))));
  });
}

test('an uncompressed archive is written to a file with gzip', async (t) => {
  t.true(TAR.equals(gunzipSync(await buffer(gzippedArchive(streamOf(TAR))))));
});
