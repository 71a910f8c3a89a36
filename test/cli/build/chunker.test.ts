import { hash } from 'node:crypto';
import test from 'ava';
import { Chunker } from '../../../cli/build/chunker.ts';
import { nodePlatforms } from '../../../cli/build/node-platform.ts';
import { MAX_CHUNK_BYTES } from '../../../shared/docker/api/service-images.ts';
import type { NodeJson } from '../../../shared/docker/api/swarm.ts';
import fc from '../../support/properties.ts';

const DATA = hash('shake128', 'seed', { outputEncoding: 'buffer', outputLength: 600_000 });

function chunksOf(...parts: Uint8Array[]): Buffer[] {
  const chunker = new Chunker();
  const chunks = [...parts.flatMap((part) => chunker.add(part)), ...chunker.end()];
  return chunks.map((chunk) => Buffer.from(chunk));
}

test('chunks restore the stream, and do not depend on how it arrives', (t) => {
  const whole = chunksOf(DATA);
  t.true(whole.length > 8 && Buffer.concat(whole).equals(DATA));
  const lengths = (chunks: Buffer[]) => chunks.map(({ length }) => length);
  fc.assert(
    fc.property(fc.nat(DATA.length), (at) => {
      t.deepEqual(lengths(chunksOf(DATA.subarray(0, at), DATA.subarray(at))), lengths(whole));
    }),
    { numRuns: 20 },
  );
  t.deepEqual(chunksOf(), []);
  t.deepEqual(lengths(chunksOf(Buffer.alloc(MAX_CHUNK_BYTES + 1))), [MAX_CHUNK_BYTES, 1]);
});

test('an insertion changes only the chunks around it', (t) => {
  const before = chunksOf(DATA);
  fc.assert(
    fc.property(fc.nat(DATA.length), (at) => {
      const after = chunksOf(DATA.subarray(0, at), Buffer.from('a line\n'), DATA.subarray(at));
      const changed = after.filter((chunk) => !before.some((each) => each.equals(chunk)));
      t.true(changed.length <= 2);
    }),
    { numRuns: 20 },
  );
});

test('nodePlatforms() lists the most common platform of the usable nodes first', (t) => {
  const node = (Architecture: string, Availability = 'active') =>
    ({ Spec: { Availability }, Description: { Platform: { Architecture } } }) as NodeJson;
  t.deepEqual(nodePlatforms([node('x86_64'), node('aarch64'), node('aarch64')]), [
    'linux/arm64',
    'linux/amd64',
  ]);
  t.deepEqual(nodePlatforms([node('x86_64', 'drain'), node('aarch64')]), ['linux/arm64']);
  t.deepEqual(nodePlatforms([node('x86_64', 'drain')]), ['linux/amd64']);
  t.deepEqual(nodePlatforms([node('')]), []);
});
