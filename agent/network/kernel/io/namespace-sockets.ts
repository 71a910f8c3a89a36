import { Socket } from 'node:net';
import { getSystemErrorMessage } from 'node:util';
import { ShoalError } from '../../../../shared/errors.ts';
import { loadAddon } from '../../../../shared/io/addon.ts';

/**
 * The kinds of socket that the native addon can open, in the order of `enum kind` in
 * `native/addon/namespace-sockets.c`.
 */
const KINDS = [
  'udp-listener',
  'tcp-listener',
  'udp-client',
  'tcp-client',
  'netfilter',
  'route',
  'sock-diag',
  'link',
  'udp-server',
] as const;
type Kind = (typeof KINDS)[number];

/**
 * The native addon that opens and watches sockets in other network namespaces. Each function returns a negative errno
 * on failure.
 */
type Addon = Readonly<{
  openSockets(path: string, address: string, port: number, ...kinds: number[]): number[] | number;
  startWatcher(): number;
  watchNftables(fd: number): number;
}>;

let listeners: Map<number, () => void> | undefined;

/**
 * Creates non-blocking sockets in the network namespace at `path` and returns their descriptors. An open socket keeps its namespace alive.
 *
 * - A listener is bound to `address` on `lo`. If `port` is in use, the listener gets an ephemeral port.
 * - A UDP server is bound to `address` and `port`, and receives on all links.
 * - A UDP client is bound to an ephemeral port in the family of `address`. A TCP client is connecting to `address` and `port`.
 * - `netfilter`, `route` and `sock-diag` are netlink sockets.
 * - `link` sends Ethernet frames on the link whose name is `address`, and receives the ARP frames there, except requests.
 */
export function openSockets<const Kinds extends readonly Kind[]>(
  path: string,
  kinds: Kinds,
  { address, port } = { address: '0.0.0.0', port: 0 },
): { [Index in keyof Kinds]: number } {
  const numbers = kinds.map((kind) => KINDS.indexOf(kind));
  const result = loadAddon<Addon>().openSockets(path, address, port, ...numbers);
  if (typeof result === 'number') throw systemError(`create a socket in ${path}`, result);
  return result as { [Index in keyof Kinds]: number };
}

/**
 * Subscribes a `netfilter` socket to the nftables changes in its namespace, and calls `listener` once when the socket
 * becomes readable. Returns a function that unregisters the listener. Call that function before you close the socket.
 */
export function onNftablesChange(fd: number, listener: () => void): () => void {
  listeners ??= startWatcher();
  const result = loadAddon<Addon>().watchNftables(fd);
  if (result < 0) throw systemError('watch nftables', result);
  listeners.set(fd, listener);
  return () => {
    if (listeners?.get(fd) === listener) listeners.delete(fd);
  };
}

/** Converts the negative `errno` of a failed system call to a ShoalError. */
export function systemError(action: string, errno: number): ShoalError {
  return new ShoalError('internal', `cannot ${action}: ${getSystemErrorMessage(errno)}`);
}

function startWatcher(): Map<number, () => void> {
  const fd = loadAddon<Addon>().startWatcher();
  if (fd < 0) throw systemError('watch nftables', fd);
  const waiting = new Map<number, () => void>();
  new Socket({ fd, readable: true, writable: false }).unref().on('data', (reports: Buffer) => {
    for (let at = 0; at < reports.length; at += 4) {
      const readable = reports.readInt32LE(at);
      const listener = waiting.get(readable);
      waiting.delete(readable);
      listener?.();
    }
  });
  return waiting;
}
