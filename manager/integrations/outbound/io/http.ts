// HTTP requests to external systems. They go directly to the resolved address, never through a proxy, and redirects
// are not followed. Callers set the Host header, because it can differ from the resolved address.
import type { Agent, OutgoingHttpHeaders } from 'node:http';
import { callbackify } from 'node:util';
import { ShoalError } from '../../../../shared/errors.ts';
import {
  type BufferedResponse,
  createAgent,
  fetchText,
  type HttpRoute,
} from '../../../../shared/io/http-request.ts';
import type { Dial } from '../../../../shared/net/address.ts';
import type { Credentials } from '../credentials.ts';
import type { Destination } from './task-port.ts';
import { tlsOptions, tlsOver } from './tls.ts';

/** Maximum number of sockets per server. */
const MAX_SOCKETS = 4;

/** Returns the route for a request that has its own connection. */
export function httpRoute(
  secure: boolean,
  { host, port, serverName }: Dial,
  credentials: Credentials,
): HttpRoute {
  return {
    secure,
    host,
    port,
    agent: false,
    ...(secure && { tls: tlsOptions(serverName, credentials) }),
  };
}

/** An HTTP client for one server that keeps its sockets open between requests. The first request opens a socket. */
export class HttpConnection {
  readonly #route: HttpRoute & Readonly<{ agent: Agent }>;
  #closed = false;

  constructor(secure: boolean, dial: Destination, credentials: Credentials) {
    const { tls, ...route } = httpRoute(secure, dial, credentials);
    const pool = { keepAlive: true, maxSockets: MAX_SOCKETS, maxFreeSockets: 1 };
    const agent = createAgent(secure, { ...pool, ...tls });
    this.#route = { ...route, agent };
    const { openTunnel } = dial;
    if (openTunnel === undefined) return;
    const inner = secure ? tlsOptions(dial.serverName, credentials) : undefined;
    const open = async () => {
      const tunnel = await openTunnel();
      if (!this.#closed) return tlsOver(tunnel, inner);
      tunnel.destroy();
      throw new ShoalError('cancelled', 'the connection was closed');
    };
    agent.createConnection = (_options, done) => {
      if (done !== undefined) callbackify(open)(done);
      return undefined;
    };
  }

  get closed(): boolean {
    return this.#closed;
  }

  close(): void {
    this.#closed = true;
    this.#route.agent.destroy();
  }

  /** Sends a GET request and reads a response of at most `maxBytes`. */
  get(
    path: string,
    headers: OutgoingHttpHeaders,
    maxBytes: number,
    signal: AbortSignal,
  ): Promise<BufferedResponse> {
    return fetchText(
      { ...this.#route, path, headers, signal, retryStaleConnection: true },
      maxBytes,
    );
  }
}

/** Returns the header for bearer or basic authentication, or no header if there are no such credentials. */
export function authorizationHeader({
  username,
  password,
  token,
}: Credentials): OutgoingHttpHeaders {
  if (token !== '') return { authorization: `Bearer ${token}` };
  if (username === '' && password === '') return {};
  return { authorization: `Basic ${Buffer.from(`${username}:${password}`).toString('base64')}` };
}

/** Returns the error for an unexpected status code. `suffix` is appended to the message. */
export function statusError(status: number, suffix = ''): ShoalError {
  return new ShoalError('failed-precondition', `the server returned status ${status}${suffix}`);
}
