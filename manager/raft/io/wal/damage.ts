import { HEADER_BYTES, readHead, readRecord, recordBytes } from './record.ts';

/** The unit that a disk writes atomically, even on power loss. */
const SECTOR_BYTES = 512;
const ALIGNMENT = 8;
const ZEROS = Buffer.alloc(4 << 10);

export type Damage =
  /** The rest of the file is zeros, so nothing was written there. */
  | Readonly<{ kind: 'none' }>
  /** The last write before a crash reached the disk only partly. It was never acknowledged. */
  | Readonly<{ kind: 'torn'; end: number }>
  /** The data was corrupted after it was written, and may have been acknowledged. */
  | Readonly<{ kind: 'rotten'; why: string }>;

/**
 * Classifies the bytes at offset `at` of a zero-filled segment, where no valid record was found.
 *
 * Each record is synced before the next is written, so only the last record can be torn. A torn record still contains
 * zeros, either in a whole sector or from some byte to its end. A record is corrupt if it is complete but invalid, or
 * if any data follows it.
 */
export function classifyDamage(bytes: Uint8Array, at: number): Damage {
  const end = endOfData(bytes, at);
  if (end === at) return { kind: 'none' };
  const torn: Damage = { kind: 'torn', end };
  const head = readHead(bytes, at);
  if (head === undefined) {
    if (validRecordAfter(bytes, at, end))
      return corrupt('valid records follow the unreadable record');
    if (end < at + HEADER_BYTES || lacksSector(bytes, at, at + HEADER_BYTES)) return torn;
    return corrupt('the record header is damaged');
  }
  const expectedEnd = at + recordBytes(head.length);
  if (expectedEnd > bytes.length) return corrupt('the record extends beyond the end of the file');
  if (end > expectedEnd) return corrupt('more data follows the record');
  if (end < expectedEnd || lacksSector(bytes, at, expectedEnd)) return torn;
  return corrupt('the record checksum is wrong');
}

function corrupt(why: string): Damage {
  return { kind: 'rotten', why };
}

/** Returns the offset after the last non-zero byte, or `at` if the rest is all zeros. */
function endOfData(bytes: Uint8Array, at: number): number {
  let end = bytes.length;
  // Most of the last segment is zeros, which a native comparison skips much faster.
  while (end - at >= ZEROS.length && ZEROS.compare(bytes, end - ZEROS.length, end) === 0)
    end -= ZEROS.length;
  while (end > at && bytes[end - 1] === 0) end--;
  return end;
}

/** Reports whether any sector, clipped to the range [from, to), is all zeros. */
function lacksSector(bytes: Uint8Array, from: number, to: number): boolean {
  for (let at = from; at < to; ) {
    const next = Math.min(to, at - (at % SECTOR_BYTES) + SECTOR_BYTES);
    if (bytes.subarray(at, next).every((byte) => byte === 0)) return true;
    at = next;
  }
  return false;
}

function validRecordAfter(bytes: Uint8Array, from: number, to: number): boolean {
  for (let at = from + ALIGNMENT; at < to; at += ALIGNMENT) {
    if (readRecord(bytes, at) !== undefined) return true;
  }
  return false;
}
