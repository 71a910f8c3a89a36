import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { crc32, deflateRawSync } from 'node:zlib';
import test from 'ava';
import { osvRecords } from '../../../shared/scan/io/osv-file.ts';
import { SeededRandom } from '../../support/seeded-random.ts';

const folder = mkdtempSync(join(tmpdir(), 'shoal-osv-'));
test.after.always(() => rmSync(folder, { recursive: true }));

/** Creates a standard zip file. `long` adds the ZIP64 records that are needed for more than 65,535 files. */
function zipOf(files: Readonly<Record<string, string>>, long = false): Buffer {
  const bodies: Buffer[] = [];
  const list: Buffer[] = [];
  let place = 0;
  for (const [name, text] of Object.entries(files)) {
    const data = deflateRawSync(text);
    const common = Buffer.alloc(26);
    common.writeUInt16LE(8, 4);
    common.writeUInt32LE(crc32(text), 10);
    common.writeUInt32LE(data.length, 14);
    common.writeUInt32LE(text.length, 18);
    common.writeUInt16LE(name.length, 22);
    const entry = Buffer.alloc(14);
    entry.writeUInt32LE(place, 10);
    const body = Buffer.concat([Buffer.from('PK\x03\x04'), common, Buffer.from(name), data]);
    list.push(Buffer.from('PK\x01\x02\0\0'), common, entry, Buffer.from(name));
    bodies.push(body);
    place += body.length;
  }
  const count = Object.keys(files).length;
  const listed = Buffer.concat(list);
  const end = Buffer.alloc(22);
  end.write('PK\x05\x06', 'latin1');
  end.writeUInt16LE(long ? 0xffff : count, 10);
  end.writeUInt32LE(listed.length, 12);
  end.writeUInt32LE(place, 16);
  const more = Buffer.alloc(long ? 76 : 0);
  if (long) {
    more.write('PK\x06\x06', 'latin1');
    for (const [at, value] of [count, listed.length, place].entries())
      more.writeBigUInt64LE(BigInt(value), 32 + at * 8);
    more.write('PK\x06\x07', 56, 'latin1');
    more.writeBigUInt64LE(BigInt(place + listed.length), 64);
  }
  return Buffer.concat([...bodies, listed, more, end]);
}

async function idsIn(name: string, content: string | Buffer): Promise<string> {
  const path = join(folder, name);
  writeFileSync(path, content);
  const ids: string[] = [];
  try {
    for await (const { id } of osvRecords(path)) ids.push(id);
  } catch (error) {
    return (error as Error).message.replace(path, 'FILE');
  }
  return ids.join(' ');
}

const one = (id: string) => ({ id, affected: [] });
const [a, b] = [JSON.stringify(one('A')), JSON.stringify(one('B'))];

test('records are read from every supported database format', async (t) => {
  t.is(await idsIn('one', a), 'A');
  t.is(await idsIn('pretty', JSON.stringify(one('A'), undefined, 2)), 'A');
  t.is(await idsIn('bom', `\uFEFF${a}`), 'A');
  t.is(await idsIn('list', `[${a},\n${b}]`), 'A B');
  t.is(await idsIn('answer', `{"vulns":[${a},${b}]}`), 'A B');
  t.is(await idsIn('lines', `${a}\n${b}\n\n`), 'A B');
  const files = { 'A.json': a, 'notes.txt': 'no', 'B.json': b };
  t.is(await idsIn('zip', zipOf(files)), 'A B');
  t.is(await idsIn('paths', zipOf({ '../A.json': a, '/B.json': b })), 'A B');
  t.is(await idsIn('long zip', zipOf(files, true)), 'A B');
});

test('an invalid database file is rejected instead of being treated as empty', async (t) => {
  t.is(await idsIn('empty', ''), 'FILE contains no OSV records');
  t.is(await idsIn('none', '[]'), 'FILE contains no OSV records');
  t.is(await idsIn('other', '{"name":"x"}'), 'FILE contains an entry that is not an OSV record');
  t.regex(await idsIn('text', 'hello'), /^FILE is not JSON: /);
  t.regex(await idsIn('cut lines', `${a}\n{"id":`), /^FILE, line 2: /);
  t.is(await idsIn('no json', zipOf({ 'notes.txt': 'x' })), 'FILE contains no OSV records');
  t.regex(await idsIn('bad json', zipOf({ 'A.json': '{' })), /^FILE, A.json is not JSON: /);
  const whole = zipOf({ 'A.json': a, 'B.json': b });
  t.regex(await idsIn('cut', whole.subarray(0, 60)), /^FILE is a damaged .*: download it again$/);
  whole.writeUInt32LE(1, whole.indexOf('PK\x01\x02') + 16);
  t.regex(await idsIn('changed', whole), /A.json has a wrong checksum/);
});

test('a file in a zip cannot exceed its declared size or the limit', async (t) => {
  const withSize = (bytes: number) => {
    const zip = zipOf({ 'A.json': ' '.repeat(1 << 20) });
    zip.writeUInt32LE(bytes, zip.indexOf('PK\x01\x02') + 24);
    return zip;
  };
  t.regex(await idsIn('understated', withSize(10)), /larger than 10 bytes/);
  t.regex(await idsIn('large', withSize(65 << 20)), /A.json is too large/);
});

test('a corrupt zip file never hangs or crashes the reader (seed 1)', async (t) => {
  const random = new SeededRandom(1);
  const whole = zipOf({ 'A.json': a, 'B.json': b }, true);
  for (let turn = 0; turn < 200; turn += 1) {
    const bytes = Buffer.from(whole);
    bytes[2 + Math.floor(random.next() * (bytes.length - 2))] = Math.floor(random.next() * 256);
    t.regex(await idsIn('damaged', bytes), /^(FILE.*|. .|.)$/s);
  }
});
