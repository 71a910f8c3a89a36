import { ShoalError } from '../../../shared/errors.ts';

/** Size of the message prefix, which holds a compression flag and the length. */
const HEAD_BYTES = 5;
/** Clients send files in 32 KiB chunks, so the largest messages are secrets. */
const MESSAGE_MAX_BYTES = 4 * 1024 * 1024;

export function grpcFrame(message: Uint8Array): Buffer {
  const frame = Buffer.allocUnsafe(HEAD_BYTES + message.length);
  frame[0] = 0;
  frame.writeUInt32BE(message.length, 1);
  frame.set(message, HEAD_BYTES);
  return frame;
}

/**
 * Splits a byte stream into gRPC messages. Throws ShoalError `internal` for a compressed, oversized or truncated
 * message.
 */
export class GrpcMessages {
  #held: Buffer[] = [];
  #heldBytes = 0;
  /** Number of buffered bytes that are needed before parsing can continue. */
  #wanted = HEAD_BYTES;

  /** Yields the messages that this chunk completes. They can share memory with the chunk. */
  *push(chunk: Buffer): Generator<Buffer> {
    this.#held.push(chunk);
    this.#heldBytes += chunk.length;
    if (this.#heldBytes < this.#wanted) return;
    let rest = this.#held.length === 1 ? chunk : Buffer.concat(this.#held, this.#heldBytes);
    this.#wanted = HEAD_BYTES;
    while (rest.length >= HEAD_BYTES) {
      const length = rest.readUInt32BE(1);
      if (rest[0] !== 0)
        throw broken('a compressed gRPC message, but compression was not negotiated');
      if (length > MESSAGE_MAX_BYTES) throw broken(`an oversized gRPC message of ${length} bytes`);
      this.#wanted = HEAD_BYTES + length;
      if (rest.length < this.#wanted) break;
      yield rest.subarray(HEAD_BYTES, this.#wanted);
      rest = rest.subarray(this.#wanted);
      this.#wanted = HEAD_BYTES;
    }
    this.#held = rest.length > 0 ? [rest] : [];
    this.#heldBytes = rest.length;
  }

  end(): void {
    if (this.#heldBytes > 0) throw broken('a truncated gRPC message');
  }
}

function broken(what: string): ShoalError {
  return new ShoalError('internal', `the client sent ${what}`);
}
