/** Size of the longest varint, which holds 64 bits. */
export const MAX_VARINT_BYTES = 10;

/** Writes a non-negative integer in groups of seven bits, least significant first, and returns the offset after it. */
export function writeVarint(buffer: Uint8Array, offset: number, value: number): number {
  let at = offset;
  let rest = value;
  // Shifts work on 32 bits only. A mask is exact for any integer, because it needs only the low bits.
  for (; rest > 0x7fff_ffff; rest = Math.floor(rest / 0x80)) buffer[at++] = (rest & 0x7f) | 0x80;
  for (; rest > 0x7f; rest >>>= 7) buffer[at++] = (rest & 0x7f) | 0x80;
  buffer[at++] = rest;
  return at;
}

/** Returns the number of bytes that `writeVarint` writes for a value. */
export function varintSize(value: number): number {
  let size = 1;
  for (let rest = value; rest >= 0x80; rest = Math.floor(rest / 0x80)) size += 1;
  return size;
}
