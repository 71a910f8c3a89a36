import { closeSync } from 'node:fs';
import { openSockets } from '../../../kernel/io/namespace-sockets.ts';
import { dumpFrom } from '../../../kernel/io/netlink-socket.ts';
import { listRequest } from '../../../kernel/tcp-sockets.ts';
import {
  backlogOf,
  CONNECTIONS,
  LISTENERS,
  parseTcpSockets,
  parseUnixSockets,
  type TcpSocket,
  UNIX_REQUEST,
} from '../sockets.ts';

/** Returns the backlog of the server on `port` in a network namespace. Throws if the kernel lacks the module `tcp_diag`. */
export async function readBacklog(netnsPath: string, port: number): Promise<number> {
  const [fd] = openSockets(netnsPath, ['sock-diag']);
  const list = async <Item>(...request: [Uint8Array, Parameters<typeof dumpFrom<Item>>[3]]) =>
    (await Array.fromAsync(dumpFrom(fd, 'sockets', ...request))).flat();
  try {
    let tcp: TcpSocket[] = [];
    for (const version of [4, 6] as const) {
      const listeners = await list(listRequest(version, LISTENERS), parseTcpSockets);
      // A list of connections scans the hash table of all namespaces, so a family without a server is omitted.
      if (listeners.length === 0) continue;
      tcp = tcp.concat(listeners, await list(listRequest(version, CONNECTIONS), parseTcpSockets));
    }
    // Without the module `unix_diag`, the TCP sockets still count.
    return backlogOf(port, tcp, await list(UNIX_REQUEST, parseUnixSockets).catch(() => []));
  } finally {
    closeSync(fd);
  }
}
