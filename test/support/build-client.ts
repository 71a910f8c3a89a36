// The client side of a build session. Like buildx, it opens a connection to the engine and serves gRPC calls on it.

import { request } from 'node:http';
import type { Socket } from 'node:net';
import {
  Server,
  ServerCredentials,
  type ServiceDefinition,
  type UntypedServiceImplementation,
} from '@grpc/grpc-js';

export type OfferedService = readonly [ServiceDefinition, UntypedServiceImplementation];

export class BuildClient {
  readonly #server: Server;
  readonly #socket: Socket;

  private constructor(server: Server, socket: Socket) {
    this.#server = server;
    this.#socket = socket;
  }

  static async open(
    socketPath: string,
    id: string,
    services: readonly OfferedService[],
    headers: Readonly<Record<string, string | string[]>> = {},
  ): Promise<BuildClient> {
    const server = new Server();
    for (const [service, handlers] of services) server.addService(service, handlers);
    const methods = services.flatMap(([service]) => Object.values(service).map(({ path }) => path));
    const socket = await upgrade(socketPath, '/v1.47/session', {
      'X-Docker-Expose-Session-Uuid': id,
      'X-Docker-Expose-Session-Name': 'test',
      'X-Docker-Expose-Session-Grpc-Method': methods,
      ...headers,
    });
    server.createConnectionInjector(ServerCredentials.createInsecure()).injectConnection(socket);
    return new BuildClient(server, socket);
  }

  close(): void {
    this.#socket.destroy();
    this.#server.forceShutdown();
  }
}

/** Opens a connection to the engine and upgrades it to HTTP/2. */
export function upgrade(
  socketPath: string,
  path: string,
  headers: Readonly<Record<string, string | string[]>> = {},
): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const asked = request({
      socketPath,
      path,
      method: 'POST',
      headers: { Host: 'docker', Connection: 'Upgrade', Upgrade: 'h2c', ...headers },
    });
    asked.once('upgrade', (_response, socket, head) => {
      if (head.length > 0) socket.unshift(head);
      resolve(socket);
    });
    asked.once('response', ({ statusCode }) => reject(new Error(`answered with ${statusCode}`)));
    asked.once('error', reject);
    asked.end();
  });
}
