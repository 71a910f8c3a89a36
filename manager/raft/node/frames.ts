import { ShoalError } from '../../../shared/errors.ts';
import { encodeMessage } from '../core/codec.ts';
import type { Message } from '../core/types.ts';
import { malformed } from '../core/wire.ts';

/**
 * Frame kinds of the peer protocol. A frame is `u32 length | u8 kind | payload`, where the length covers the kind and
 * payload. A connection starts with a hello and its reply.
 */
export const FRAME = {
  hello: 1,
  welcome: 2,
  refused: 3,
  message: 4,
  ping: 5,
  pong: 6,
  removed: 7,
  snapshotBegin: 8,
  snapshotChunk: 9,
  snapshotEnd: 10,
  snapshotDone: 11,
} as const;

const HEADER_BYTES = 5;
/** Maximum frame size. It is well above the size of the largest entry or snapshot chunk. */
export const MAX_FRAME_BYTES = 16 << 20;
export const MAX_HELLO_BYTES = 4 << 10;

export type Frame = Readonly<{ kind: number; payload: Uint8Array }>;

/** Encodes frames into one buffer so that they can be sent in one write. */
export function encodeFrames(frames: readonly Frame[]): Uint8Array {
  let length = 0;
  for (const { payload } of frames) length += HEADER_BYTES + payload.length;
  const bytes = new Uint8Array(length);
  let at = 0;
  for (const { kind, payload } of frames) {
    writeHeader(bytes, at, kind, payload.length);
    bytes.set(payload, at + HEADER_BYTES);
    at += HEADER_BYTES + payload.length;
  }
  return bytes;
}

/** Concatenates encoded frames. A single frame, which is the common case, is not copied. */
export function joinFrames(frames: readonly Uint8Array[]): Uint8Array {
  const [only] = frames;
  return frames.length === 1 && only !== undefined ? only : Buffer.concat(frames);
}

/** Encodes a message directly into its frame, which avoids copying large messages. */
export function encodeMessageFrame(message: Message): Uint8Array {
  const bytes = encodeMessage(message, HEADER_BYTES);
  writeHeader(bytes, 0, FRAME.message, bytes.length - HEADER_BYTES);
  return bytes;
}

function writeHeader(bytes: Uint8Array, at: number, kind: number, payloadBytes: number): void {
  new DataView(bytes.buffer, bytes.byteOffset + at).setUint32(0, payloadBytes + 1);
  bytes[at + 4] = kind;
}

/** Splits a byte stream into frames. Each payload gets its own buffer, because decoded entries keep it alive. */
export class FrameReader {
  #limitBytes: number;
  readonly #header = new Uint8Array(HEADER_BYTES);
  #headerLength = 0;
  #payload: Uint8Array | undefined;
  #payloadLength = 0;
  constructor(limitBytes = MAX_HELLO_BYTES) {
    this.#limitBytes = limitBytes;
  }

  /** Raises the frame size limit after the peer has been authenticated. */
  allow(limitBytes: number): void {
    this.#limitBytes = limitBytes;
  }

  /**
   * Consumes a chunk. Throws ShoalError `invalid-argument` for an oversized frame, and the caller must then close the
   * connection.
   */
  push(chunk: Uint8Array, onFrame: (frame: Frame) => void): void {
    for (let at = 0; at < chunk.length; ) {
      if (this.#payload === undefined) {
        const take = Math.min(HEADER_BYTES - this.#headerLength, chunk.length - at);
        this.#header.set(chunk.subarray(at, at + take), this.#headerLength);
        this.#headerLength += take;
        at += take;
        if (this.#headerLength < HEADER_BYTES) return;
        this.#begin();
      } else {
        const take = Math.min(this.#payload.length - this.#payloadLength, chunk.length - at);
        this.#payload.set(chunk.subarray(at, at + take), this.#payloadLength);
        this.#payloadLength += take;
        at += take;
      }
      this.#deliver(onFrame);
    }
  }

  #begin(): void {
    const length = new DataView(this.#header.buffer).getUint32(0);
    if (length < 1 || length > this.#limitBytes)
      throw malformed(`invalid frame size of ${length} bytes`);
    this.#payload = new Uint8Array(length - 1);
    this.#payloadLength = 0;
  }

  #deliver(onFrame: (frame: Frame) => void): void {
    const payload = this.#payload;
    if (payload === undefined || this.#payloadLength < payload.length) return;
    this.#payload = undefined;
    this.#headerLength = 0;
    onFrame({ kind: this.#header[4] ?? 0, payload });
  }
}

/**
 * The first frame on a connection. It names both ends, so that a new member at a reused address is not mistaken for the
 * old one.
 */
export type Hello = Readonly<{
  version: 1;
  clusterId: string;
  from: string;
  to: string;
  channel: 'messages' | 'snapshot';
  /** The sender's own listen address, in case the receiver does not have it yet. */
  address?: string;
  /** The sender's version of Shoal. Releases up to 0.7.0 omit it. */
  shoalVersion?: string;
}>;
export type Refusal = 'wrong-cluster' | 'wrong-member' | 'wrong-node' | 'removed' | 'bad-hello';

export function encodeHello(hello: Hello): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(hello));
}

export function decodeHello(payload: Uint8Array): Hello {
  const value: unknown = parseJson(payload);
  if (typeof value === 'object' && value !== null && 'version' in value && value.version === 1) {
    const hello = value as Record<string, unknown>;
    const { clusterId, from, to, channel, address, shoalVersion } = hello;
    if (
      typeof clusterId === 'string' &&
      typeof from === 'string' &&
      typeof to === 'string' &&
      (channel === 'messages' || channel === 'snapshot')
    ) {
      const known = typeof address === 'string' && isAddress(address) ? { address } : {};
      const versioned = typeof shoalVersion === 'string' ? { shoalVersion } : {};
      return { version: 1, clusterId, from, to, channel, ...known, ...versioned };
    }
  }
  throw malformed('invalid hello message');
}

function parseJson(payload: Uint8Array): unknown {
  try {
    return JSON.parse(new TextDecoder().decode(payload));
  } catch (error) {
    throw new ShoalError('invalid-argument', 'raft: malformed bytes: invalid hello message', {
      cause: error,
    });
  }
}

const ADDRESS = /^(?:\[([^\]]+)\]|([^:]+)):(\d{1,5})$/;

/** Reports whether `address` has the form `host:port`, or `[host]:port` for IPv6. */
export function isAddress(address: string): boolean {
  const port = Number(ADDRESS.exec(address)?.[3] ?? Number.NaN);
  return port <= 65_535;
}

/** Splits an address into host and port. Throws ShoalError `invalid-argument` if it is malformed. */
export function parseAddress(address: string): { host: string; port: number } {
  const [, bracketed, plain, digits] = ADDRESS.exec(address) ?? [];
  const host = bracketed ?? plain;
  if (host === undefined || !isAddress(address)) {
    throw new ShoalError('invalid-argument', `"${address}" is not host:port`);
  }
  return { host, port: Number(digits) };
}
