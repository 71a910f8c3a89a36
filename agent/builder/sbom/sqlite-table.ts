/**
 * A minimal read-only parser for the documented SQLite file format. It does not support indexes or journals. The file
 * is untrusted, so it is not passed to SQLite itself, a large C library that would run in this privileged process.
 */
export class SqliteFile {
  readonly #bytes: Buffer;
  readonly #pageBytes: number;
  /** Page size minus the bytes reserved for extensions at the end of each page. */
  readonly #usableBytes: number;

  constructor(bytes: Uint8Array) {
    this.#bytes = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    if (this.#bytes.subarray(0, 16).toString('latin1') !== 'SQLite format 3\0')
      throw new Error('not an SQLite database');
    const size = this.#bytes.readUInt16BE(16);
    this.#pageBytes = size === 1 ? 65_536 : size;
    this.#usableBytes = this.#pageBytes - (this.#bytes[20] ?? 0);
    if (this.#pageBytes < 512 || this.#usableBytes < 480)
      throw new Error('the SQLite page size is too small');
  }

  /** Yields the rows of a table. Text and blobs are returned as bytes, and integers as numbers. */
  *rows(name: string): Generator<readonly Value[]> {
    for (const [, table, , root] of this.#rowsFrom(1)) {
      if (String(table) !== name || typeof root !== 'number') continue;
      yield* this.#rowsFrom(root);
      return;
    }
    throw new Error(`the SQLite database has no table "${name}"`);
  }

  *#rowsFrom(root: number): Generator<readonly Value[]> {
    // A valid tree contains each page once. A repeated page would cause an infinite loop.
    const seen = new Set<number>();
    const left = [root];
    while (left.length > 0) {
      const number = left.pop() ?? 0;
      if (seen.has(number)) throw new Error('the SQLite database has a cycle of pages');
      seen.add(number);
      const page = this.#page(number);
      const start = number === 1 ? 100 : 0;
      const kind = page[start];
      const cells = page.readUInt16BE(start + 3);
      if (kind !== LEAF && kind !== INNER) throw new Error('the SQLite database is corrupt');
      const first = start + (kind === LEAF ? 8 : 12);
      const offsets = Array.from({ length: cells }, (_, at) => page.readUInt16BE(first + at * 2));
      if (kind === LEAF) for (const offset of offsets) yield valuesOf(this.#payload(page, offset));
      else {
        const below = [...offsets.map((at) => page.readUInt32BE(at)), page.readUInt32BE(start + 8)];
        left.push(...below.reverse());
      }
    }
  }

  #page(number: number): Buffer {
    const end = number * this.#pageBytes;
    if (number < 1 || end > this.#bytes.length) throw new Error('the SQLite database is truncated');
    return this.#bytes.subarray(end - this.#pageBytes, end);
  }

  /** Returns the record of a row, including any part stored in overflow pages. */
  #payload(page: Buffer, offset: number): Buffer {
    const size = varint(page, offset);
    const { end } = varint(page, size.end);
    if (size.value > this.#bytes.length) throw new Error('the SQLite database is corrupt');
    const usable = this.#usableBytes;
    if (size.value <= usable - 35) return page.subarray(end, end + size.value);
    const minLocal = Math.floor(((usable - 12) * 32) / 255) - 23;
    const localSize = minLocal + ((size.value - minLocal) % (usable - 4));
    const here = localSize <= usable - 35 ? localSize : minLocal;
    const parts = [page.subarray(end, end + here)];
    let next = page.readUInt32BE(end + here);
    for (let left = size.value - here; left > 0; left -= usable - 4) {
      const more = this.#page(next);
      parts.push(more.subarray(4, 4 + Math.min(left, usable - 4)));
      next = more.readUInt32BE(0);
    }
    return Buffer.concat(parts);
  }
}

type Value = number | Buffer | null;
const LEAF = 13;
const INNER = 5;

function valuesOf(record: Buffer): Value[] {
  const head = varint(record, 0);
  const values: Value[] = [];
  let body = head.value;
  for (let at = head.end; at < head.value; ) {
    const { value: kind, end } = varint(record, at);
    at = end;
    const bytes = kind >= 12 ? Math.floor((kind - 12) / 2) : (NUMBER_BYTES[kind] ?? 0);
    if (body + bytes > record.length) throw new Error('the SQLite database is corrupt');
    if (kind >= 12) values.push(record.subarray(body, body + bytes));
    else if (kind === 8 || kind === 9) values.push(kind - 8);
    else if (kind >= 1 && kind <= 5) values.push(record.readIntBE(body, bytes));
    else values.push(null); // Callers need neither 8-byte integers nor floats.
    body += bytes;
  }
  return values;
}

const NUMBER_BYTES = [0, 1, 2, 3, 4, 6, 8, 8];

/** Decodes a big-endian varint. Each byte holds seven bits, except the ninth, which holds eight. */
function varint(bytes: Buffer, start: number): { value: number; end: number } {
  let value = 0;
  for (let at = start; ; at += 1) {
    const byte = bytes.readUInt8(at);
    if (at - start === 8) return { value: value * 256 + byte, end: at + 1 };
    value = value * 128 + (byte & 127);
    if (byte < 128) return { value, end: at + 1 };
  }
}
