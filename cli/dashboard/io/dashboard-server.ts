import { randomBytes } from 'node:crypto';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { callerOfJson, SOCKET_CALLER } from '../../../shared/access/caller.ts';
import { PAGE_HEADERS } from '../../../shared/dashboard/headers.ts';
import { pageFile } from '../../../shared/dashboard/io/page-files.ts';
import type { PageFile } from '../../../shared/dashboard/page-file.ts';
import type { CallerJson } from '../../../shared/docker/api/caller.ts';
import { type Engine, isNotFound } from '../../engine/io/engine.ts';
import {
  authorizeRequest,
  cookieName,
  type DashboardAccess,
  type Decision,
} from '../dashboard-guard.ts';

/** The response headers that are forwarded from the daemon to the page. */
const FORWARDED_HEADERS = ['content-type', 'shoal-index'];

/** Serves the dashboard on 127.0.0.1 only, and proxies its API requests to the daemon. */
export class DashboardServer {
  readonly #engine: Engine;
  readonly #server: Server;
  readonly #readFile: typeof pageFile;
  #access: DashboardAccess;

  private constructor(engine: Engine, readFile: typeof pageFile) {
    this.#engine = engine;
    this.#readFile = readFile;
    this.#access = {
      port: 0,
      token: randomBytes(32).toString('base64url'),
      // The cookie is scoped to this random path. Browsers send cookies to all ports of a host, and other users may own
      // some of those ports.
      pathPrefix: randomBytes(8).toString('hex'),
    };
    this.#server = createServer((request, response) => {
      this.#handle(request, response).catch((error: unknown) => {
        if (response.headersSent) response.destroy();
        else sendError(response, 502, error instanceof Error ? error.message : String(error));
      });
    });
    this.#server.on('upgrade', (request, socket, head) => {
      socket.on('error', () => undefined); // The browser can disconnect at any time.
      this.#proxyWebSocket(request, socket, head).catch(() => socket.destroy());
    });
  }

  /** Starts the server. Port 0 selects a free port. */
  static async open(engine: Engine, port = 0, readFile = pageFile): Promise<DashboardServer> {
    const dashboard = new DashboardServer(engine, readFile);
    const server = dashboard.#server;
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject);
      server.listen(port, '127.0.0.1', resolve);
    });
    const address = server.address();
    const taken = typeof address === 'object' && address !== null ? address.port : port;
    dashboard.#access = { ...dashboard.#access, port: taken };
    return dashboard;
  }

  get url(): string {
    return `http://127.0.0.1:${this.#access.port}/?token=${this.#access.token}`;
  }

  async close(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    this.#server.closeAllConnections(); // Event and log streams never end on their own.
    await closed;
  }

  async #handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const verdict = this.#authorize(request);
    for (const [name, value] of Object.entries(PAGE_HEADERS)) response.setHeader(name, value);
    switch (verdict.kind) {
      case 'refuse':
        return sendError(response, verdict.status, verdict.message);
      case 'enter':
        return this.#signIn(response);
      case 'file':
        return sendFile(response, await this.#readFile(verdict.name));
      case 'session':
        return this.#sendSession(response);
      case 'api':
        return this.#proxy(request, response, verdict.target);
    }
  }

  #authorize({ method = '', url = '', headers }: IncomingMessage): Decision {
    const site = headers['sec-fetch-site'] as string | undefined;
    const { host, origin, cookie } = headers;
    return authorizeRequest({ method, url, host, origin, site, cookie }, this.#access);
  }

  /** Responds with the identity that the daemon gives this client, which can use a token or a certificate. */
  async #sendSession(response: ServerResponse): Promise<void> {
    const engine = this.#engine;
    const [{ Name: host }, caller] = await Promise.all([
      engine.get<{ Name: string }>('/info'),
      engine.get<CallerJson>('/caller').then(callerOfJson, (error: unknown) => {
        if (!isNotFound(error)) throw error;
        // A daemon of 0.7.0 lacks the route. The page then shows no user, and disables no action.
        return { ...SOCKET_CALLER, name: '' };
      }),
    ]);
    response.setHeader('content-type', 'application/json');
    response.end(JSON.stringify({ caller, host, context: engine.context, others: [] }));
  }

  /** Proxies a WebSocket connection. The daemon completes the handshake, and the bytes are piped in both directions. */
  async #proxyWebSocket(request: IncomingMessage, socket: Duplex, head: Buffer): Promise<void> {
    const verdict = this.#authorize(request);
    if (verdict.kind !== 'api') {
      socket.end('HTTP/1.1 403 Forbidden\r\nConnection: close\r\n\r\n');
      return;
    }
    const daemon = await this.#engine.connect(verdict.target, {
      connection: 'Upgrade',
      upgrade: 'websocket',
      'sec-websocket-key': request.headers['sec-websocket-key'] ?? '',
      'sec-websocket-version': request.headers['sec-websocket-version'] ?? '',
    });
    daemon.write(head);
    await Promise.all([pipeline(socket, daemon), pipeline(daemon, socket)]);
  }

  /**
   * Sets the session cookie and redirects with a `Refresh` header, which also removes the URL with the token from the
   * browser history. An HTTP 3xx redirect would count as coming from the site that had the link, so the browser would
   * not send the SameSite=Strict cookie.
   */
  #signIn(response: ServerResponse): void {
    const { pathPrefix, token } = this.#access;
    response.setHeader(
      'set-cookie',
      `${cookieName(this.#access)}=${token}; Path=/${pathPrefix}/; HttpOnly; SameSite=Strict`,
    );
    response.setHeader('refresh', `0; url=/${pathPrefix}/`);
    response.setHeader('content-type', 'text/html; charset=utf-8');
    response.end('<!doctype html><title>Shoal</title>');
  }

  async #proxy(request: IncomingMessage, response: ServerResponse, path: string): Promise<void> {
    const gone = new AbortController();
    response.once('close', () => gone.abort());
    const body = request.method === 'POST' ? request : undefined;
    const answer = await this.#engine.forward(request.method ?? 'GET', path, body, gone.signal);
    for (const name of FORWARDED_HEADERS) {
      const value = answer.headers[name];
      if (value !== undefined) response.setHeader(name, value);
    }
    response.writeHead(answer.statusCode ?? 502);
    response.flushHeaders(); // A stream's first data can take a long time to arrive.
    // If either side disconnects from a stream, the other side is closed too. This is not an error.
    await pipeline(answer, response).catch(() => response.destroy());
  }
}

function sendFile(response: ServerResponse, file: PageFile | undefined): void {
  if (file === undefined) sendError(response, 404, 'page not found');
  else response.writeHead(200, { ...file.headers, 'content-type': file.type }).end(file.text);
}

function sendError(response: ServerResponse, status: number, message: string): void {
  response.setHeader('content-type', 'application/json');
  response.statusCode = status;
  response.end(JSON.stringify({ message }));
}
