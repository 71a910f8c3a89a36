import { ShoalError } from '../../../shared/errors.ts';

/** Size of the message prefix, which holds a compression flag and the length. */
const HEADER_BYTES = 5;
/** Clients send files in 32 KiB chunks, so the largest messages are secrets. */
const MESSAGE_MAX_BYTES = 4 * 1024 * 1024;

export function grpcFrame(message: Uint8Array): Buffer {
  const frame = Buffer.allocUnsafe(HEADER_BYTES + message.length);
  frame[0] = 0;
  frame.writeUInt32BE(message.length, 1);
  frame.set(message, HEADER_BYTES);
  return frame;
}

/**
 * Splits a byte stream into gRPC messages. Throws ShoalError `internal` for a compressed, oversized or truncated
 * message.
 */
export class GrpcMessages {
  #buffered: Buffer[] = [];
  #bufferedBytes = 0;
  /** Number of buffered bytes that are needed before parsing can continue. */
  #wanted = HEADER_BYTES;

  /** Yields the messages that this chunk completes. They can share memory with the chunk. */
  *push(chunk: Buffer): Generator<Buffer> {
    this.#buffered.push(chunk);
    this.#bufferedBytes += chunk.length;
    if (this.#bufferedBytes < this.#wanted) return;
    let rest =
      this.#buffered.length === 1 ? chunk : Buffer.concat(this.#buffered, this.#bufferedBytes);
    this.#wanted = HEADER_BYTES;
    while (rest.length >= HEADER_BYTES) {
      const length = rest.readUInt32BE(1);
      if (rest[0] !== 0)
        throw protocolError('a compressed gRPC message, but compression was not negotiated');
      if (length > MESSAGE_MAX_BYTES)
        throw protocolError(`an oversized gRPC message of ${length} bytes`);
      this.#wanted = HEADER_BYTES + length;
      if (rest.length < this.#wanted) break;
      yield rest.subarray(HEADER_BYTES, this.#wanted);
      rest = rest.subarray(this.#wanted);
      this.#wanted = HEADER_BYTES;
    }
    this.#buffered = rest.length > 0 ? [rest] : [];
    this.#bufferedBytes = rest.length;
  }

  end(): void {
    if (this.#bufferedBytes > 0) throw protocolError('a truncated gRPC message');
  }
}

function protocolError(what: string): ShoalError {
  return new ShoalError('internal', `the client sent ${what}`);
}
