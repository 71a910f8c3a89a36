// Netlink messages that list and delete conntrack entries.
// The numbers are from <linux/netlink.h> and <linux/netfilter/nfnetlink_conntrack.h>.
import type { IpAddress } from '../../../shared/model/network/cidr.ts';
import {
  ADDRESS_FAMILY,
  addressBytes,
  addressOf,
  attribute,
  attributesOf,
  type Bytes,
  dumpedMessages,
  integer,
  littleEndian,
  message,
  NLA_NESTED,
  NLM_F_DUMP,
  numberOf,
  TCP,
  UDP,
} from './netlink.ts';

/** The addresses and ports of the packets in one direction. */
export type Tuple = Readonly<{
  source: IpAddress;
  sourcePort: number;
  destination: IpAddress;
  destinationPort: number;
}>;

export type Connection = Readonly<{
  isTcp: boolean;
  isUdp: boolean;
  /** `closing` means that one end has sent its FIN. Only a TCP connection has a state other than `closed`. */
  state: 'connecting' | 'established' | 'closing' | 'closed';
  mark: number;
  original: Tuple;
  /** The source of replies is the connection's destination after NAT. */
  reply: Tuple;
  /** The encoded netlink attributes that identify the conntrack entry. */
  key: Bytes;
}>;

/**
 * Selects entries by their mark, their protocol, or the IPv4 address of their client or server. Kernels before 5.8 ignore a
 * protocol or an address, so the caller must check it again. An IPv6 address is not an option, because the kernel inverts that comparison.
 */
export type ConnectionFilter =
  | Readonly<{ kind: 'all' }>
  | Readonly<{ kind: 'ipv6' }>
  | Readonly<{ kind: 'udp'; family: IpAddress['family'] }>
  | Readonly<{ kind: 'mark'; mark: number }>
  | Readonly<{ kind: 'client' | 'server'; address: IpAddress }>;

const MESSAGE = { entry: 0x100, get: 0x101, delete: 0x102, statistics: 0x105 };
const ENTRY = { original: 1, reply: 2, details: 4, mark: 8, zone: 18, markMask: 21, filter: 25 };
const TUPLE = { ip: 1, protocol: 2 };
const IP = { source: [1, 3], destination: [2, 4] } as const;
const PROTOCOL = { number: 1, sourcePort: 2, destinationPort: 3 };
const ENTRY_COUNT = 1;
const TCP_DETAILS = 1;
const TCP_STATE = 1;
/** The values of `enum tcp_conntrack` from SYN_SENT to CLOSE_WAIT. */
const TCP_STATES = ['connecting', 'connecting', 'established', 'closing', 'closing'] as const;
const FILTER_BY = { source: 1, protocol: 8 };
const NONE = new Uint8Array();

/** Returns a netlink request that lists conntrack entries. */
export function dumpRequest(filter: ConnectionFilter): Uint8Array {
  const request = (family: number, attributes: Bytes = []) =>
    Uint8Array.from(message(MESSAGE.get, NLM_F_DUMP, [family, 0, 0, 0, ...attributes]));
  if (filter.kind === 'all') return request(0);
  if (filter.kind === 'ipv6') return request(ADDRESS_FAMILY[6]);
  if (filter.kind === 'mark')
    return request(0, [
      ...integer(ENTRY.mark, filter.mark),
      ...integer(ENTRY.markMask, 0xffff_ffff),
    ]);
  if (filter.kind === 'udp') {
    const protocol = attribute(NLA_NESTED | TUPLE.protocol, attribute(PROTOCOL.number, [UDP]));
    const attributes = tupleFilter(ENTRY.original, protocol, FILTER_BY.protocol);
    return request(ADDRESS_FAMILY[filter.family], attributes);
  }
  const direction = filter.kind === 'client' ? ENTRY.original : ENTRY.reply;
  const ip = attribute(
    NLA_NESTED | TUPLE.ip,
    attribute(IP.source[0], addressBytes(filter.address)),
  );
  return request(ADDRESS_FAMILY[4], tupleFilter(direction, ip, FILTER_BY.source));
}

function tupleFilter(direction: number, tuple: Bytes, flags: number): Bytes {
  // The attribute with the flags of a direction has the same number as the direction's tuple.
  return [
    ...attribute(NLA_NESTED | direction, tuple),
    ...attribute(NLA_NESTED | ENTRY.filter, attribute(direction, littleEndian(flags, 4))),
  ];
}

/** Parses one datagram of the reply to `dumpRequest`. */
export function parseDump(bytes: Uint8Array): { items: Connection[]; isDone: boolean } {
  const { bodies, isDone } = dumpedMessages(bytes, MESSAGE.entry);
  const items = bodies.flatMap((body) => connectionOf(attributesOf(body.subarray(4))) ?? []);
  return { items, isDone };
}

/** Returns a netlink request for the number of a namespace's entries. Unlike a listing, it does not walk the kernel's table. */
export function countRequest(): Uint8Array {
  return Uint8Array.from(message(MESSAGE.statistics, 0, [0, 0, 0, 0]));
}

/** Parses the reply to `countRequest`, which is a single message. */
export function parseCount(bytes: Uint8Array): { items: number[]; isDone: true } {
  const { bodies } = dumpedMessages(bytes, MESSAGE.statistics);
  const counts = bodies.flatMap((body) => attributesOf(body.subarray(4)).get(ENTRY_COUNT) ?? []);
  return { items: counts.map(numberOf), isDone: true };
}

/** Returns a request that deletes the entry of a connection. The kernel replies only if it fails. */
export function deleteRequest({ original, key }: Connection): Bytes {
  return message(MESSAGE.delete, 0, [ADDRESS_FAMILY[original.source.family], 0, 0, 0, ...key]);
}

function connectionOf(entry: ReadonlyMap<number, Uint8Array>): Connection | undefined {
  const [encoded = NONE, zone] = [entry.get(ENTRY.original), entry.get(ENTRY.zone)];
  const [original, reply] = [tupleOf(encoded), tupleOf(entry.get(ENTRY.reply))];
  if (original === undefined || reply === undefined) return undefined;
  const tcp = attributesOf(attributesOf(entry.get(ENTRY.details)).get(TCP_DETAILS));
  return {
    isTcp: original.protocol === TCP,
    isUdp: original.protocol === UDP,
    state: TCP_STATES[numberOf(tcp.get(TCP_STATE)) - 1] ?? 'closed',
    mark: numberOf(entry.get(ENTRY.mark)),
    original,
    reply,
    key: [
      ...attribute(NLA_NESTED | ENTRY.original, [...encoded]),
      ...(zone === undefined ? [] : attribute(ENTRY.zone, [...zone])),
    ],
  };
}

function tupleOf(bytes: Uint8Array | undefined): (Tuple & { protocol: number }) | undefined {
  const tuple = attributesOf(bytes);
  const ip = attributesOf(tuple.get(TUPLE.ip));
  const protocol = attributesOf(tuple.get(TUPLE.protocol));
  const [source, destination] = [IP.source, IP.destination].map(
    ([ipv4, ipv6]) => ip.get(ipv4) ?? ip.get(ipv6),
  );
  if (source === undefined || destination === undefined) return undefined;
  return {
    protocol: numberOf(protocol.get(PROTOCOL.number)),
    source: addressOf(source),
    sourcePort: numberOf(protocol.get(PROTOCOL.sourcePort)),
    destination: addressOf(destination),
    destinationPort: numberOf(protocol.get(PROTOCOL.destinationPort)),
  };
}
