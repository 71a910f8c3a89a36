const HASH_MAGIC = 0x06_15_61;
const META_BYTES = 512;
const PAGE_HEADER_BYTES = 26;
/** Offsets in the metadata page. */
const META = { magic: 12, pageSize: 20 };
/**
 * Offsets in the header of every page except the metadata page. In an overflow page, `used` is the length of its data.
 */
const PAGE = { next: 16, entries: 20, used: 22, type: 25 };
const HASH_PAGE_TYPES = [2, 13];
const OVERFLOW_PAGE_TYPE = 7;
const OFF_PAGE_ITEM = 3;

/**
 * Returns the values that a little-endian Berkeley DB hash database stores in overflow pages. These are the values
 * larger than a quarter of a page, which includes every rpm header. Throws if the file is damaged.
 */
export function largeValues(bytes: Uint8Array): Buffer[] {
  const file = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  if (file.length < META_BYTES || file.readUInt32LE(META.magic) !== HASH_MAGIC) {
    throw new Error('not a little-endian Berkeley DB hash database');
  }
  const pageSize = file.readUInt32LE(META.pageSize);
  if (pageSize < META_BYTES || file.length % pageSize !== 0) throw corruptError();
  const pageAt = (number: number) => file.subarray(number * pageSize, (number + 1) * pageSize);
  const visited = new Set<number>();
  const chainFrom = (first: number): Buffer => {
    const parts: Buffer[] = [];
    for (let number = first; number !== 0; ) {
      const page = pageAt(number);
      if (page[PAGE.type] !== OVERFLOW_PAGE_TYPE || visited.has(number)) throw corruptError();
      visited.add(number);
      parts.push(
        page.subarray(PAGE_HEADER_BYTES, PAGE_HEADER_BYTES + page.readUInt16LE(PAGE.used)),
      );
      number = page.readUInt32LE(PAGE.next);
    }
    return Buffer.concat(parts);
  };
  const values: Buffer[] = [];
  for (let number = 1; number < file.length / pageSize; number++) {
    const page = pageAt(number);
    if (!HASH_PAGE_TYPES.includes(page[PAGE.type] ?? 0)) continue;
    // Keys and values alternate in the page's index.
    for (let entry = 1; entry < page.readUInt16LE(PAGE.entries); entry += 2) {
      const item = page.subarray(page.readUInt16LE(PAGE_HEADER_BYTES + 2 * entry));
      if (item[0] !== OFF_PAGE_ITEM) continue;
      const value = chainFrom(item.readUInt32LE(4));
      if (value.length === 0 || value.length !== item.readUInt32LE(8)) throw corruptError();
      values.push(value);
    }
  }
  return values;
}

function corruptError(): Error {
  return new Error('the Berkeley DB database is corrupt');
}
