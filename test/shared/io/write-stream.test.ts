import { existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import test from 'ava';
import { writeStreamToFile } from '../../../shared/io/write-stream.ts';

test('writeStreamToFile() never creates its file after it has rejected', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'shoal-write-'));
  t.teardown(() => rm(directory, { recursive: true }));
  const broken = {
    [Symbol.asyncIterator]: () => ({ next: () => Promise.reject(new Error('broken')) }),
  };
  // Most of the calls wait for an I/O thread when their source fails.
  const paths = Array.from({ length: 100 }, (_, index) => join(directory, `${index}`));
  const existed = await Promise.all(
    paths.map((path) => writeStreamToFile(path, broken).catch(() => existsSync(path))),
  );
  t.deepEqual([...new Set(existed)], [true]);
});

test('writeStreamToFile() closes its source if the file cannot be opened', async (t) => {
  const source = new PassThrough();
  await t.throwsAsync(writeStreamToFile(tmpdir(), source), { code: 'EISDIR' });
  t.true(source.destroyed);
});
