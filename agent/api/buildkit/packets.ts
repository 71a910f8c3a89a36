import { ShoalError } from '../../../shared/errors.ts';
import { varintSize, writeVarint } from '../../../shared/protobuf/varint.ts';

/** Packet types of the file transfer protocol (`fsutil.types.Packet`). */
export const PacketType = { STAT: 0, REQUEST: 1, DATA: 2, FINISHED: 3, ERROR: 4 } as const;

/** Metadata of a file, directory or symlink on the sending side. */
export type Stat = Readonly<{
  /** Relative path with `/` separators. */
  path: string;
  /** A Go FileMode. See `file-modes.ts`. */
  mode: number;
  uid: number;
  gid: number;
  size: number;
  /** Nanoseconds since 1970, rounded to the precision of a JavaScript number. */
  modTimeNs: number;
  linkname: string;
}>;

export type Packet = Readonly<{
  type: number;
  stat: Stat | undefined;
  id: number;
  data: Uint8Array;
}>;

const NO_DATA: Uint8Array = new Uint8Array(0);
const VARINT = 0;
const FIXED64 = 1;
const BYTES = 2;
const FIXED32 = 5;

/**
 * Decodes a packet. The decoder is hand-written because it runs about 100,000 times per build. `data` shares memory
 * with `bytes`. Throws ShoalError `invalid-argument` for a malformed message.
 */
export function readPacket(bytes: Uint8Array): Packet {
  const packet = { type: 0, stat: undefined as Stat | undefined, id: 0, data: NO_DATA };
  const fields = new Fields(bytes);
  while (fields.next()) {
    if (fields.is(1, VARINT)) packet.type = fields.number;
    else if (fields.is(2, BYTES)) packet.stat = readStat(fields.bytes);
    else if (fields.is(3, VARINT)) packet.id = fields.number;
    else if (fields.is(4, BYTES)) packet.data = fields.bytes;
  }
  return packet;
}

export function readStat(bytes: Uint8Array): Stat {
  const stat = { path: '', mode: 0, uid: 0, gid: 0, size: 0, modTimeNs: 0, linkname: '' };
  const fields = new Fields(bytes);
  while (fields.next()) {
    if (fields.is(1, BYTES)) stat.path = decodeFileName(fields.bytes);
    else if (fields.is(2, VARINT)) stat.mode = fields.number;
    else if (fields.is(3, VARINT)) stat.uid = fields.number;
    else if (fields.is(4, VARINT)) stat.gid = fields.number;
    else if (fields.is(5, VARINT)) stat.size = fields.number;
    else if (fields.is(6, VARINT)) stat.modTimeNs = fields.number;
    else if (fields.is(7, BYTES)) stat.linkname = decodeFileName(fields.bytes);
  }
  return stat;
}

export function statPacket(stat: Stat | undefined): Buffer {
  if (stat === undefined) return Buffer.alloc(0); // STAT is the default packet type, so it encodes as no bytes.
  return Buffer.concat(bytesField(2, writeStat(stat)));
}

export function writeStat(stat: Stat): Buffer {
  return Buffer.concat([
    ...bytesField(1, Buffer.from(stat.path)),
    ...numberField(2, stat.mode),
    ...numberField(3, stat.uid),
    ...numberField(4, stat.gid),
    ...numberField(5, stat.size),
    ...numberField(6, stat.modTimeNs),
    ...bytesField(7, Buffer.from(stat.linkname)),
  ]);
}

export function requestPacket(id: number): Buffer {
  return Buffer.concat([...numberField(1, PacketType.REQUEST), ...numberField(3, id)]);
}

/** Encodes a chunk of a file. Empty data marks the end of the file. */
export function dataPacket(id: number, data: Uint8Array): Buffer {
  return Buffer.concat([
    ...numberField(1, PacketType.DATA),
    ...numberField(3, id),
    ...bytesField(4, data),
  ]);
}

export function finishedPacket(): Buffer {
  return Buffer.concat(numberField(1, PacketType.FINISHED));
}

export function errorPacket(message: string): Buffer {
  return Buffer.concat([
    ...numberField(1, PacketType.ERROR),
    ...bytesField(4, Buffer.from(message)),
  ]);
}

/** Iterates over the fields of a protobuf message. */
class Fields {
  readonly #all: Uint8Array;
  #at = 0;
  #field = 0;
  #kind = 0;
  number = 0;
  bytes: Uint8Array = NO_DATA;

  constructor(all: Uint8Array) {
    this.#all = all;
  }

  is(field: number, kind: number): boolean {
    return this.#field === field && this.#kind === kind;
  }

  next(): boolean {
    if (this.#at >= this.#all.length) return false;
    const key = this.#varint();
    this.#field = Math.floor(key / 8);
    this.#kind = key % 8;
    switch (this.#kind) {
      case VARINT:
        this.number = this.#varint();
        return true;
      case BYTES:
        this.bytes = this.#take(this.#varint());
        return true;
      case FIXED64:
        this.#take(8);
        return true;
      case FIXED32:
        this.#take(4);
        return true;
      default:
        throw malformedError();
    }
  }

  #take(length: number): Uint8Array {
    const end = this.#at + length;
    if (length < 0 || end > this.#all.length) throw malformedError();
    const taken = this.#all.subarray(this.#at, end);
    this.#at = end;
    return taken;
  }

  /** Reads a signed 64-bit varint. Large values are rounded, which costs a timestamp only nanoseconds of precision. */
  #varint(): number {
    let value = 0;
    let factor = 1;
    for (let length = 1; length <= 10; length++) {
      const byte = this.#all[this.#at++];
      if (byte === undefined) break;
      value += (byte & 0x7f) * factor;
      if (byte < 0x80) return value >= 2 ** 63 ? value - 2 ** 64 : value;
      factor *= 128;
    }
    throw malformedError();
  }
}

function numberField(field: number, value: number): Buffer[] {
  return value === 0 ? [] : [tagged(field * 8 + VARINT, value < 0 ? 2 ** 64 + value : value)];
}

function bytesField(field: number, value: Uint8Array): Uint8Array[] {
  if (value.length === 0) return [];
  return [tagged(field * 8 + BYTES, value.length), value];
}

/** Encodes a one-byte tag and a varint. */
function tagged(tag: number, value: number): Buffer {
  const bytes = Buffer.allocUnsafe(1 + varintSize(value));
  bytes[0] = tag;
  writeVarint(bytes, 1, value);
  return bytes;
}

/** Decodes a file name. Rejects invalid UTF-8, because two different invalid names could decode to the same string. */
function decodeFileName(bytes: Uint8Array): string {
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('utf8');
  if (text.includes('\ufffd') && !Buffer.from(text).equals(bytes)) {
    throw new ShoalError('invalid-argument', `file name is not valid UTF-8: "${text}"`);
  }
  return text;
}

function malformedError(): ShoalError {
  return new ShoalError('invalid-argument', 'the client sent a malformed file transfer message');
}
