/**
 * Docker's multiplexed stream format for attach, exec and logs. Each frame has an 8-byte header with the stream number,
 * three zeros, and the payload length as a big-endian uint32.
 */

/** The stream of a frame: 1 for stdout, 2 for stderr, and 3 for an error from the server itself. */
export type StreamNumber = 1 | 2 | 3;

export const HEADER_BYTES = 8;
const LENGTH_AT = 4;

export function frame(stream: StreamNumber, data: Uint8Array): Uint8Array {
  const framed = new Uint8Array(HEADER_BYTES + data.length);
  writeFrameHeader(framed, 0, stream, data.length);
  framed.set(data, HEADER_BYTES);
  return framed;
}

/** Writes a frame's header at offset `at` of a zeroed buffer. */
export function writeFrameHeader(
  buffer: Uint8Array,
  at: number,
  stream: StreamNumber,
  payloadBytes: number,
): void {
  buffer[at] = stream;
  for (let byte = 0; byte < 4; byte++)
    buffer[at + LENGTH_AT + byte] = payloadBytes >>> (24 - 8 * byte);
}

/** Splits a multiplexed stream into frames incrementally. */
export class FrameReader {
  #rest: Uint8Array = new Uint8Array(0);

  push(chunk: Uint8Array): { stream: number; data: Uint8Array }[] {
    const bytes = new Uint8Array(this.#rest.length + chunk.length);
    bytes.set(this.#rest);
    bytes.set(chunk, this.#rest.length);
    const view = new DataView(bytes.buffer);
    const frames: { stream: number; data: Uint8Array }[] = [];
    let at = 0;
    while (at + HEADER_BYTES <= bytes.length) {
      const end = at + HEADER_BYTES + view.getUint32(at + LENGTH_AT);
      if (end > bytes.length) break;
      frames.push({ stream: bytes[at] ?? 0, data: bytes.subarray(at + HEADER_BYTES, end) });
      at = end;
    }
    this.#rest = bytes.slice(at);
    return frames;
  }
}
