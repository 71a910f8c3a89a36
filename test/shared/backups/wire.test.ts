import test from 'ava';
import { backupFrame, backupFrames } from '../../../shared/backups/wire.ts';
import { isShoalError } from '../../../shared/errors.ts';
import { framedArchive, unframedArchive } from '../../../shared/volumes/backup-stream.ts';
import fc from '../../support/properties.ts';

async function collect(chunks: readonly Uint8Array[]): Promise<number[][]> {
  async function* all(): AsyncGenerator<Uint8Array> {
    yield* chunks;
  }
  const frames: number[][] = [];
  for await (const frame of backupFrames(all())) frames.push([...frame]);
  return frames;
}

test('backup frames round-trip regardless of chunk boundaries', async (t) => {
  await fc.assert(
    fc.asyncProperty(
      fc.array(fc.uint8Array({ maxLength: 40 }), { maxLength: 8 }),
      fc.array(fc.integer({ min: 1, max: 30 })),
      async (messages, cuts) => {
        const bytes = Buffer.concat(messages.map(backupFrame));
        const chunks: Uint8Array[] = [];
        for (let at = 0, i = 0; at < bytes.length; i++) {
          const length = cuts[i] ?? bytes.length;
          chunks.push(bytes.subarray(at, at + length));
          at += length;
        }
        t.deepEqual(
          await collect(chunks),
          messages.map((message) => [...message]),
        );
      },
    ),
    { numRuns: 200 },
  );
});

test('a backup stream with a truncated or oversized frame is rejected', async (t) => {
  const frame = backupFrame(Uint8Array.of(1, 2, 3));
  for (const chunks of [
    [frame.subarray(0, 2)],
    [frame.subarray(0, 5)],
    [Uint8Array.of(255, 0, 0, 0)],
  ]) {
    const error = await t.throwsAsync(collect(chunks));
    t.true(isShoalError(error, 'invalid-argument'));
  }
});

test('the small and large chunks of an archive keep their content and their boundaries', async (t) => {
  const chunks = [0, 1, 65_536, 16_384, 16_385, 0].map((length, index) =>
    Buffer.alloc(length, index),
  );
  async function* archive(): AsyncGenerator<Uint8Array> {
    yield* chunks;
  }
  const received: Uint8Array[] = [];
  for await (const chunk of unframedArchive(framedArchive(archive()))) received.push(chunk);
  t.deepEqual(
    received.map((chunk) => Buffer.from(chunk).toString('hex')),
    chunks.map((chunk) => chunk.toString('hex')),
  );
});
