import type { Socket } from 'node:net';
import { createServer, type Server } from 'node:tls';
import type { Caller } from '../../../../shared/access/caller.ts';
import { pageFile } from '../../../../shared/dashboard/io/page-files.ts';
import type { Log } from '../../../../shared/log.ts';
import { EngineServer } from '../../engine/io/server.ts';
import { type DashboardDeps, dashboardDispatch } from '../dispatch.ts';
import type { CertificateSource, ServerCredentials } from './certificate.ts';

export type DashboardServerOptions = Omit<DashboardDeps, 'file'> &
  Readonly<{ certificate: CertificateSource; log: Log }>;

/** A client that has not completed the TLS handshake within this time is disconnected. */
const HANDSHAKE_TIMEOUT_MS = 10_000;

/** The caller for unauthenticated requests. Its scope matches nothing. */
const VISITOR: Caller = {
  name: '',
  role: 'viewer',
  scope: [{ prefixes: [], labels: [] }],
  mayUseHosts: false,
  way: 'session',
  credentialId: '',
  from: '',
};

/** Terminates TLS and passes connections to an HTTP server with the same limits as the Engine API. */
export class DashboardServer {
  readonly #options: DashboardServerOptions;
  readonly #http: EngineServer;
  readonly #tls: Server;
  #credentials: ServerCredentials | undefined;

  constructor(options: DashboardServerOptions) {
    this.#options = options;
    const { log, clock } = options;
    this.#http = new EngineServer(dashboardDispatch({ ...options, file: pageFile }), {
      socketPath: '', // Unused, because connections are passed to accept().
      identify: ({ address }) => ({ ...VISITOR, from: address }),
      log,
      clock,
    });
    this.#tls = createServer(
      {
        handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
        minVersion: 'TLSv1.2',
        ALPNProtocols: ['http/1.1'],
      },
      (socket) => this.#http.accept(socket),
    );
    this.#tls.on('tlsClientError', (error, { remoteAddress }) =>
      log.debug('dashboard TLS handshake failed', { remoteAddress, error: error.message }),
    );
  }

  /** Starts the TLS handshake on a connection. Throws if no certificate is available. */
  async accept(socket: Socket): Promise<void> {
    const credentials = await this.#options.certificate();
    if (credentials !== this.#credentials) {
      this.#tls.setSecureContext({ ...credentials, minVersion: 'TLSv1.2' });
      this.#credentials = credentials;
    }
    this.#tls.emit('connection', socket);
  }

  close(): Promise<void> {
    return this.#http.close();
  }
}
