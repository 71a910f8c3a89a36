import { once } from 'node:events';
import { connect } from 'node:net';
import type { Duplex } from 'node:stream';
import type { ConnectionOptions } from 'node:tls';
import { messageOf } from '../../../shared/errors.ts';
import { createAgent, type HttpRoute } from '../../../shared/io/http-request.ts';
import type { Greeting } from '../relay-protocol.ts';
import type { Address } from './address.ts';
import { type Connection, DEFAULT_SOCKET, isShoalHost, NoDaemonError } from './connection.ts';
import { pingDaemon } from './ping.ts';

export type TlsSettings = Pick<ConnectionOptions, 'ca' | 'cert' | 'key' | 'rejectUnauthorized'>;

const PLAIN_PORT = 2375;
const TLS_PORT = 2376;
/** Idle connections are closed after this time, as in Node's global pool, which is before the daemon closes them. */
const IDLE_MS = 5_000;
const CLOSED_CODES = ['ECONNRESET', 'EPIPE'];
const CERTIFICATE_CODES = /^(ERR_(SSL|TLS|OSSL)_|UNABLE_TO_|EPROTO$)|CERT/;

/** A connection to a Unix socket or a TCP port. It opens sockets on demand. */
export class DirectConnection implements Connection {
  readonly route: HttpRoute;
  isOpen = true;
  readonly #url: string;
  readonly #target: { path: string } | { host: string; port: number };
  readonly #tls: TlsSettings | undefined;

  /** `tls` applies only to TCP. */
  constructor(url: string, address: Extract<Address, { kind: 'unix' | 'tcp' }>, tls?: TlsSettings) {
    this.#url = url;
    if (address.kind === 'unix') {
      this.#target = { path: address.path };
      this.route = { socketPath: address.path };
      return;
    }
    this.#tls = tls;
    this.#target = { host: address.host, port: address.port ?? (tls ? TLS_PORT : PLAIN_PORT) };
    const agent = tls && createAgent(true, { ...tls, keepAlive: true, timeout: IDLE_MS });
    this.route = { ...this.#target, ...(agent && { secure: true, agent }) };
  }

  async ping(): Promise<Greeting> {
    try {
      return await pingDaemon(this.route);
    } catch (error) {
      const explained = this.explain(error);
      throw explained === error ? this.#unreachable(messageOf(error), error) : explained;
    }
  }

  async dial(): Promise<Duplex> {
    if (this.#tls === undefined) {
      const socket = connect(this.#target);
      await once(socket, 'connect');
      return socket;
    }
    const socket = process.getBuiltinModule('node:tls').connect({ ...this.#tls, ...this.#target });
    await once(socket, 'secureConnect');
    return socket;
  }

  explain(error: unknown): unknown {
    const { code = '', syscall } = error as NodeJS.ErrnoException;
    // The request's body can fail with the same codes, for example if a file is missing.
    if (syscall === 'open') return error;
    if (code === 'ENOENT' && this.#url === `unix://${DEFAULT_SOCKET}` && !isShoalHost()) {
      const hint =
        'To use a cluster, select it with "shoal context use" or --host ssh://USER@HOST. To create one, run "shoal cluster init USER@HOST"';
      const reason = `no context is selected, and shoald does not run on this machine. ${hint}`;
      return this.#unreachable(reason, error);
    }
    if (code === 'ENOENT' || code === 'ECONNREFUSED') {
      const hint = 'To use another daemon, set --host or DOCKER_HOST, or run "shoal context use"';
      return this.#unreachable(`is shoald running? ${hint}`, error);
    }
    if ('path' in this.#target) return error;
    if (syscall === 'connect' || syscall === 'getaddrinfo')
      return this.#unreachable(messageOf(error), error);
    if (this.#tls !== undefined && CERTIFICATE_CODES.test(code))
      return this.#unreachable(`TLS failed: ${messageOf(error).trim()}`, error);
    if (!CLOSED_CODES.includes(code)) return error;
    const hint = this.#tls
      ? 'It does this if it rejects the client certificate'
      : 'If it requires TLS, use --tlsverify';
    const message = `the daemon at ${this.#url} closed the connection without a response. ${hint}`;
    return new Error(message, { cause: error });
  }

  close(): void {
    this.isOpen = false;
  }

  #unreachable(reason: string, cause: unknown): NoDaemonError {
    this.close();
    return new NoDaemonError(`cannot connect to the daemon at ${this.#url}: ${reason}`, { cause });
  }
}
