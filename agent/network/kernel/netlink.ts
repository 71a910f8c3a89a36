// Encoding of netlink messages. Headers use the host's byte order, which is little-endian on all supported architectures.

import type { IpAddress } from '../../../shared/model/network/cidr.ts';

export type Bytes = readonly number[];

export const ADDRESS_FAMILY = { 4: 2, 6: 10 };
export const TCP = 6;
export const UDP = 17;
export const NLA_NESTED = 0x8000;
export const HEADER_BYTES = 16;
/** Size of a receive buffer. The kernel sends a dump in datagrams of at most 32 KiB. */
export const DATAGRAM_BYTES = 65_536;
export const NLM_F_DUMP = 0x300;
export const NLMSG_DONE = 3;
const NLM_F_REQUEST = 0x1;
const NLMSG_ERROR = 2;

/** Returns the negative errno in a reply from the kernel, or 0 if the reply is not an error. */
export function errnoOf(reply: Uint8Array): number {
  if (reply.length < HEADER_BYTES + 4) return 0;
  const view = new DataView(reply.buffer, reply.byteOffset, reply.byteLength);
  // A dump that cannot start, as for a missing kernel module, ends with its errno.
  const hasErrno = [NLMSG_ERROR, NLMSG_DONE].includes(view.getUint16(4, true));
  return hasErrno ? Math.min(0, view.getInt32(HEADER_BYTES, true)) : 0;
}

/** Returns the bodies of the messages of one type in a datagram of a dump, and whether the dump is complete. */
export function dumpedMessages(
  bytes: Uint8Array,
  wanted: number,
): { bodies: Uint8Array[]; isDone: boolean } {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const bodies: Uint8Array[] = [];
  for (let at = 0; at + HEADER_BYTES <= bytes.length; ) {
    const length = Math.max(HEADER_BYTES, view.getUint32(at, true));
    const type = view.getUint16(at + 4, true);
    if (type === NLMSG_DONE) return { bodies, isDone: true };
    if (type === wanted) bodies.push(bytes.subarray(at + HEADER_BYTES, at + length));
    at += aligned(length);
  }
  return { bodies, isDone: false };
}

/** Converts 4 or 16 bytes to an address. */
export function addressOf(bytes: Uint8Array): IpAddress {
  const value = bytes.reduce((sum, byte) => (sum << 8n) | BigInt(byte), 0n);
  return { family: bytes.length === 4 ? 4 : 6, value };
}

export function addressBytes({ family, value }: IpAddress): Bytes {
  const length = family === 4 ? 4 : 16;
  return Array.from({ length }, (_, at) =>
    Number((value >> BigInt(8 * (length - 1 - at))) & 0xffn),
  );
}

/** Reads an unsigned big-endian number of up to 4 bytes. */
export function numberOf(bytes: Uint8Array | undefined): number {
  return bytes?.reduce((sum, byte) => sum * 256 + byte, 0) ?? 0;
}

export function message(type: number, flags: number, body: Bytes): Bytes {
  return littleEndian(HEADER_BYTES + body.length, 4).concat(
    littleEndian(type, 2),
    littleEndian(NLM_F_REQUEST | flags, 2),
    new Array(8).fill(0), // sequence number and port id
    body,
  );
}

export function attribute(type: number, value: Bytes): Bytes {
  const padding = new Array(-value.length & 3).fill(0);
  return littleEndian(4 + value.length, 2).concat(littleEndian(type, 2), value, padding);
}

export function attributesOf(bytes: Uint8Array = new Uint8Array()): Map<number, Uint8Array> {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const attributes = new Map<number, Uint8Array>();
  for (let at = 0; at + 4 <= bytes.length; ) {
    const length = Math.max(4, view.getUint16(at, true));
    attributes.set(view.getUint16(at + 2, true) & ~NLA_NESTED, bytes.subarray(at + 4, at + length));
    at += aligned(length);
  }
  return attributes;
}

/** Rounds a length up to the alignment of messages and attributes. */
export function aligned(length: number): number {
  return Math.ceil(length / 4) * 4;
}

export function integer(type: number, value: number): Bytes {
  return attribute(type, bigEndian(value, 4));
}

export function littleEndian(value: number, length: number): number[] {
  return Array.from({ length }, (_, index) => (value >>> (8 * index)) & 0xff);
}

export function bigEndian(value: number, length: number): Bytes {
  return littleEndian(value, length).reverse();
}
