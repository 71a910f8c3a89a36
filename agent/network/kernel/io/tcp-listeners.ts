import { listenersRequest, parseSockets } from '../tcp-sockets.ts';
import { dump } from './netlink-socket.ts';

export type TcpListener = Readonly<{ port: number; isLoopback: boolean; isIpv6Only: boolean }>;

/**
 * Lists the listening TCP sockets in the network namespace at `path`. Unlike a read of /proc/net/tcp, this does not scan
 * the connections of all namespaces, which takes 5 ms. Throws if the kernel lacks the module `tcp_diag`.
 */
export async function tcpListeners(path: string, version: 4 | 6): Promise<TcpListener[]> {
  const listeners: TcpListener[] = [];
  for await (const sockets of dump(path, 'sock-diag', listenersRequest(version), parseSockets)) {
    for (const { source, sourcePort, isIpv6Only } of sockets) {
      const isLoopback = source.family === 4 ? source.value >> 24n === 127n : source.value === 1n;
      listeners.push({ port: sourcePort, isLoopback, isIpv6Only });
    }
  }
  return listeners;
}
