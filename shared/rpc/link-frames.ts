import { ShoalError } from '../errors.ts';

/**
 * The frame kinds of the link protocol, a lightweight alternative to gRPC. A frame is `u32 length, u8 kind, u32 call`
 * followed by a payload. Numbers are little-endian, and the length covers everything after it. The client chooses the
 * call IDs. Each call ends with exactly one `answer`, `end`, `error` or `cancel`.
 */
export const LINK = {
  /**
   * Client to server: starts a call. The payload is `u32 deadlineMs (0 for none), u8 path length, u16 metadata length`,
   * followed by the path, the JSON metadata and the request.
   */
  call: 1,
  /** Client to server: cancels a call. */
  cancel: 2,
  /** The response of a unary call, which also ends the call. */
  answer: 3,
  /** One response of a stream. */
  message: 4,
  /** Ends a response stream. */
  end: 5,
  /** Ends a call with an error. The payload is an RpcStatus as JSON. */
  error: 6,
  /**
   * Client to server, while calls are pending: a keepalive. It detects a host that lost power without closing the
   * connection.
   */
  ping: 7,
  pong: 8,
  /**
   * Client to server: one request of a streaming call. These frames follow the `call` frame, whose own request is
   * empty.
   */
  request: 9,
  /**
   * Client to server: limits a response stream. The payload is a `u32` with the total number of messages that the
   * server can send for this call. A stream has no limit until its first credit.
   */
  credit: 10,
} as const;
export type LinkKind = (typeof LINK)[keyof typeof LINK];

export type LinkFrame = Readonly<{ kind: number; call: number; payload: Uint8Array }>;

const HEADER_BYTES = 9;
/** Size of the fixed part of a `call` payload, before the path. */
const CALL_BYTES = 7;
const NO_BYTES = new Uint8Array(0);

/** Returns a frame as separate header and payload buffers, so that a large payload is not copied. */
export function frameParts(kind: LinkKind, call: number, payload?: Uint8Array): Uint8Array[] {
  const header = Buffer.allocUnsafe(HEADER_BYTES);
  header.writeUInt32LE(HEADER_BYTES - 4 + (payload?.length ?? 0), 0);
  header.writeUInt8(kind, 4);
  header.writeUInt32LE(call, 5);
  return payload === undefined || payload.length === 0 ? [header] : [header, payload];
}

export function encodeCredit(totalMessages: number): Uint8Array {
  const payload = Buffer.allocUnsafe(4);
  payload.writeUInt32LE(totalMessages);
  return payload;
}

/** Decodes the payload of a `credit` frame. Throws ShoalError `invalid-argument` if it is malformed. */
export function decodeCredit(payload: Uint8Array): number {
  if (payload.length < 4) throw malformed('truncated credit');
  return new DataView(payload.buffer, payload.byteOffset).getUint32(0, true);
}

export type CallHead = Readonly<{
  path: string;
  deadlineMs: number | undefined;
  metadata?: Readonly<Record<string, string>> | undefined;
}>;

/** Encodes the payload of a `call` frame. The path is limited to 255 ASCII characters and the metadata to 64 KiB. */
export function encodeCall(head: CallHead, request: Uint8Array): Uint8Array {
  const path = Buffer.from(head.path, 'latin1');
  const metadata =
    head.metadata === undefined ? NO_BYTES : Buffer.from(JSON.stringify(head.metadata));
  const fixed = Buffer.allocUnsafe(CALL_BYTES);
  fixed.writeUInt32LE(Math.min(head.deadlineMs ?? 0, 0xffff_ffff), 0);
  fixed.writeUInt8(path.length, 4);
  fixed.writeUInt16LE(metadata.length, 5);
  return Buffer.concat([fixed, path, metadata, request]);
}

/** Decodes the payload of a `call` frame. Throws ShoalError `invalid-argument` if it is malformed. */
export function decodeCall(payload: Uint8Array): CallHead & Readonly<{ request: Buffer }> {
  const bytes = Buffer.from(payload.buffer, payload.byteOffset, payload.length);
  if (bytes.length < CALL_BYTES) throw malformed('truncated call header');
  const deadlineMs = bytes.readUInt32LE(0);
  const pathEnd = CALL_BYTES + bytes.readUInt8(4);
  const end = pathEnd + bytes.readUInt16LE(5);
  if (bytes.length < end) throw malformed('truncated call path');
  return {
    path: bytes.toString('latin1', CALL_BYTES, pathEnd),
    deadlineMs: deadlineMs === 0 ? undefined : deadlineMs,
    metadata: end === pathEnd ? undefined : metadataOf(bytes.toString('utf8', pathEnd, end)),
    request: bytes.subarray(end),
  };
}

function metadataOf(text: string): Record<string, string> {
  try {
    return JSON.parse(text) as Record<string, string>;
  } catch (cause) {
    throw malformed('metadata is not valid JSON', cause);
  }
}

/**
 * Splits a byte stream into frames. Payloads can be views into the pushed chunks, so copy any that you keep for long.
 * Throws ShoalError `invalid-argument` for a frame with an invalid or excessive length.
 */
export class LinkReader {
  readonly #maxBytes: number;
  #chunks: Buffer[] = [];
  #have = 0;
  /** Number of bytes needed before parsing can continue, which is either a header or a whole frame. */
  #need = HEADER_BYTES;

  constructor(maxPayloadBytes: number) {
    this.#maxBytes = maxPayloadBytes + HEADER_BYTES - 4;
  }

  push(chunk: Buffer, take: (frame: LinkFrame) => void): void {
    this.#chunks.push(chunk);
    this.#have += chunk.length;
    if (this.#have < this.#need) return;
    const bytes = this.#chunks.length === 1 ? chunk : Buffer.concat(this.#chunks, this.#have);
    let at = 0;
    this.#need = HEADER_BYTES;
    while (bytes.length - at >= HEADER_BYTES) {
      const length = bytes.readUInt32LE(at);
      if (length < HEADER_BYTES - 4 || length > this.#maxBytes) {
        throw malformed(`invalid frame size of ${length} bytes`);
      }
      if (bytes.length - at < 4 + length) {
        this.#need = 4 + length;
        break;
      }
      const payload =
        length === HEADER_BYTES - 4 ? NO_BYTES : bytes.subarray(at + HEADER_BYTES, at + 4 + length);
      take({ kind: bytes.readUInt8(at + 4), call: bytes.readUInt32LE(at + 5), payload });
      at += 4 + length;
    }
    const rest = bytes.subarray(at);
    this.#chunks = rest.length === 0 ? [] : [rest];
    this.#have = rest.length;
  }
}

function malformed(detail: string, cause?: unknown): ShoalError {
  return new ShoalError('invalid-argument', `malformed RPC frame from peer: ${detail}`, {
    cause,
  });
}
