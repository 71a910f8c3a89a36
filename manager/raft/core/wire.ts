import { ShoalError } from '../../../shared/errors.ts';
import { isId } from '../../../shared/ids.ts';
import { writeVarint } from '../../../shared/protobuf/varint.ts';
import type { RaftId } from './types.ts';

/** First byte of everything that codec.ts and conf-codec.ts write. */
export const FORMAT_VERSION = 1;

const SCRATCH_BYTES = 4_096;
const HIGH = 0x80;
/** A varint of 8 groups of 7 bits holds every safe integer. */
const MAX_VARINT_BYTES = 8;
const MAX_ASCII_BYTES = 64;

export function malformed(detail: string): ShoalError {
  return new ShoalError('invalid-argument', `raft: malformed bytes: ${detail}`);
}

/**
 * Small values are encoded here and then copied out, because allocating a buffer for each would cost more than encoding
 * it.
 */
const scratch = new Uint8Array(SCRATCH_BYTES);

/**
 * Appends to a growing buffer. `finish` returns the written bytes in a separate buffer. Writers share the scratch
 * buffer, so only one may be in use at a time.
 */
export class Writer {
  #bytes = scratch;
  #length = 0;

  /**
   * `sizeHint` is the expected size, which avoids growing the buffer repeatedly. If `into` is large enough for
   * `sizeHint`, the writer uses it and `finish` returns a view of it.
   */
  constructor(sizeHint = 0, into?: Uint8Array<ArrayBuffer>) {
    if (into !== undefined && sizeHint <= into.length) this.#bytes = into;
    else if (sizeHint > SCRATCH_BYTES) this.#bytes = new Uint8Array(sizeHint);
  }

  byte(value: number): void {
    this.#reserve(1);
    this.#bytes[this.#length++] = value;
  }

  /** Reserves `count` bytes to be filled in later. Their initial content is undefined. */
  skip(count: number): void {
    this.#reserve(count);
    this.#length += count;
  }

  /** Writes an unsigned integer up to 2^53 - 1 in groups of 7 bits, least significant first. */
  varint(value: number): void {
    this.#reserve(MAX_VARINT_BYTES);
    this.#length = writeVarint(this.#bytes, this.#length, value);
  }

  raw(data: Uint8Array): void {
    this.#reserve(data.length);
    this.#bytes.set(data, this.#length);
    this.#length += data.length;
  }

  /** Writes length-prefixed bytes. */
  blob(data: Uint8Array): void {
    this.varint(data.length);
    this.raw(data);
  }

  /** Writes a length-prefixed string with one byte per character. Use it only for ids. */
  ascii(text: string): void {
    this.varint(text.length);
    this.#reserve(text.length);
    for (let i = 0; i < text.length; i++) this.#bytes[this.#length++] = text.charCodeAt(i);
  }

  finish(): Uint8Array {
    const written = this.#bytes.subarray(0, this.#length);
    return this.#bytes === scratch ? written.slice() : written;
  }

  #reserve(more: number): void {
    const needed = this.#length + more;
    if (needed <= this.#bytes.length) return;
    const grown = new Uint8Array(Math.max(needed, this.#bytes.length * 2));
    grown.set(this.#bytes.subarray(0, this.#length));
    this.#bytes = grown;
  }
}

/** Reads the output of Writer. Throws ShoalError `invalid-argument` if the input is truncated. */
export class Reader {
  readonly #bytes: Uint8Array;
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  byte(): number {
    const value = this.#bytes[this.#at++];
    if (value === undefined) throw malformed('unexpected end of data');
    return value;
  }

  varint(): number {
    let value = 0;
    let scale = 1;
    for (let i = 0; i < MAX_VARINT_BYTES; i++) {
      const byte = this.byte();
      value += (byte & ~HIGH) * scale;
      if (byte < HIGH) {
        if (!Number.isSafeInteger(value)) throw malformed('number exceeds 2^53 - 1');
        return value;
      }
      scale *= HIGH;
    }
    throw malformed('unterminated varint');
  }

  /** Reads length-prefixed bytes and returns a view into the input, not a copy. */
  blob(): Uint8Array {
    const length = this.varint();
    const end = this.#at + length;
    if (end > this.#bytes.length) throw malformed('unexpected end of data');
    const data = this.#bytes.subarray(this.#at, end);
    this.#at = end;
    return data;
  }

  ascii(): string {
    const length = this.varint();
    if (length > MAX_ASCII_BYTES) throw malformed('ID is too long');
    const start = this.#at;
    if (start + length > this.#bytes.length) throw malformed('unexpected end of data');
    this.#at = start + length;
    return internAscii(this.#bytes, start, length);
  }

  boolean(): boolean {
    const value = this.byte();
    if (value > 1) throw malformed(`got ${value}, expected 0 or 1`);
    return value === 1;
  }

  /**
   * Reads the length of a list whose items take at least `minBytes` each. Checking it against the remaining input
   * limits how much a malformed message can allocate.
   */
  count(minBytes: number): number {
    const count = this.varint();
    if (count * minBytes > this.#bytes.length - this.#at) throw malformed('unexpected end of data');
    return count;
  }

  end(): void {
    if (this.#at !== this.#bytes.length) throw malformed('unexpected trailing bytes');
  }
}

/** Checks the format version in the first byte and returns a reader for the rest. */
export function openReader(bytes: Uint8Array): Reader {
  const reader = new Reader(bytes);
  const version = reader.byte();
  if (version !== FORMAT_VERSION) {
    throw malformed(`unsupported format ${version}, expected ${FORMAT_VERSION}`);
  }
  return reader;
}

/** Returns the list item that a wire value refers to. Throws if the value is out of range. */
export function pick<T>(list: readonly T[], place: number): T {
  const found = list[place];
  if (found === undefined) throw malformed(`unknown kind ${place}`);
  return found;
}

export function readId(reader: Reader): RaftId {
  const id = readOptionalId(reader);
  if (id === undefined) throw malformed('invalid Raft ID');
  return id;
}

/** Reads an id. An empty string decodes as undefined. */
export function readOptionalId(reader: Reader): RaftId | undefined {
  const id = reader.ascii();
  if (id === '') return undefined;
  if (!isId(id)) throw malformed('invalid Raft ID');
  return id as RaftId;
}

/**
 * Cache of recently decoded ids, keyed by a hash of their bytes. A cluster has only a few ids, and every message
 * contains two.
 */
const interned = new Map<number, string>();
const MAX_INTERNED = 256;

function internAscii(bytes: Uint8Array, start: number, length: number): string {
  let hash = length;
  for (let at = start; at < start + length; at++) hash = (hash * 31 + (bytes[at] ?? 0)) | 0;
  const known = interned.get(hash);
  if (known !== undefined && equals(known, bytes, start, length)) return known;
  let text = '';
  for (let at = start; at < start + length; at++) text += String.fromCharCode(bytes[at] ?? 0);
  if (interned.size >= MAX_INTERNED) interned.clear();
  interned.set(hash, text);
  return text;
}

function equals(text: string, bytes: Uint8Array, start: number, length: number): boolean {
  if (text.length !== length) return false;
  for (let i = 0; i < length; i++) if (text.charCodeAt(i) !== bytes[start + i]) return false;
  return true;
}
