/** Number of bytes per call of `String.fromCharCode`, whose arguments must fit on the stack. */
const CHUNK_BYTES = 8192;

/** Encodes bytes as base64. Unlike `Buffer`, this also works in a browser. */
export function base64Of(bytes: Uint8Array): string {
  let binary = '';
  for (let at = 0; at < bytes.length; at += CHUNK_BYTES)
    binary += String.fromCharCode(...bytes.subarray(at, at + CHUNK_BYTES));
  return btoa(binary);
}
