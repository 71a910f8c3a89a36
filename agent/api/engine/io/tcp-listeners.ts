import { constants } from 'node:crypto';
import { createServer, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer, type SecureContextOptions, TLSSocket } from 'node:tls';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import type { Log } from '../../../../shared/log.ts';
import { type TcpHost, type TlsFiles, tcpHostUrl } from '../../../settings/tcp-host.ts';
import type { Client } from '../clients.ts';
import { filesVersion, readTlsCredentials, reloadBeforeHandshake } from './tls-credentials.ts';

export type TcpListenersOptions = Readonly<{
  hosts: readonly TcpHost[];
  /** Called for each connection. With TLS, it is called only after the client has presented a valid certificate. */
  accept: (socket: Socket) => void;
  /**
   * Connection limit per listener, including connections that are still in the handshake. Further ones are closed
   * immediately.
   */
  maxConnections: number;
  log: Log;
}>;

/** Timeout for the TLS handshake. */
const HANDSHAKE_TIMEOUT_MS = 10_000;
/** TCP keep-alive delay. Without it, `docker logs -f` from a peer that lost power would hold its connection forever. */
const KEEP_ALIVE_AFTER_MS = 30_000;

const SOCKET_OPTIONS = {
  allowHalfOpen: true, // Like Node's HTTP server, allow clients to half-close the connection.
  noDelay: true,
  keepAlive: true,
  keepAliveInitialDelay: KEEP_ALIVE_AFTER_MS,
} as const;

/**
 * Opens all listeners, or none if one fails. Throws ShoalError `failed-precondition`, which names the address or file.
 */
export async function openTcpListeners(options: TcpListenersOptions): Promise<TcpListeners> {
  const listeners = new TcpListeners(options);
  try {
    for (const host of options.hosts) await listeners.open(host);
  } catch (error) {
    await listeners.close();
    throw error;
  }
  return listeners;
}

/** Checks that the listeners can be opened, so that the daemon can fail before it starts anything. */
export async function checkTcpHosts(hosts: readonly TcpHost[], log: Log): Promise<void> {
  const accept = (socket: Socket) => socket.destroy();
  const listeners = await openTcpListeners({ hosts, accept, maxConnections: 1, log });
  await listeners.close();
}

/**
 * Returns the identity in a connection's client certificate. Returns undefined without TLS, as on Unix sockets and
 * loopback.
 */
export function clientOf(socket: Socket): Client | undefined {
  if (!(socket instanceof TLSSocket)) return undefined;
  const { subject, valid_to: validTo } = socket.getPeerCertificate();
  const name: unknown = subject?.CN;
  return {
    certificateName: typeof name === 'string' ? name : '',
    address: socket.remoteAddress ?? '',
    ...(validTo && { expiresAtMs: Date.parse(validTo) }),
  };
}

class TcpListeners {
  readonly #options: TcpListenersOptions;
  readonly #servers: Server[] = [];
  readonly #sockets = new Set<Socket>();

  constructor(options: TcpListenersOptions) {
    this.#options = options;
  }

  async open(host: TcpHost): Promise<void> {
    const { accept, maxConnections, log } = this.#options;
    const server = host.tls
      ? await this.#tlsServer(host.tls)
      : createServer(SOCKET_OPTIONS, accept);
    server.maxConnections = maxConnections;
    server.on('connection', (socket) => {
      this.#sockets.add(socket);
      socket.once('close', () => this.#sockets.delete(socket));
    });
    await new Promise<void>((resolve, reject) => {
      server.once('error', (error) => reject(listenError(host, error)));
      server.listen(host.port, host.address, resolve);
    });
    server.on('error', (error) =>
      log.warn('failed to accept an API connection', { error: error.message }),
    );
    this.#servers.push(server);
  }

  async close(): Promise<void> {
    const closed = this.#servers.map(
      (server) => new Promise<void>((resolve) => void server.close(() => resolve())),
    );
    for (const socket of this.#sockets) socket.destroy();
    await Promise.all(closed);
  }

  async #tlsServer(files: TlsFiles): Promise<Server> {
    const { accept, log } = this.#options;
    const paths = [files.ca, files.cert, files.key];
    let version = await filesVersion(paths);
    const server = createTlsServer(
      {
        ...SOCKET_OPTIONS,
        ...(await contextOptions(files)),
        requestCert: true,
        rejectUnauthorized: true,
        handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
      },
      accept,
    );
    const reload = reloadBeforeHandshake(paths, async () => {
      try {
        const found = await filesVersion(paths);
        if (found === version) return;
        version = found;
        server.setSecureContext(await contextOptions(files));
        log.info("reloaded the API's TLS certificates", { certificate: files.cert });
      } catch (error) {
        // Only some of the TLS files may have been replaced so far. Keep the old credentials until the other files are
        // replaced too.
        log.warn("failed to reload the API's TLS certificates, keeping the previous ones", {
          error: messageOf(error),
        });
      }
    });
    server.on('tlsClientError', (error, { remoteAddress, authorizationError }) =>
      log.debug('API TLS handshake failed', {
        remoteAddress,
        error: String(authorizationError ?? error.message),
      }),
    );
    // A plain listener holds each connection until the reload is done, so that it already uses the new certificate.
    return createServer({ ...SOCKET_OPTIONS, pauseOnConnect: true }, (socket) => {
      socket.on('error', () => socket.destroy());
      void reload().then(() => socket.destroyed || server.emit('connection', socket));
    });
  }
}

async function contextOptions(files: TlsFiles): Promise<SecureContextOptions> {
  return {
    ...(await readTlsCredentials(files)),
    minVersion: 'TLSv1.2',
    // Disable session resumption, which would skip verifying a client certificate that may have expired since.
    secureOptions: constants.SSL_OP_NO_TICKET,
  };
}

const LISTEN_ERRORS: Readonly<Record<string, string>> = {
  EADDRINUSE: 'the port is already in use',
  EADDRNOTAVAIL: 'the address is not assigned to this host',
};

function listenError(host: TcpHost, error: NodeJS.ErrnoException): ShoalError {
  const reason = LISTEN_ERRORS[error.code ?? ''] ?? error.message;
  const message = `cannot serve the API on ${tcpHostUrl(host)}: ${reason}`;
  return new ShoalError('failed-precondition', message, { cause: error });
}
