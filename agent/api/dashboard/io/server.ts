import type { Socket } from 'node:net';
import { createSecureContext, createServer, type SecureContext, type Server } from 'node:tls';
import { MANAGER_SERVER_NAME } from '../../../../shared/access/api-token.ts';
import { pageFile } from '../../../../shared/dashboard/io/page-files.ts';
import type { Log } from '../../../../shared/log.ts';
import type { TlsIdentity } from '../../../../shared/pki/identity.ts';
import { EngineServer } from '../../engine/io/server.ts';
import type { Http2Handler } from '../../http/io/http2.ts';
import { type DashboardDeps, dashboardDispatch } from '../dispatch.ts';
import {
  identifyByToken,
  noDashboard,
  type TokenApiDeps,
  underEnginePrefix,
  withTokenApi,
} from '../token-api.ts';
import type { CertificateSource, ServerCredentials } from './certificate.ts';

export type DashboardServerOptions = Omit<DashboardDeps, 'file'> &
  Partial<Pick<DashboardDeps, 'file'>> &
  TokenApiDeps &
  Readonly<{
    certificate: CertificateSource;
    /** Returns the certificate of this node, or undefined if it is in no cluster. */
    nodeIdentity: () => TlsIdentity | undefined;
    http2?: Http2Handler;
    /** Omits the dashboard and its sign-in, so that only an API token gives access. */
    isTokenOnly?: boolean;
    log: Log;
  }>;

/** A client that has not completed the TLS handshake within this time is disconnected. */
const HANDSHAKE_TIMEOUT_MS = 10_000;

/** Terminates TLS and passes connections to an HTTP server with the same limits as the Engine API. */
export class DashboardServer {
  readonly #options: DashboardServerOptions;
  readonly #http: EngineServer;
  readonly #tls: Server;
  #credentials: ServerCredentials | undefined;
  readonly #nodeContexts = new WeakMap<TlsIdentity, SecureContext>();

  constructor(options: DashboardServerOptions) {
    this.#options = options;
    const { authenticator, http2, log, clock } = options;
    const dashboard = options.isTokenOnly
      ? noDashboard
      : dashboardDispatch({ file: pageFile, ...options });
    this.#http = new EngineServer(withTokenApi(dashboard, options), {
      socketPath: '', // Unused, because connections are passed to accept().
      identify: identifyByToken(authenticator),
      ...(http2 && { http2: underEnginePrefix(http2) }),
      log,
      clock,
    });
    this.#tls = createServer(
      {
        handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
        minVersion: 'TLSv1.2',
        ALPNProtocols: ['http/1.1'],
        SNICallback: (name, use) =>
          use(null, name === MANAGER_SERVER_NAME ? this.#nodeContext() : undefined),
      },
      (socket) => {
        // An attached client closes its input and continues to read the output.
        socket.allowHalfOpen = true;
        this.#http.accept(socket);
      },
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

  /**
   * Returns the node certificate for clients whose token pins the cluster's root. The dashboard's own certificate would
   * not identify a manager, because the root also issues certificates for the host names of every operator's routes.
   */
  #nodeContext(): SecureContext | undefined {
    const identity = this.#options.nodeIdentity();
    if (identity === undefined) return undefined;
    const context =
      this.#nodeContexts.get(identity) ??
      createSecureContext({ cert: identity.certificatePem, key: identity.keyPem });
    this.#nodeContexts.set(identity, context);
    return context;
  }
}
