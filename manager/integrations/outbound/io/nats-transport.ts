// The NATS client has no option for an existing connection, so this file replaces its transport. Import it lazily,
// because it loads the client.
import type { Socket } from 'node:net';
import {
  type ConnectionOptions,
  type NatsConnection,
  NatsConnectionImpl,
  setTransportFactory,
} from '@nats-io/transport-node';
import { NodeTransport } from '@nats-io/transport-node/lib/node_transport.js';

type Options = ConnectionOptions & Readonly<{ socket?: () => Socket }>;

class SocketTransport extends NodeTransport {
  override async dial(): Promise<Socket> {
    const { socket }: Options = this.options;
    if (socket === undefined) throw new TypeError('a NATS connection needs a socket');
    return socket();
  }
}

/** Connects to a NATS server over `socket`. The caller closes the socket if that fails. */
export function connectOver(socket: Socket, options: ConnectionOptions): Promise<NatsConnection> {
  setTransportFactory({ factory: () => new SocketTransport() });
  // The client reports errors only once it has added its own listener.
  socket.on('error', () => undefined);
  const all: Options = { ...options, socket: () => socket };
  return NatsConnectionImpl.connect(all);
}
