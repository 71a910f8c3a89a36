import { randomBytes } from 'node:crypto';
import test from 'ava';
import { isShoalError } from '../../../shared/errors.ts';
import {
  decodeArchive,
  emptyDirectory,
  encodeArchive,
  isLinkInside,
  type ShippedEntry,
} from '../../../shared/shipped/archive.ts';
import { pack, unpack } from '../../../shared/shipped/io/package.ts';
import fc from '../../support/properties.ts';

const entry = (
  path: string,
  type: ShippedEntry['type'],
  data: string | Buffer = '',
): ShippedEntry => ({
  ...emptyDirectory(path),
  type,
  data: Buffer.from(data),
});
const ROOT = entry('', 'directory');
const SAMPLE = [
  ROOT,
  entry('a', 'directory'),
  entry('a/f', 'file', 'text'),
  entry('a/l', 'link', '../a/f'),
];

/** Encodes entries without validating them, as a hostile client would. */
function forged(entries: readonly ShippedEntry[]): Uint8Array {
  const index = Buffer.from(JSON.stringify(entries.map((it) => ({ ...it, size: it.data.length }))));
  const header = Buffer.alloc(4);
  header.writeUInt32BE(index.length);
  return Buffer.concat([header, index, ...entries.map(({ data }) => data)]);
}

test('decodeArchive() returns the encoded entries', (t) => {
  t.deepEqual(decodeArchive(Buffer.from(encodeArchive(SAMPLE))), SAMPLE);
  t.deepEqual(decodeArchive(forged(SAMPLE)), SAMPLE);
});

for (const [title, entries] of Object.entries({
  'no root': [entry('f', 'file')],
  'a parent path': [ROOT, entry('..', 'directory')],
  'an absolute path': [ROOT, entry('/f', 'file')],
  'a repeated path': [ROOT, entry('f', 'link', 'g'), entry('f', 'file')],
  'a file below a link': [ROOT, entry('l', 'link', '.'), entry('l/f', 'file')],
  'a link as the root': [entry('', 'link', 'f')],
  'a link that leaves': [ROOT, entry('l', 'link', '../f')],
  'a setuid file': [ROOT, { ...entry('f', 'file'), mode: 0o4755 }],
  'a negative owner': [{ ...ROOT, uid: -1 }],
  'a device': [ROOT, entry('null', 'device' as 'file')],
})) {
  test(`decodeArchive() rejects ${title}`, (t) => {
    t.throws(() => decodeArchive(forged(entries)), { code: 'invalid-argument' });
  });
}

test('isLinkInside() allows ".." only at the start, and only as far as the root', (t) => {
  const targets = ['f', './f', '../f', '../../f', '/etc/passwd', 'x/../f', ''];
  t.deepEqual(
    targets.filter((target) => isLinkInside('a/l', target)),
    ['f', './f', '../f'],
  );
});

test('decodeArchive() returns valid entries or a clear error for any damaged archive', (t) => {
  const changes = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1, maxLength: 3 });
  const property = fc.property(changes, (all) => {
    const bytes = encodeArchive(SAMPLE);
    for (const [at, value] of all) bytes[at % bytes.length] = value;
    try {
      return encodeArchive(decodeArchive(bytes)).length > 0;
    } catch (error) {
      return isShoalError(error, 'invalid-argument');
    }
  });
  t.notThrows(() => fc.assert(property, { numRuns: 2_000 }));
});

test('pack() keeps small content in the value', async (t) => {
  const { value, blob } = await pack(SAMPLE, 'shop');
  t.is(blob, undefined);
  t.deepEqual(await unpack(value, () => Promise.reject(new Error('no blob'))), SAMPLE);
});

test('pack() encrypts large content into a reproducible blob', async (t) => {
  const data = randomBytes(100_000);
  const entries = [entry('', 'file', data)];
  const packed = await pack(entries, 'shop');
  const blob = Buffer.from(packed.blob?.data ?? []);
  t.is(packed.value.length, 33);
  t.false(blob.includes(data.subarray(1_000, 1_032)));
  t.deepEqual(await pack(entries, 'shop'), packed);
  t.deepEqual(await unpack(packed.value, async () => blob), entries);
  const other = await pack(entries, 'blog');
  await t.throwsAsync(
    unpack(other.value, async () => blob),
    { code: 'invalid-argument' },
  );
});
