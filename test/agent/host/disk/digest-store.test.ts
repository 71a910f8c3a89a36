import { createHash } from 'node:crypto';
import { readdirSync, statSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import { DigestStore } from '../../../../agent/host/disk/io/digest-store.ts';
import { fakeSpace } from '../../../support/disk.ts';

const digestOf = (content: string) => createHash('sha256').update(content).digest('hex');

async function openStore(t: ExecutionContext): Promise<DigestStore> {
  const root = await mkdtemp(join(tmpdir(), 'shoal-digests-'));
  t.teardown(() => rm(root, { recursive: true }));
  const kind = { noun: 'package', extension: '.deb', maxBytes: 2 ** 20, isPrivate: true };
  return new DigestStore(join(root, 'store'), kind, fakeSpace());
}

test('a file is listed only when it is complete', async (t) => {
  const store = await openStore(t);
  const digest = digestOf('content');
  const upload = new PassThrough();
  const written = store.write(digest, upload);
  t.deepEqual([store.has(digest), store.names(), store.storedBytes()], [false, [], 0]);
  t.throws(() => store.read(digest), { code: 'not-found' });
  upload.end('content');
  await written;
  t.deepEqual(
    [store.has(digest), store.names(), store.storedBytes()],
    [true, [`${digest}.deb`], 7],
  );
  t.is(await text(store.read(digest)), 'content');
  t.is(statSync(store.pathOf(digest)).mode & 0o777, 0o600);
});

test('rejected writes leave no file', async (t) => {
  const store = await openStore(t);
  const large = 'x'.repeat(2 ** 20 + 1);
  const rejects = (digest: string, content: string, message: RegExp) =>
    t.throwsAsync(store.write(digest, Readable.from([content])), {
      code: 'invalid-argument',
      message,
    });
  await rejects(digestOf(large), large, /too large: the limit is 1 MiB/);
  await rejects('../other', 'content', /invalid SHA-256 digest/);
  await rejects(digestOf('other'), 'content', /wrong digest/);
  t.deepEqual(readdirSync(store.directory), []);
  t.is(store.storedBytes(), 0);
});
