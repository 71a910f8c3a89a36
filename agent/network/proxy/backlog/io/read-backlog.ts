import { closeSync, readSync, writeSync } from 'node:fs';
import { openSockets, systemError } from '../../../kernel/io/namespace-sockets.ts';
import { DATAGRAM_BYTES, errnoOf } from '../../../kernel/netlink.ts';
import { listRequest } from '../../../kernel/tcp-sockets.ts';
import {
  backlogOf,
  CONNECTIONS,
  LISTENERS,
  parseTcpSockets,
  parseUnixSockets,
  type TcpSocket,
  UNIX_REQUEST,
  type UnixSocket,
} from '../sockets.ts';

/** Bounds the time of a reading. That is enough for about 8,000 sockets, and further ones are not counted. */
const MAX_DATAGRAMS = 32;
const buffer = new Uint8Array(DATAGRAM_BYTES);

/**
 * Returns the backlog of the server on `port` in a network namespace. Throws if the kernel lacks the module `tcp_diag`.
 * The reads are synchronous, because they never wait, and the thread pool would triple their cost.
 */
export function readBacklog(netnsPath: string, port: number): number {
  let tcp: TcpSocket[] = [];
  // A socket cannot start a dump while an earlier one is incomplete.
  const fds = openSockets(netnsPath, ['sock-diag', 'sock-diag', 'sock-diag']);
  try {
    for (const [fd, version] of [
      [fds[0], 4],
      [fds[1], 6],
    ] as const) {
      const listeners = list(fd, listRequest(version, LISTENERS), parseTcpSockets);
      // A list of connections scans the hash table of all namespaces, so a family without a server is omitted.
      if (listeners.length === 0) continue;
      tcp = tcp.concat(listeners, list(fd, listRequest(version, CONNECTIONS), parseTcpSockets));
    }
    return backlogOf(port, tcp, unixSockets(fds[2]));
  } finally {
    for (const fd of fds) closeSync(fd);
  }
}

function unixSockets(fd: number): UnixSocket[] {
  try {
    return list(fd, UNIX_REQUEST, parseUnixSockets);
  } catch {
    return []; // The kernel lacks the module `unix_diag`. The TCP sockets still count.
  }
}

function list<Item>(
  fd: number,
  request: Uint8Array,
  parse: (datagram: Uint8Array) => { items: Item[]; isDone: boolean },
): Item[] {
  const all: Item[] = [];
  writeSync(fd, request);
  for (let count = 0; count < MAX_DATAGRAMS; count++) {
    const datagram = buffer.subarray(0, readSync(fd, buffer));
    if (errnoOf(datagram) !== 0) throw systemError('list sockets', errnoOf(datagram));
    const { items, isDone } = parse(datagram);
    all.push(...items);
    if (isDone) break;
  }
  return all;
}
