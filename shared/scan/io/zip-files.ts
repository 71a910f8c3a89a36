import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { inflateRawSync } from 'node:zlib';

const END = 0x06054b50;
const END_64 = 0x06064b50;
const ENTRY = 0x02014b50;
const LOCAL = 0x04034b50;
const MAX_COMMENT_BYTES = 65_535;
const MAX_LIST_BYTES = 256 << 20;
const MAX_FILE_BYTES = 64 << 20;
const STORED = 0;
const DEFLATED = 8;

/** Yields the files of a zip archive one at a time. Throws if the archive is corrupt. */
export function* zipFiles(path: string): Generator<{ name: string; content: Buffer }> {
  const file = openSync(path, 'r');
  const sizeBytes = fstatSync(file).size;
  const read = (at: number, bytes: number) => {
    if (at < 0 || at + bytes > sizeBytes) throw damaged(path);
    const part = Buffer.alloc(bytes);
    if (readSync(file, part, 0, bytes, at) < bytes) throw damaged(path);
    return part;
  };
  try {
    const { count, place, bytes } = listOf(read, sizeBytes, path);
    if (bytes > MAX_LIST_BYTES) throw new Error(`${path} has too many files`);
    const list = read(place, bytes);
    for (let at = 0, done = 0; done < count; done += 1) {
      if (at + 46 > bytes || list.readUInt32LE(at) !== ENTRY) throw damaged(path);
      const nameEnd = at + 46 + list.readUInt16LE(at + 28);
      const name = list.toString('utf8', at + 46, nameEnd);
      const [method, packed, size] = [
        list.readUInt16LE(at + 10),
        list.readUInt32LE(at + 20),
        list.readUInt32LE(at + 24),
      ];
      const start = list.readUInt32LE(at + 42);
      at = nameEnd + list.readUInt16LE(at + 30) + list.readUInt16LE(at + 32);
      if (name.endsWith('/')) continue;
      if (packed > MAX_FILE_BYTES || size > MAX_FILE_BYTES || start === 0xffffffff)
        throw new Error(`${path}, ${name}: the file is too large`);
      const head = read(start, 30);
      if (head.readUInt32LE(0) !== LOCAL) throw damaged(path);
      const data = read(start + 30 + head.readUInt16LE(26) + head.readUInt16LE(28), packed);
      yield { name, content: unpacked(data, method, `${path}, ${name}`) };
    }
  } finally {
    closeSync(file);
  }
}

type Read = (at: number, bytes: number) => Buffer;

/** Locates the central directory. An archive with more than 65,535 files stores the location in a ZIP64 record. */
function listOf(read: Read, sizeBytes: number, path: string) {
  const tailBytes = Math.min(sizeBytes, MAX_COMMENT_BYTES + 22);
  const tail = read(sizeBytes - tailBytes, tailBytes);
  let at = tailBytes - 22;
  while (at >= 0 && tail.readUInt32LE(at) !== END) at -= 1;
  if (at < 0) throw damaged(path);
  const short = {
    count: tail.readUInt16LE(at + 10),
    bytes: tail.readUInt32LE(at + 12),
    place: tail.readUInt32LE(at + 16),
  };
  if (short.count !== 0xffff && short.bytes !== 0xffffffff && short.place !== 0xffffffff)
    return short;
  const pointer = read(sizeBytes - tailBytes + at - 20, 20);
  const long = read(Number(pointer.readBigUInt64LE(8)), 56);
  if (long.readUInt32LE(0) !== END_64) throw damaged(path);
  const [count, bytes, place] = [32, 40, 48].map((from) => Number(long.readBigUInt64LE(from)));
  return { count: count ?? 0, bytes: bytes ?? 0, place: place ?? 0 };
}

function unpacked(data: Buffer, method: number, where: string): Buffer {
  if (method === STORED) return data;
  if (method !== DEFLATED) throw new Error(`${where}: unsupported compression method (${method})`);
  try {
    return inflateRawSync(data, { maxOutputLength: MAX_FILE_BYTES });
  } catch (error) {
    throw new Error(`${where}: the file is damaged or too large`, { cause: error });
  }
}

function damaged(path: string): Error {
  return new Error(`${path} is a damaged zip: download it again`);
}
