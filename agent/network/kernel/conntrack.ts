// Netlink messages that list and mark conntrack entries. `conntrack -U` cannot do this: version 1.4.7 fails after about 200 updates.
// The numbers are from <linux/netlink.h> and <linux/netfilter/nfnetlink_conntrack.h>.
import type { IpAddress } from '../../../shared/model/network/cidr.ts';
import {
  aligned,
  attribute,
  HEADER_BYTES,
  integer,
  message,
  NLA_NESTED,
  NLM_F_DUMP,
  NLMSG_DONE,
} from './netlink.ts';

export type Connection = Readonly<{
  isTcp: boolean;
  source: IpAddress;
  destination: IpAddress;
  /** The source address of replies, which is the connection's destination after NAT. */
  replySource: IpAddress;
  /** The encoded netlink attributes that identify the conntrack entry. */
  key: readonly number[];
}>;

const MESSAGE = { entry: 0x100, get: 0x101 };
const ADDRESS_FAMILY = { 4: 2, 6: 10 };
const ENTRY = { original: 1, reply: 2, mark: 8, zone: 18, markMask: 21 };
const TUPLE = { ip: 1, protocol: 2 };
const IP = { source: [1, 3], destination: [2, 4] };
const PROTOCOL_NUMBER = 1;
const TCP = 6;
const NONE = new Uint8Array();

/** Returns a netlink request that lists all IPv4 and IPv6 conntrack entries. */
export function dumpRequest(): Uint8Array {
  return Uint8Array.from(message(MESSAGE.get, NLM_F_DUMP, [0, 0, 0, 0]));
}

/** Parses one datagram of the reply to `dumpRequest`. */
export function parseDump(bytes: Uint8Array): { connections: Connection[]; isDone: boolean } {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const connections: Connection[] = [];
  for (let at = 0; at + HEADER_BYTES <= bytes.length; ) {
    const length = Math.max(HEADER_BYTES, view.getUint32(at, true));
    const type = view.getUint16(at + 4, true);
    if (type === NLMSG_DONE) return { connections, isDone: true };
    const body = bytes.subarray(at + HEADER_BYTES + 4, at + length);
    const connection = type === MESSAGE.entry ? connectionOf(attributesOf(body)) : undefined;
    if (connection !== undefined) connections.push(connection);
    at += aligned(length);
  }
  return { connections, isDone: false };
}

/** Returns requests that set bits in the marks of connections. The kernel replies only to those that fail. */
export function markRequests(connections: readonly Connection[], bits: number): Uint8Array {
  const mark = [...integer(ENTRY.mark, bits), ...integer(ENTRY.markMask, bits)];
  return Uint8Array.from(
    connections.flatMap(({ source, key }) =>
      message(MESSAGE.entry, 0, [ADDRESS_FAMILY[source.family], 0, 0, 0, ...key, ...mark]),
    ),
  );
}

function connectionOf(entry: ReadonlyMap<number, Uint8Array>): Connection | undefined {
  const [original = NONE, zone] = [entry.get(ENTRY.original), entry.get(ENTRY.zone)];
  const source = addressOf(original, IP.source);
  const destination = addressOf(original, IP.destination);
  const replySource = addressOf(entry.get(ENTRY.reply), IP.source);
  if (!source || !destination || !replySource) return undefined;
  const protocol = attributesOf(attributesOf(original).get(TUPLE.protocol)).get(PROTOCOL_NUMBER);
  const key = [
    ...attribute(NLA_NESTED | ENTRY.original, [...original]),
    ...(zone === undefined ? [] : attribute(ENTRY.zone, [...zone])),
  ];
  return { isTcp: protocol?.[0] === TCP, source, destination, replySource, key };
}

function addressOf(tuple: Uint8Array | undefined, types: readonly number[]): IpAddress | undefined {
  const ip = attributesOf(attributesOf(tuple).get(TUPLE.ip));
  const [bytes] = types.flatMap((type) => ip.get(type) ?? []);
  if (bytes === undefined) return undefined;
  const value = bytes.reduce((sum, byte) => (sum << 8n) | BigInt(byte), 0n);
  return { family: bytes.length === 4 ? 4 : 6, value };
}

function attributesOf(bytes: Uint8Array = NONE): Map<number, Uint8Array> {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const attributes = new Map<number, Uint8Array>();
  for (let at = 0; at + 4 <= bytes.length; ) {
    const length = Math.max(4, view.getUint16(at, true));
    attributes.set(view.getUint16(at + 2, true) & ~NLA_NESTED, bytes.subarray(at + 4, at + length));
    at += aligned(length);
  }
  return attributes;
}
