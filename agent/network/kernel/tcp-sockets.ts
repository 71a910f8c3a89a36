// Netlink messages that list and destroy TCP sockets, as `ss --kill` does. The layout is that of <linux/inet_diag.h>.
import type { Tuple } from './conntrack.ts';
import {
  ADDRESS_FAMILY,
  addressOf,
  attributesOf,
  type Bytes,
  dumpedMessages,
  littleEndian,
  message,
  NLM_F_DUMP,
  numberOf,
  TCP,
} from './netlink.ts';

/** The source is the socket's own end. An IPv4-mapped address has the family 4. */
export type TcpSocket = Tuple & Readonly<{ family: number; id: Bytes; isIpv6Only: boolean }>;

const MESSAGE = { list: 20, destroy: 21 };
/**
 * ESTABLISHED, SYN_SENT, FIN_WAIT1 and FIN_WAIT2, in which a socket waits for its peer. A socket that has received a
 * FIN is left alone, because its process can still read the rest of the data.
 */
const WAITING_STATES = (1 << 1) | (1 << 2) | (1 << 4) | (1 << 5);
const LISTENING_STATES = 1 << 10;
/** All states of a connection, including TIME_WAIT. */
export const CONNECTION_STATES = 0xffe & ~LISTENING_STATES;
const ID_AT = 4;
const ID_BYTES = 48;
const ATTRIBUTES_AT = 72;
/** INET_DIAG_SKV6ONLY, which the kernel sends for listeners. */
const IPV6_ONLY = 11;
const MAPPED_PREFIX = [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff];

/** Returns a request that lists the sockets that wait for their peer. */
export function listRequest(version: 4 | 6, states = WAITING_STATES): Uint8Array {
  const anyId = new Array<number>(ID_BYTES).fill(0);
  return Uint8Array.from(request(MESSAGE.list, NLM_F_DUMP, ADDRESS_FAMILY[version], states, anyId));
}

/** Returns a request that lists the listening sockets. */
export function listenersRequest(version: 4 | 6): Uint8Array {
  return listRequest(version, LISTENING_STATES);
}

/**
 * Returns a request that aborts a socket. The kernel replies only if it fails. The ID contains the socket's cookie.
 * Without that, the kernel would destroy the port's listener if the connection had closed in the meantime.
 */
export function destroyRequest({ family, id }: TcpSocket): Bytes {
  return request(MESSAGE.destroy, 0, family, WAITING_STATES, id);
}

/** Parses one datagram of the reply to `listRequest` or `listenersRequest`. */
export function parseSockets(bytes: Uint8Array): { items: TcpSocket[]; isDone: boolean } {
  const { bodies, isDone } = dumpedMessages(bytes, MESSAGE.list);
  return { items: bodies.filter(({ length }) => length >= ID_AT + ID_BYTES).map(socketOf), isDone };
}

function request(type: number, flags: number, family: number, states: number, id: Bytes): Bytes {
  return message(type, flags, [family, TCP, 0, 0, ...littleEndian(states, 4), ...id]);
}

function socketOf(body: Uint8Array): TcpSocket {
  const [family = 0] = body;
  const id = body.subarray(ID_AT, ID_AT + ID_BYTES);
  const addressAt = (at: number) => {
    if (family === ADDRESS_FAMILY[4]) return addressOf(id.subarray(at, at + 4));
    const isMapped = MAPPED_PREFIX.every((byte, index) => id[at + index] === byte);
    return addressOf(id.subarray(at + (isMapped ? MAPPED_PREFIX.length : 0), at + 16));
  };
  return {
    sourcePort: numberOf(id.subarray(0, 2)),
    destinationPort: numberOf(id.subarray(2, 4)),
    source: addressAt(4),
    destination: addressAt(20),
    family,
    id: [...id],
    isIpv6Only: attributesOf(body.subarray(ATTRIBUTES_AT)).get(IPV6_ONLY)?.[0] === 1,
  };
}
