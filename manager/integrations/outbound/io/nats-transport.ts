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

type Options = ConnectionOptions & Readonly<{ tunnel?: () => Socket }>;

class TunnelTransport extends NodeTransport {
  override async dial(server: { hostname: string; port: number }): Promise<Socket> {
    const { tunnel }: Options = this.options;
    return tunnel?.() ?? (await super.dial(server));
  }
}

/** Connects to a NATS server, over `tunnel` if it is given. */
export function connectOver(
  tunnel: Socket | undefined,
  options: ConnectionOptions,
): Promise<NatsConnection> {
  setTransportFactory({ factory: () => new TunnelTransport() });
  const all: Options = { ...options, ...(tunnel && { tunnel: () => tunnel }) };
  return NatsConnectionImpl.connect(all);
}
