// Counts the requests that wait in a task's sockets. The layouts are those of <linux/inet_diag.h> and <linux/unix_diag.h>.
import {
  ADDRESS_FAMILY,
  attributesOf,
  dumpedMessages,
  littleEndian,
  message,
  NLM_F_DUMP,
} from '../../kernel/netlink.ts';

/** `queued` is the length of a listener's accept queue, or the unread bytes of a connection. */
type Socket = Readonly<{ isListener: boolean; queued: number }>;
export type TcpSocket = Socket &
  Readonly<{ port: number; isAccepted: boolean; isLoopback: boolean }>;
/** A connection has a name if a listener has accepted it. */
export type UnixSocket = Socket & Readonly<{ hasName: boolean }>;

const SOCK_DIAG_BY_FAMILY = 20;
const STATE = { established: 1, closeWait: 8, listen: 10 };
export const LISTENERS = 1 << STATE.listen;
/** A server also works on the requests of clients that have closed their connection. */
export const CONNECTIONS = (1 << STATE.established) | (1 << STATE.closeWait);
const UNIX = { family: 1, stream: 1, show: 0x11, name: 0, queues: 4 };
/**
 * The unread input of a request that waits. The proxy's own headers exceed the minimum, whereas a FIN or a WebSocket's ping
 * does not. More than the maximum is an upload, which a server can read slowly without being full.
 */
const REQUEST_BYTES = { min: 100, max: 16_384 };

export const UNIX_REQUEST = Uint8Array.from(
  message(
    SOCK_DIAG_BY_FAMILY,
    NLM_F_DUMP,
    [UNIX.family, LISTENERS | CONNECTIONS, 0, UNIX.show, 0, 0].flatMap((word) =>
      littleEndian(word, 4),
    ),
  ),
);

/**
 * Returns the number of requests that the task has received and has not read. Besides the route's `port`, that includes
 * the servers behind it in the same task, such as PHP-FPM behind nginx. Other ports do not delay the route.
 */
export function backlogOf(
  port: number,
  tcp: readonly TcpSocket[],
  unix: readonly UnixSocket[],
): number {
  const listening = new Set(tcp.filter(({ isListener }) => isListener).map((each) => each.port));
  const unread = ({ queued }: Socket) =>
    Number(queued >= REQUEST_BYTES.min && queued <= REQUEST_BYTES.max);
  let backlog = 0;
  for (const socket of tcp) {
    // The accept queue also has the connections that the proxy has reset, which the kernel does not list.
    if (socket.isListener) backlog += socket.port === port ? socket.queued : 0;
    else if (socket.port === port) backlog += socket.isAccepted ? unread(socket) : 0;
    else if (socket.isLoopback && listening.has(socket.port)) backlog += unread(socket);
  }
  for (const socket of unix)
    if (socket.hasName) backlog += socket.isListener ? socket.queued : unread(socket);
  return backlog;
}

/** Parses one datagram of a dump of TCP sockets. */
export function parseTcpSockets(bytes: Uint8Array): { items: TcpSocket[]; isDone: boolean } {
  const { bodies, isDone } = dumpedMessages(bytes, SOCK_DIAG_BY_FAMILY);
  const items = bodies.map((body) => {
    const view = viewOf(body);
    // An IPv6 socket has ::1 or an IPv4-mapped address.
    const isLoopback =
      body[0] === ADDRESS_FAMILY[4]
        ? body[8] === 127
        : view.getUint32(8) === 0 && (body[20] === 127 || view.getUint32(20) === 1);
    return {
      isListener: body[1] === STATE.listen,
      port: view.getUint16(4),
      isLoopback,
      queued: view.getUint32(56, true),
      isAccepted: view.getUint32(68, true) !== 0,
    };
  });
  return { items, isDone };
}

/** Parses one datagram of the reply to `UNIX_REQUEST`. Returns only stream sockets. */
export function parseUnixSockets(bytes: Uint8Array): { items: UnixSocket[]; isDone: boolean } {
  const { bodies, isDone } = dumpedMessages(bytes, SOCK_DIAG_BY_FAMILY);
  const items = bodies
    .filter((body) => body[1] === UNIX.stream)
    .map((body) => {
      const attributes = attributesOf(body.subarray(16));
      const queues = attributes.get(UNIX.queues);
      return {
        isListener: body[2] === STATE.listen,
        hasName: attributes.has(UNIX.name),
        queued: queues ? viewOf(queues).getUint32(0, true) : 0,
      };
    });
  return { items, isDone };
}

const viewOf = (bytes: Uint8Array) =>
  new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
