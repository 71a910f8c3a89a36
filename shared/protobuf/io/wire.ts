// The protobuf reader and writer of the generated code. `proto/gen.sh` makes it import this file instead of the library.

import {
  BinaryReader as LibraryReader,
  BinaryWriter as LibraryWriter,
} from '@bufbuild/protobuf/wire';
import { MAX_VARINT_BYTES, writeVarint } from '../varint.ts';

const INITIAL_BYTES = 4 << 10;
/** A larger buffer is not kept for the next message, because such messages are rare. */
const MAX_KEPT_BYTES = 64 << 10;
/** Longer strings are faster to encode natively. The length of a shorter string fits in one byte. */
const MAX_COPIED_CHARACTERS = 100;
const NO_BUFFER = Buffer.alloc(0);

/** The library's reader, except that it decodes strings without copying their bytes to a temporary array. */
export class BinaryReader extends LibraryReader {
  readonly #bytes: Uint8Array;
  #buffer: Buffer | undefined;

  constructor(bytes: Uint8Array) {
    super(bytes);
    this.#bytes = bytes;
    this.#buffer = Buffer.isBuffer(bytes) ? bytes : undefined;
  }

  override string(): string {
    const sizeBytes = this.uint32();
    const start = this.pos;
    this.pos += sizeBytes;
    if (this.pos > this.len) throw new RangeError('premature EOF');
    this.#buffer ??= Buffer.from(this.#bytes.buffer, this.#bytes.byteOffset, this.#bytes.length);
    return this.#buffer.toString(undefined, start, this.pos);
  }
}

/** The buffer of the last writer that finished. */
let spareBuffer: Buffer | undefined;

/**
 * Produces the same bytes as the library's writer, and passes uncommon and invalid values to it. This writer is faster
 * because it reuses one buffer for consecutive messages, and encodes 64-bit numbers without converting them to BigInt.
 */
export class BinaryWriter {
  #buffer: Buffer = NO_BUFFER;
  #length = 0;
  /** The offset of the content of each nested message that has not been joined yet. */
  readonly #forks: number[] = [];

  uint32(value: number): this {
    return value >>> 0 === value ? this.#varint(value) : this.#delegate((to) => to.uint32(value));
  }

  int32(value: number): this {
    return (value | 0) === value && value >= 0
      ? this.#varint(value)
      : this.#delegate((to) => to.int32(value));
  }

  int64(value: number | string): this {
    return typeof value === 'number' && Number.isSafeInteger(value) && value >= 0
      ? this.#varint(value)
      : this.#delegate((to) => to.int64(value));
  }

  bool(value: boolean): this {
    return this.#varint(value ? 1 : 0);
  }

  float(value: number): this {
    return this.#delegate((to) => to.float(value));
  }

  double(value: number): this {
    this.#reserve(8);
    this.#length = this.#buffer.writeDoubleLE(value, this.#length);
    return this;
  }

  string(value: string): this {
    if (typeof value !== 'string') return this.#delegate((to) => to.string(value));
    if (value.length <= MAX_COPIED_CHARACTERS && this.#shortAscii(value)) return this;
    const sizeBytes = Buffer.byteLength(value);
    this.#varint(sizeBytes).#reserve(sizeBytes);
    this.#length += this.#buffer.write(value, this.#length);
    return this;
  }

  bytes(value: Uint8Array): this {
    return this.uint32(value.byteLength).#raw(value);
  }

  /** Starts a length-delimited field. One byte is set aside for the length, which is enough for most fields. */
  fork(): this {
    this.#reserve(1);
    this.#length += 1;
    this.#forks.push(this.#length);
    return this;
  }

  /** Ends the innermost length-delimited field. */
  join(): this {
    const start = this.#forks.pop();
    if (start === undefined) throw new Error('cannot join a protobuf field that was not forked');
    const sizeBytes = this.#length - start;
    let extraBytes = 0;
    for (let rest = sizeBytes >>> 7; rest > 0; rest >>>= 7) extraBytes += 1;
    if (extraBytes > 0) {
      this.#reserve(extraBytes);
      this.#buffer.copyWithin(start + extraBytes, start, this.#length);
      this.#length += extraBytes;
    }
    writeVarint(this.#buffer, start - 1, sizeBytes);
    return this;
  }

  /** Returns the written bytes in a new array, and resets the writer. */
  finish(): Uint8Array {
    const bytes = new Uint8Array(this.#length);
    this.#buffer.copy(bytes, 0, 0, this.#length);
    this.discard();
    return bytes;
  }

  /** Resets the writer, and returns the number of bytes that were written. */
  discard(): number {
    const sizeBytes = this.#length;
    if (this.#buffer.length > 0 && this.#buffer.length <= MAX_KEPT_BYTES) {
      // The message may contain a secret, which must not outlive it.
      spareBuffer = this.#buffer.fill(0, 0, this.#length);
    }
    this.#buffer = NO_BUFFER;
    this.#length = 0;
    if (this.#forks.length > 0) this.#forks.length = 0;
    return sizeBytes;
  }

  /** Writes a short string if all of its characters are ASCII. Returns whether it did. */
  #shortAscii(value: string): boolean {
    this.#reserve(1 + value.length);
    const buffer = this.#buffer;
    let at = this.#length;
    buffer[at++] = value.length;
    for (let i = 0; i < value.length; i++) {
      const code = value.charCodeAt(i);
      if (code >= 0x80) return false;
      buffer[at++] = code;
    }
    this.#length = at;
    return true;
  }

  #varint(value: number): this {
    this.#reserve(MAX_VARINT_BYTES);
    this.#length = writeVarint(this.#buffer, this.#length, value);
    return this;
  }

  #delegate(write: (to: LibraryWriter) => LibraryWriter): this {
    return this.#raw(write(new LibraryWriter()).finish());
  }

  #raw(bytes: Uint8Array): this {
    this.#reserve(bytes.length);
    this.#buffer.set(bytes, this.#length);
    this.#length += bytes.length;
    return this;
  }

  #reserve(moreBytes: number): void {
    if (this.#length + moreBytes > this.#buffer.length) this.#grow(this.#length + moreBytes);
  }

  #grow(neededBytes: number): void {
    let grown = spareBuffer;
    if (grown !== undefined && grown.length >= neededBytes) spareBuffer = undefined;
    else grown = Buffer.alloc(Math.max(INITIAL_BYTES, neededBytes + (neededBytes >>> 1)));
    if (this.#length > 0) this.#buffer.copy(grown, 0, 0, this.#length);
    this.#buffer = grown;
  }
}
