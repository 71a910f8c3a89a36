import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import type { Tuple } from '../../kernel/conntrack.ts';
import { dump, sendAll } from '../../kernel/io/netlink-socket.ts';
import {
  CONNECTION_STATES,
  destroyRequest,
  listRequest,
  parseSockets,
  type TcpSocket,
} from '../../kernel/tcp-sockets.ts';
import { HOST_NETNS } from '../../model/names.ts';

/**
 * Aborts the selected TCP connections in the network namespace at `path`, and returns their number. Their processes get
 * the error ECONNABORTED.
 */
export async function destroySockets(
  path: string,
  select: (socket: Tuple) => boolean,
): Promise<number> {
  const sockets = await listSockets(path, select);
  await sendAll(path, 'sock-diag', sockets.map(destroyRequest));
  return sockets.length;
}

/**
 * Aborts all TCP connections in the network namespace at `path`, and reports whether none is left. Older
 * kernels cannot destroy a socket in TIME_WAIT.
 */
export async function clearSockets(path: string): Promise<boolean> {
  const list = () => listSockets(path, () => true, CONNECTION_STATES);
  const sockets = await list();
  await sendAll(path, 'sock-diag', sockets.map(destroyRequest));
  return sockets.length === 0 || (await list()).length === 0;
}

/** Reports whether the kernel can destroy sockets, by trying it with a connection of this process on the loopback interface. */
export async function canDestroySockets(): Promise<boolean> {
  await using server = createServer((accepted) => accepted.on('error', ignoreAbort).resume());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  const client = connect(port, '127.0.0.1').on('error', ignoreAbort);
  const isOwn = ({ sourcePort, destinationPort, destination }: Tuple) =>
    sourcePort === ownPort && destinationPort === port && destination.value === LOOPBACK;
  await once(client, 'connect');
  const ownPort = client.localPort;
  try {
    const found = await destroySockets(HOST_NETNS, isOwn);
    return found === 1 && (await listSockets(HOST_NETNS, isOwn)).length === 0;
  } catch {
    // A kernel without `tcp_diag` rejects the listing.
    return false;
  } finally {
    client.destroy();
  }
}

const LOOPBACK = 0x7f00_0001n;

/** Both ends of the test's connection fail if the test succeeds. */
function ignoreAbort(): undefined {
  return undefined;
}

async function listSockets(
  path: string,
  select: (socket: Tuple) => boolean,
  states?: number,
): Promise<TcpSocket[]> {
  const found: TcpSocket[] = [];
  for (const version of [4, 6] as const) {
    for await (const sockets of dump(path, 'sock-diag', listRequest(version, states), parseSockets))
      found.push(...sockets.filter(select));
  }
  return found;
}
