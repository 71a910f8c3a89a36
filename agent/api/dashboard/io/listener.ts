import { createServer, type Socket } from 'node:net';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import type { Log } from '../../../../shared/log.ts';
import type { TcpAddress } from '../../../settings/tcp-host.ts';
import type { DashboardServerOptions } from './server.ts';

/** Maximum number of dashboard connections. The Engine API has a separate limit. */
const MAX_CONNECTIONS = 512;

/**
 * Listens on the dashboard's port. The server code is loaded on the first connection, because most managers never
 * receive one. Port 0 selects a free port. Throws ShoalError `failed-precondition` if it cannot listen on the address.
 */
export async function openDashboard(
  { address, port }: TcpAddress,
  options: () => DashboardServerOptions,
  log: Log,
): Promise<Readonly<{ port: number; close(): Promise<void> }>> {
  let server:
    | Promise<{ accept(socket: Socket): Promise<void>; close(): Promise<void> }>
    | undefined;
  const load = async () => {
    const { DashboardServer } = await import('./server.ts');
    return new DashboardServer(options());
  };
  const sockets = new Set<Socket>();
  const listener = createServer({ pauseOnConnect: true, noDelay: true }, (socket) => {
    sockets.add(socket);
    socket.once('close', () => sockets.delete(socket));
    server ??= load();
    server
      .then((loaded) => loaded.accept(socket))
      .catch((error: unknown) => {
        log.warn('failed to serve a dashboard connection', { error: messageOf(error) });
        socket.destroy();
      });
  });
  listener.maxConnections = MAX_CONNECTIONS;
  await new Promise<void>((resolve, reject) => {
    listener.once('error', (cause) => {
      const message = `cannot serve the dashboard on ${address}, port ${port}: ${cause.message}`;
      reject(new ShoalError('failed-precondition', message, { cause }));
    });
    listener.listen(port, address, resolve);
  });
  const bound = listener.address();
  return {
    port: typeof bound === 'object' && bound !== null ? bound.port : port,
    close: async () => {
      const closed = new Promise<void>((resolve) => void listener.close(() => resolve()));
      for (const socket of sockets) socket.destroy();
      await (await server)?.close();
      await closed;
    },
  };
}
