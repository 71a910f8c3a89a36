import { createSocket } from 'node:dgram';
import { connect, createServer, type Socket } from 'node:net';
import { pipeline } from 'node:stream';
import { canonicalHostAddress } from '../../../../shared/model/network/port-address.ts';
import type { PortReservation, PortReserver, Relay } from '../ports.ts';

/** Maximum number of connections that shoald relays per port. */
const RELAYED_CONNECTIONS = 256;

/**
 * Reserves host ports by listening on them. NAT rules normally redirect connections before they reach the socket. A
 * connection that does reach it is relayed to the container or closed.
 */
export class SocketPortReserver implements PortReserver {
  /** Ports that are published by nftables rules without a socket, in the form `tcp 80`. */
  #reserved: Pick<ReadonlySet<string>, 'has'> = new Set();
  readonly #sockets = new Set<Readonly<{ key: string }>>();

  /** Returns the sockets that currently reserve a port, in the form `tcp 80 0.0.0.0`. */
  sockets(): string[] {
    return Array.from(this.#sockets, ({ key }) => key);
  }

  /** Sets the ports that the cluster uses on every host. `hold` treats them as in use from now on. */
  reserve(ports: Pick<ReadonlySet<string>, 'has'>): void {
    this.#reserved = ports;
  }

  async hold(
    protocol: string,
    port: number,
    address = '0.0.0.0',
    relay: Relay = () => undefined,
  ): Promise<PortReservation | undefined> {
    const held = await bind(protocol, port, address, relay);
    if (held === undefined) return undefined;
    const socket = { key: `${protocol} ${held.port} ${canonicalHostAddress(address) || address}` };
    this.#sockets.add(socket);
    const release = () => held.release().finally(() => this.#sockets.delete(socket));
    if (!this.#reserved.has(`${protocol} ${held.port}`)) return { port: held.port, release };
    await release();
    return undefined;
  }
}

async function bind(
  protocol: string,
  port: number,
  address: string,
  relay: Relay,
): Promise<PortReservation | undefined> {
  try {
    switch (protocol) {
      case 'tcp':
        return await bindTcp(port, address, relay);
      case 'udp':
        return await bindUdp(port, address);
      default:
        // Node cannot open sockets for other protocols, so those ports only get an nftables rule.
        return { port, release: () => Promise.resolve() };
    }
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'EADDRINUSE') return undefined;
    throw error;
  }
}

function bindTcp(port: number, host: string, relay: Relay): Promise<PortReservation> {
  return new Promise((resolve, reject) => {
    const open = new Set<Socket>();
    const server = createServer({ allowHalfOpen: true }, (socket) => {
      open.add(socket);
      socket.once('close', () => open.delete(socket));
      relayConnection(socket, relay());
    });
    server.maxConnections = RELAYED_CONNECTIONS;
    server.once('error', reject);
    server.listen({ port, host, exclusive: true, ipv6Only: true }, () => {
      server.unref();
      const bound = server.address();
      resolve({
        port: typeof bound === 'object' && bound !== null ? bound.port : port,
        release: () =>
          new Promise((done) => {
            server.close(() => done());
            for (const socket of open) socket.destroy();
          }),
      });
    });
  });
}

function bindUdp(port: number, address: string): Promise<PortReservation> {
  return new Promise((resolve, reject) => {
    const type = address.includes(':') ? 'udp6' : 'udp4';
    const socket = createSocket({ type, ipv6Only: type === 'udp6' });
    socket.once('error', reject);
    socket.bind({ port, address, exclusive: true }, () => {
      socket.unref();
      resolve({
        port: socket.address().port,
        release: () => new Promise((done) => socket.close(() => done())),
      });
    });
  });
}

function relayConnection(socket: Socket, target: ReturnType<Relay>): void {
  if (target === undefined) {
    socket.destroy();
    return;
  }
  const upstream = connect({ ...target, allowHalfOpen: true });
  // An error on one side closes the other, which is the only way to report it.
  pipeline(socket, upstream, () => undefined);
  pipeline(upstream, socket, () => undefined);
}
