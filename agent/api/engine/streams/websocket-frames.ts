/**
 * Server-side encoding and decoding of WebSocket frames (RFC 6455). Payloads form a byte stream, so message boundaries
 * are ignored.
 */

const TEXT = 1;
const BINARY = 2;
const CLOSE = 8;
const PING = 9;
const PONG = 10;
const LAST = 0x80;
const MASKED = 0x80;
/** Maximum payload size of a control frame. */
const CONTROL_BYTES = 125;

function frame(kind: number, data: Uint8Array): Uint8Array {
  const { length } = data;
  const extra = length <= CONTROL_BYTES ? 0 : length < 1 << 16 ? 2 : 8;
  const bytes = new Uint8Array(2 + extra + length);
  const view = new DataView(bytes.buffer);
  bytes[0] = LAST | kind;
  bytes[1] = extra === 0 ? length : extra === 2 ? 126 : 127;
  if (extra === 2) view.setUint16(2, length);
  if (extra === 8) view.setBigUint64(2, BigInt(length));
  bytes.set(data, 2 + extra);
  return bytes;
}

export const dataFrame = (data: Uint8Array): Uint8Array => frame(BINARY, data);
/** Returns a close frame with status 1000 (normal closure). */
export const closeFrame = (): Uint8Array => frame(CLOSE, Uint8Array.of(1_000 >> 8, 1_000 & 255));

type Head = { kind: number; left: number; mask: Uint8Array; at: number };

/** Incrementally decodes a client's frames, which can be split across chunks. */
export class ClientFrames {
  #rest: Uint8Array = new Uint8Array();
  #head: Head | undefined;
  #control: number[] = [];

  /**
   * Decodes a chunk. The caller must send `answers` back immediately. No data follows once `isClosed` is true. Throws
   * RangeError for an invalid frame.
   */
  push(chunk: Uint8Array): { data: Uint8Array[]; answers: Uint8Array[]; isClosed: boolean } {
    const found = { data: [] as Uint8Array[], answers: [] as Uint8Array[], isClosed: false };
    let bytes = new Uint8Array(this.#rest.length + chunk.length);
    bytes.set(this.#rest);
    bytes.set(chunk, this.#rest.length);
    for (;;) {
      if (this.#head === undefined) {
        const read = headOf(bytes);
        if (read === undefined) break;
        this.#head = read.head;
        bytes = bytes.subarray(read.length);
      }
      const head = this.#head;
      const part = unmask(bytes.subarray(0, head.left), head);
      bytes = bytes.subarray(part.length);
      head.left -= part.length;
      if (head.kind < CLOSE && part.length > 0) found.data.push(part);
      if (head.kind >= CLOSE) this.#control.push(...part);
      if (head.left > 0) break;
      this.#head = undefined;
      if (head.kind === PING) found.answers.push(frame(PONG, Uint8Array.from(this.#control)));
      this.#control = [];
      found.isClosed = head.kind === CLOSE;
      if (found.isClosed) break;
    }
    this.#rest = bytes;
    return found;
  }
}

/** Parses a frame header. Returns undefined if the header is incomplete. */
function headOf(bytes: Uint8Array): { head: Head; length: number } | undefined {
  const [first = 0, second = 0] = bytes;
  if (bytes.length < 2) return undefined;
  const kind = first & 15;
  const short = second & 127;
  const extra = short === 126 ? 2 : short === 127 ? 8 : 0;
  const isKnown = [0, TEXT, BINARY, CLOSE, PING, PONG].includes(kind);
  if (!isKnown || (second & MASKED) === 0 || (kind >= CLOSE && extra > 0)) {
    throw new RangeError('invalid WebSocket client frame');
  }
  const length = 2 + extra + 4;
  if (bytes.length < length) return undefined;
  const view = new DataView(bytes.buffer, bytes.byteOffset);
  const left = extra === 0 ? short : extra === 2 ? view.getUint16(2) : Number(view.getBigUint64(2));
  return { head: { kind, left, mask: bytes.slice(length - 4, length), at: 0 }, length };
}

function unmask(part: Uint8Array, head: Head): Uint8Array {
  const { mask, at } = head;
  head.at += part.length;
  return part.map((byte, index) => byte ^ (mask[(at + index) & 3] ?? 0));
}
