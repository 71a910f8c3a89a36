/**
 * Returns a copy with its own memory, for data that is kept for long. Node allocates small buffers from shared blocks of
 * 64 KiB, and a single buffer keeps its whole block alive.
 */
export function unpooled(data: string | Uint8Array): Buffer {
  const copy = Buffer.alloc(Buffer.byteLength(data));
  if (typeof data === 'string') copy.write(data);
  else copy.set(data);
  return copy;
}
