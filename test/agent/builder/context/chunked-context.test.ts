import { mkdtempSync, readdirSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import test, { type ExecutionContext } from 'ava';
import {
  contextArchive,
  framedChunks,
} from '../../../../agent/builder/context/io/chunked-context.ts';
import { ContextChunks } from '../../../../agent/builder/context/io/context-chunks.ts';
import { sha256 } from '../../../../agent/image/io/digest.ts';
import { isShoalError } from '../../../../shared/errors.ts';
import { fakeSpace } from '../../../support/disk.ts';
import fc from '../../../support/properties.ts';

const DAY_MS = 86_400_000;
const stream = (...parts: (string | Uint8Array)[]) =>
  Readable.from(parts.map((part) => Buffer.from(part)));

function openChunks(t: ExecutionContext) {
  const directory = mkdtempSync(join(tmpdir(), 'shoal-chunks-'));
  t.teardown(() => rmSync(directory, { recursive: true, force: true }));
  const time = { nowMs: Date.now() };
  return {
    chunks: new ContextChunks(directory, { now: () => time.nowMs }, fakeSpace()),
    directory,
    time,
  };
}

test('a chunk is stored for its owner only, and a damaged chunk is missing', async (t) => {
  const { chunks, directory } = openChunks(t);
  const digests = [sha256('one')];
  await chunks.store(stream('one'), 'shop');
  t.deepEqual(await chunks.missing(digests, 'shop'), []);
  for (const owner of ['blog', undefined]) {
    t.deepEqual(await chunks.missing(digests, owner), digests);
    await t.throwsAsync(Array.fromAsync(chunks.read(digests, owner)), {
      code: 'failed-precondition',
    });
  }
  await t.throwsAsync(chunks.missing(['sha256:/../x'], 'blog'), { code: 'invalid-argument' });
  for (const name of readdirSync(directory)) writeFileSync(join(directory, name), '');
  t.deepEqual(await chunks.missing(digests, 'shop'), digests);
});

test('chunks that no build has used for 30 days are evicted', async (t) => {
  const { chunks, time } = openChunks(t);
  await chunks.store(stream('used', 'unused'), undefined);
  time.nowMs += 20 * DAY_MS;
  await chunks.missing([sha256('used')], undefined);
  time.nowMs += 20 * DAY_MS;
  await chunks.store(stream('new'), undefined);
  t.deepEqual(await chunks.missing(['used', 'unused', 'new'].map(sha256), undefined), [
    sha256('unused'),
  ]);
});

test('tiny chunks count one block each, and only chunks that are not in use are evicted for them', async (t) => {
  const { directory, time } = openChunks(t);
  const tenBlocks = fakeSpace(() => ({ totalBytes: 50 * 10.5 * statfsSync(directory).bsize }));
  const chunks = new ContextChunks(directory, { now: () => time.nowMs }, tenBlocks);
  const upload = stream(...'abcdefghijklmnop');
  await t.throwsAsync(chunks.store(upload, 'shop'), { code: 'resource-exhausted' });
  t.is(readdirSync(directory).length, 10);
  t.true(upload.readableEnded);
  await t.throwsAsync(chunks.store(stream('z'), 'blog'), { code: 'resource-exhausted' });
  time.nowMs += DAY_MS;
  await chunks.store(stream('z'), 'blog');
  t.deepEqual(await chunks.missing([sha256('z')], 'blog'), []);
  t.is(readdirSync(directory).length, 10);
});

const BROKEN: readonly (readonly [index: string, data: string, message: RegExp])[] = [
  ['["a","file",420,0,3,""]\n', 'ab', /truncated/],
  ['["a","file",420,0,1,""]\n', 'ab', /more data/],
  ['["a","file",420,0,0,""]', '', /truncated/],
  ['["a","block-device",420,0,0,""]\n', '', /is not \[name/],
  ['["a","file",420,0,-1,""]\n', '', /is not \[name/],
  ['{\n', '', /not JSON/],
  ['x'.repeat(70_000), '', /too long/],
];
for (const [index, data, message] of BROKEN) {
  test(`contextArchive() rejects ${JSON.stringify([index.slice(0, 40), data])}`, async (t) => {
    const archive = Array.fromAsync(contextArchive(stream(index), stream(data)));
    await t.throwsAsync(archive, { code: 'invalid-argument', message });
  });
}

test('any input is decoded or rejected as invalid', async (t) => {
  const settles = (parts: AsyncIterable<unknown>) =>
    Array.fromAsync(parts).then(
      () => true,
      (error: unknown) => isShoalError(error, 'invalid-argument'),
    );
  const number = fc.oneof(fc.nat(3), fc.maxSafeInteger());
  const type = fc.constantFrom('file', 'directory', 'symlink');
  const entry = fc.tuple(
    fc.string(),
    type,
    number,
    number,
    number,
    fc.string({ size: 'max', maxLength: 200 }),
  );
  const lines = fc.array(fc.oneof({ arbitrary: entry, weight: 5 }, fc.jsonValue()), {
    maxLength: 3,
  });
  await fc.assert(
    fc.asyncProperty(lines, fc.uint8Array({ max: 1 }), async (entries, data) => {
      const index = entries.map((each) => `${JSON.stringify(each)}\n`);
      t.true(await settles(contextArchive(stream(...index), stream(data))));
      t.true(await settles(framedChunks(stream(data))));
    }),
  );
});
