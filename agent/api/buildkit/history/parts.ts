const LENGTH_BYTES = 4;

/** Concatenates byte arrays, prefixing each with its length. */
export function joinParts(parts: readonly Uint8Array[]): Buffer {
  const all = Buffer.alloc(parts.reduce((sum, { length }) => sum + LENGTH_BYTES + length, 0));
  let at = 0;
  for (const part of parts) {
    at = all.writeUInt32LE(part.length, at);
    all.set(part, at);
    at += part.length;
  }
  return all;
}

/** Splits the output of `joinParts` into its length-prefixed byte arrays. Omits the last one if it is truncated. */
export function* splitParts(bytes: Buffer): Generator<Buffer> {
  for (let at = 0; at + LENGTH_BYTES <= bytes.length; ) {
    const begin = at + LENGTH_BYTES;
    at = begin + bytes.readUInt32LE(at);
    if (at <= bytes.length) yield bytes.subarray(begin, at);
  }
}
