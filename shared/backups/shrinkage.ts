/** A backup is suspiciously small if an earlier one is more than this many times as large. */
const SHRINK_FACTOR = 4;

/** Reports whether a backup is suspiciously small compared with an earlier backup of the same data. */
export function isMuchSmaller(bytes: number, earlierBytes: number): boolean {
  return bytes * SHRINK_FACTOR < earlierBytes;
}
