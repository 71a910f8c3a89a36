import { ShoalError } from '../errors.ts';
import { isId } from '../ids.ts';
import { MAX_VARINT_BYTES, writeVarint } from '../protobuf/varint.ts';

// An object id has 25 digits in base 36 and is packed into 17 bytes. The first byte holds the first digit, and each
// further pair of bytes holds three digits. An id of any other form is written as `LITERAL_ID` and a string.
const ID_DIGITS = 25;
const ID_BYTES = 17;
const LITERAL_ID = 0xff;
const DIGITS = '0123456789abcdefghijklmnopqrstuvwxyz';
const MAX_DIGIT_GROUP = 36 ** 3 - 1;
/** Maximum length of an id of any other form. Many short records can refer to one id, and each gets a key with that id. */
export const MAX_ID_LENGTH = 256;

/** Appends the primitive values of topic records to a buffer that grows as needed. */
export class ByteWriter {
  #buffer = Buffer.allocUnsafe(256);
  #length = 0;

  get length(): number {
    return this.#length;
  }

  byte(value: number): void {
    this.#reserve(1);
    this.#buffer[this.#length++] = value;
  }

  /** Writes a non-negative safe integer in protobuf's variable-length encoding. */
  varint(value: number): void {
    this.#reserve(MAX_VARINT_BYTES);
    this.#length = writeVarint(this.#buffer, this.#length, value);
  }

  /** Writes an integer of either sign in zigzag encoding, which keeps small magnitudes short. */
  signed(value: number): void {
    this.varint(value < 0 ? -2 * value - 1 : 2 * value);
  }

  int32(value: number): void {
    this.#reserve(4);
    this.#length = this.#buffer.writeInt32LE(value, this.#length);
  }

  bytes(value: Uint8Array): void {
    this.varint(value.length);
    this.#reserve(value.length);
    this.#buffer.set(value, this.#length);
    this.#length += value.length;
  }

  string(value: string): void {
    const size = Buffer.byteLength(value);
    this.varint(size);
    if (size === 0) return;
    this.#reserve(size);
    this.#length += this.#buffer.write(value, this.#length);
  }

  id(value: string): void {
    if (!isId(value)) {
      this.byte(LITERAL_ID);
      this.string(value);
      return;
    }
    this.#reserve(ID_BYTES);
    const buffer = this.#buffer;
    buffer[this.#length++] = digitAt(value, 0);
    for (let i = 1; i < ID_DIGITS; i += 3) {
      const group = (digitAt(value, i) * 36 + digitAt(value, i + 1)) * 36 + digitAt(value, i + 2);
      buffer[this.#length++] = group >> 8;
      buffer[this.#length++] = group & 0xff;
    }
  }

  /** Returns the written bytes without copying them. The writer must not be used afterwards. */
  finish(): Buffer {
    return this.#buffer.subarray(0, this.#length);
  }

  #reserve(size: number): void {
    if (this.#length + size <= this.#buffer.length) return;
    const grown = Buffer.allocUnsafe(2 * (this.#length + size));
    this.#buffer.copy(grown, 0, 0, this.#length);
    this.#buffer = grown;
  }
}

/** Reads the values that a `ByteWriter` wrote. Throws `internal` if the input ends early or a value is out of range. */
export class ByteReader {
  readonly #buffer: Buffer;
  #at = 0;

  constructor(buffer: Buffer) {
    this.#buffer = buffer;
  }

  get isAtEnd(): boolean {
    return this.#at >= this.#buffer.length;
  }

  byte(): number {
    return this.#buffer[this.#advance(1)] ?? 0;
  }

  varint(): number {
    let value = 0;
    for (let factor = 1; factor <= Number.MAX_SAFE_INTEGER; factor *= 0x80) {
      const byte = this.byte();
      value += (byte & 0x7f) * factor;
      if (byte < 0x80 && value <= Number.MAX_SAFE_INTEGER) return value;
    }
    throw malformedFrame('a number is too long');
  }

  signed(): number {
    const value = this.varint();
    return value % 2 === 0 ? value / 2 : -(value + 1) / 2;
  }

  int32(): number {
    return this.#buffer.readInt32LE(this.#advance(4));
  }

  bytes(): Buffer {
    const start = this.#advance(this.varint());
    return this.#buffer.subarray(start, this.#at);
  }

  string(): string {
    const start = this.#advance(this.varint());
    return this.#buffer.toString('utf8', start, this.#at);
  }

  id(): string {
    const first = this.byte();
    if (first === LITERAL_ID) return this.#literalId();
    if (first >= DIGITS.length) throw malformedFrame('an id has an invalid digit');
    const codes = [DIGITS.charCodeAt(first)];
    while (codes.length < ID_DIGITS) {
      const group = (this.byte() << 8) | this.byte();
      if (group > MAX_DIGIT_GROUP) throw malformedFrame('an id has an invalid digit');
      codes.push(
        DIGITS.charCodeAt(Math.floor(group / (36 * 36))),
        DIGITS.charCodeAt(Math.floor(group / 36) % 36),
        DIGITS.charCodeAt(group % 36),
      );
    }
    return String.fromCharCode(...codes);
  }

  #literalId(): string {
    const id = this.string();
    if (id.length > MAX_ID_LENGTH) throw malformedFrame('an id is too long');
    return id;
  }

  /** Consumes `size` bytes and returns their offset. */
  #advance(size: number): number {
    const start = this.#at;
    if (start + size > this.#buffer.length) throw malformedFrame('a record is truncated');
    this.#at += size;
    return start;
  }
}

export function malformedFrame(reason: string): ShoalError {
  return new ShoalError('internal', `cannot decode the assignments from the manager: ${reason}`);
}

function digitAt(id: string, index: number): number {
  const code = id.charCodeAt(index);
  return code <= 0x39 ? code - 0x30 : code - 0x61 + 10;
}
