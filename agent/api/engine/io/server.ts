import { mkdir, unlink } from 'node:fs/promises';
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import { createServer as createNetServer, type Socket } from 'node:net';
import { dirname } from 'node:path';
import type { Duplex as NodeDuplex } from 'node:stream';
import { type Caller, SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import { type Clock, sleepOrAbort } from '../../../../shared/clock.ts';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import { drained } from '../../../../shared/io/drained.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import { acceptsConnections } from '../../../../shared/io/unix-socket.ts';
import type { Log } from '../../../../shared/log.ts';
import type { TcpHost } from '../../../settings/tcp-host.ts';
import { revalidate } from '../../access/revalidate.ts';
import { type Duplex, errorResponse, json, RAW_STREAM, type Reply } from '../../http/http.ts';
import type { Http2Handler } from '../../http/io/http2.ts';
import { withVersionCheck } from '../client-version.ts';
import type { Client, Identify } from '../clients.ts';
import type { Dispatch, RawRequest } from '../dispatch.ts';
import { usesHosts } from '../permissions.ts';
import { BufferBudget } from '../streams/buffer-budget.ts';
import {
  JSON_MIN_THROUGHPUT,
  STREAM_MIN_THROUGHPUT,
  withStallTimeout,
} from '../streams/stall-timeout.ts';
import { API_VERSION, ENGINE_VERSION } from '../version.ts';
import { PacedConnection, UNDELIVERED_INPUT_MS } from './paced-connection.ts';
import { grantSocket } from './socket-access.ts';
import { readExactly, SocketInput } from './socket-input.ts';
import { clientOf, openTcpListeners } from './tcp-listeners.ts';
import { isWebSocket, serveWebSocket } from './websocket.ts';

// An ESM import of node:http evaluates all its exports, which loads fetch and WebSocket and costs 1 MiB of memory.
const { createServer, STATUS_CODES } = process.getBuiltinModule('node:http');

export type EngineServerOptions = Readonly<{
  /** Path of the Unix socket, which is created with mode 0660. A stale socket from a dead daemon is replaced. */
  socketPath: string;
  /**
   * Descriptor of the socket that survives restarts of shoald, which is already listening. See `persistent-socket.ts`.
   */
  keptSocket?: number | undefined;
  /** TCP addresses to serve in addition to the Unix socket. */
  tcpHosts?: readonly TcpHost[];
  /**
   * Identifies clients that present a certificate. If omitted, those clients are administrators, like clients of the
   * Unix socket.
   */
  identify?: Identify;
  log: Log;
  http2?: Http2Handler;
  /** Maximum number of concurrent connections. This also limits requests, because each connection has one in flight. */
  maxConnections?: number;
  /** Maximum memory for unread responses and incomplete request bodies. */
  mostHeldBytes?: number;
  clock?: Clock;
}>;

/** Every followed stream uses one connection, and a dashboard for a large host can use several hundred. */
const MAX_CONNECTIONS = 1_024;
/**
 * Number of connections beyond the limit that receive an error response. Further connections are closed immediately.
 */
const REFUSED_CONNECTIONS = 256;
const MAX_BUFFERED_BYTES = 64 * 1024 * 1024;

/** An empty body in chunked transfer encoding. */
const EMPTY_BODY = Buffer.from('0\r\n\r\n');

const KEEP_ALIVE_MS = 300_000; // SDKs keep idle connections for minutes.
const HEADERS_TIMEOUT_MS = 30_000;
/** How long a client can keep sending after its response is complete, before the connection is closed. */
const UNREAD_BODY_MS = 10_000;
/** Interval at which a hijacked connection is checked for a client that has disconnected. */
const DISCONNECT_CHECK_MS = 30_000;

/** Shared instance, because every request ends with this error and creating an error is expensive. */
const CLIENT_GONE = new Error('the client disconnected');

const COMMON_HEADERS = {
  'Api-Version': API_VERSION,
  // Without this header, the docker CLI rejects `build --squash`.
  'Docker-Experimental': 'true',
  Ostype: 'linux',
  Server: `Docker/${ENGINE_VERSION} (linux)`,
} as const;

/**
 * Serves a `Dispatch` over HTTP on a Unix socket and on TCP. It handles only the transport and contains no API logic.
 */
export class EngineServer {
  readonly #dispatch: Dispatch;
  readonly #options: EngineServerOptions;
  readonly #server: Server;
  /**
   * Server for the socket that survives restarts. Like Node's HTTP server, it allows clients to half-close the
   * connection.
   */
  readonly #persistentServer = createNetServer({ allowHalfOpen: true }, (socket) =>
    this.accept(socket),
  );
  #tcp: Awaited<ReturnType<typeof openTcpListeners>> | undefined;
  readonly #upgraded = new Set<NodeDuplex>();
  readonly #maxConnections: number;
  readonly #bufferBudget: BufferBudget;
  readonly #connections = new Set<PacedConnection>();
  /** Identity of each connection that presented a certificate. */
  readonly #clients = new WeakMap<PacedConnection, Client>();
  /** Connections that arrived after the connection limit was reached. */
  readonly #extra = new WeakSet<PacedConnection>();

  constructor(dispatch: Dispatch, options: EngineServerOptions) {
    this.#dispatch = withVersionCheck(dispatch);
    this.#options = options;
    this.#maxConnections = options.maxConnections ?? MAX_CONNECTIONS;
    this.#bufferBudget = new BufferBudget(options.mostHeldBytes ?? MAX_BUFFERED_BYTES);
    this.#server = createServer(
      {
        requestTimeout: 0, // Image loads and imports can take any time while data keeps arriving (`streams/stall-timeout.ts`).
        headersTimeout: HEADERS_TIMEOUT_MS,
        keepAliveTimeout: KEEP_ALIVE_MS,
        noDelay: true,
      },
      (request, response) => {
        this.#serve(request, response).catch((error: unknown) => {
          options.log.warn('failed to handle an API request', {
            url: request.url,
            error: messageOf(error),
          });
          response.destroy();
        });
      },
    );
    this.#paceConnections();
    this.#server.on('upgrade', (request: IncomingMessage, socket: NodeDuplex, head: Buffer) => {
      this.#serveUpgrade(request, socket, head).catch((error: unknown) => {
        options.log.warn('failed to handle a hijacked API request', {
          url: request.url,
          error: messageOf(error),
        });
        socket.destroy();
      });
    });
  }

  /**
   * Starts listening. Throws ShoalError `already-exists` if another daemon responds on the socket, and
   * `failed-precondition` if a port or a certificate cannot be used.
   */
  async listen(): Promise<void> {
    const { socketPath } = this.#options;
    await mkdir(dirname(socketPath), { recursive: true });
    await removeStaleSocket(socketPath);
    await new Promise<void>((resolve, reject) => {
      this.#server.once('error', reject);
      this.#server.listen(socketPath, () => {
        this.#server.off('error', reject);
        resolve();
      });
    });
    await grantSocket(socketPath);
    const { keptSocket: fd, tcpHosts: hosts = [], log } = this.#options;
    if (fd !== undefined) {
      await new Promise<void>((resolve, reject) => {
        this.#persistentServer.once('error', reject);
        this.#persistentServer.listen({ fd }, resolve);
      });
    }
    this.#tcp = await openTcpListeners({
      hosts,
      accept: (socket) => this.accept(socket),
      maxConnections: this.#maxConnections + REFUSED_CONNECTIONS,
      log,
    });
  }

  async close(): Promise<void> {
    const closed = new Promise<void>((resolve) => {
      this.#server.close(() => resolve());
    });
    this.#persistentServer.close();
    this.#server.closeAllConnections();
    for (const socket of this.#upgraded) socket.destroy();
    await Promise.all([closed, this.#tcp?.close(), this.#options.http2?.close()]);
  }

  /** Serves a connection. Connections from all listeners are handled identically. */
  accept(socket: Socket): void {
    this.#server.emit('connection', socket);
  }

  /** Wraps each socket in a PacedConnection before it reaches the HTTP server, which accepts any Duplex. */
  #paceConnections(): void {
    const server = this.#server;
    const accept = server.listeners('connection');
    server.removeAllListeners('connection');
    server.on('connection', (socket: Socket) => {
      if (this.#connections.size >= this.#maxConnections + REFUSED_CONNECTIONS) {
        socket.destroy();
        return;
      }
      const { http2 } = this.#options;
      const toHttp2 =
        http2 &&
        (() => {
          const raw = this.#release(paced);
          paced.emit('close'); // Makes the HTTP server release the connection.
          const caller = this.#callerOf(paced, undefined);
          const accept = (by: Caller) => {
            if (this.#isFull() || !usesHosts(by)) {
              raw.destroy();
              return;
            }
            this.#revalidate(by, paced, undefined, raw);
            http2.accept(undefined, {}, raw);
          };
          if (caller instanceof Promise) caller.then(accept, () => raw.destroy());
          else accept(caller);
        });
      const paced = new PacedConnection(socket, toHttp2);
      this.#connections.add(paced);
      const client = clientOf(socket);
      if (client !== undefined) this.#clients.set(paced, client);
      socket.once('close', () => this.#connections.delete(paced));
      if (this.#isFull()) {
        this.#extra.add(paced);
        // Close the oldest idle connection to free a slot, because SDKs keep connections that they may never reuse.
        [...this.#connections].find(({ isIdle }) => isIdle)?.destroy();
      }
      for (const listener of accept) listener.call(server, paced);
    });
  }

  #isFull(): boolean {
    return this.#connections.size > this.#maxConnections;
  }

  /**
   * Identifies the caller. For the Unix socket the result is synchronous, so that no data of an upgraded connection is
   * read in between. Errors are returned as a rejected promise and never thrown.
   */
  #callerOf(
    connection: PacedConnection,
    authorization: string | undefined,
  ): Caller | Promise<Caller> {
    const client = this.#clients.get(connection);
    const { identify } = this.#options;
    if (client === undefined || identify === undefined) return SOCKET_CALLER;
    try {
      return identify(client, authorization);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /** Destroys `socket` when the caller loses access, until `signal` aborts or, without a signal, the socket closes. */
  #revalidate(
    caller: Caller,
    connection: PacedConnection,
    authorization: string | undefined,
    socket: NodeDuplex,
    signal?: AbortSignal,
  ): void {
    if (caller.way === 'socket' || socket.destroyed) return;
    const closed = new AbortController();
    if (signal === undefined) socket.once('close', () => closed.abort(CLIENT_GONE));
    revalidate(this.#options.clock ?? systemClock, {
      caller,
      identify: () => this.#callerOf(connection, authorization),
      signal: signal ?? closed.signal,
      disconnect: () => socket.destroy(),
    });
  }

  /**
   * Reports whether the request's connection arrived after the connection limit was reached and the server is still
   * full.
   */
  #isRefused(request: IncomingMessage): boolean {
    return this.#isFull() && this.#extra.has(pacedConnection(request));
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const connection = pacedConnection(request);
    await connection.waitForTurn(request, response);
    const gone = new AbortController();
    response.once('close', () => {
      gone.abort(CLIENT_GONE);
      discardBody(request, connection, this.#options.clock ?? systemClock);
    });
    if (this.#isRefused(request)) response.setHeader('Connection', 'close');
    // Keep the request open when a route stops reading. The default iterator would destroy it, and the client could not
    // finish sending.
    const content = () => request.iterator({ destroyOnReturn: false });
    const { reply, error } = await this.#handleRequest(request, content, gone.signal);
    if (error !== undefined) this.#report(request, error);
    if (reply.kind === 'hijack') {
      await this.#hijackWithoutUpgrade(reply, response);
      return;
    }
    if (reply.kind === 'stream') {
      for (const [name, value] of Object.entries(COMMON_HEADERS)) response.setHeader(name, value);
      await this.#stream(reply, request, response);
      return;
    }
    const { status, body, headers } = flat(reply);
    response.writeHead(status, { ...COMMON_HEADERS, ...headers });
    const { release } = this.#bufferBudget.hold(body.length, () => connection.destroy());
    // If the client has disconnected, the response will not emit 'close' again.
    if (gone.signal.aborted) release();
    else response.once('close', release);
    response.end(request.method === 'HEAD' ? undefined : body);
  }

  /** Authenticates and dispatches a request. Connections beyond the limit get 503 for everything except pings. */
  async #handleRequest(
    request: IncomingMessage,
    body: () => AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ): ReturnType<Dispatch> {
    if (this.#isRefused(request) && request.url?.endsWith('/_ping') !== true) {
      const message = `too many API connections (the limit is ${this.#maxConnections}): close unused connections, or try again later`;
      return { reply: json({ message }, 503) };
    }
    const connection = pacedConnection(request);
    const holding = this.#bufferBudget.hold(0, () => connection.destroy());
    try {
      const caller = await this.#callerOf(connection, request.headers.authorization);
      this.#revalidate(caller, connection, request.headers.authorization, connection, signal);
      const clock = this.#options.clock ?? systemClock;
      const isJson = request.headers['content-type']?.startsWith('application/json') === true;
      const moving = () =>
        withStallTimeout(body(), isJson ? JSON_MIN_THROUGHPUT : STREAM_MIN_THROUGHPUT, clock);
      return await this.#dispatch(rawRequest(caller, request, moving, signal, holding.grow));
    } catch (error) {
      // The error comes from identifying the caller, because `dispatch` never throws.
      const { status, message } = errorResponse(error);
      return { reply: json({ message }, status) };
    } finally {
      holding.release();
    }
  }

  async #stream(
    reply: Extract<Reply, { kind: 'stream' }>,
    request: IncomingMessage,
    response: ServerResponse,
  ): Promise<void> {
    response.writeHead(reply.status, { ...reply.headers, 'Content-Type': reply.contentType });
    response.flushHeaders();
    try {
      for await (const chunk of reply.chunks) {
        if (response.destroyed) return;
        if (chunk.length === 0 || response.write(chunk)) continue;
        const heldBytes = reply.heldBytes?.() ?? 0;
        const { release } = this.#bufferBudget.hold(heldBytes, () => response.destroy());
        await drained(response);
        release();
      }
      response.end();
    } catch (error) {
      // Close the connection without the final chunk, so that the client can detect the truncated response.
      if (!response.destroyed) {
        this.#report(request, error);
        response.destroy();
      }
    }
  }

  /**
   * Serves a hijack reply to a client that did not request an upgrade. It receives output until the connection closes,
   * but cannot send input.
   */
  async #hijackWithoutUpgrade(
    reply: Extract<Reply, { kind: 'hijack' }>,
    response: ServerResponse,
  ): Promise<void> {
    response.useChunkedEncodingByDefault = false;
    response.writeHead(200, { ...COMMON_HEADERS, 'Content-Type': RAW_STREAM, Connection: 'close' });
    response.flushHeaders();
    await reply.run({
      input: emptyStream,
      write: async (data) => {
        if (!response.destroyed && !response.write(data)) await drained(response);
      },
    });
    response.end();
  }

  #release(connection: PacedConnection): Socket {
    const socket = connection.release();
    // Ignore errors on the PacedConnection wrapper. It is destroyed with its socket, and the HTTP/2 handler reports the
    // socket's errors.
    connection.on('error', () => undefined);
    this.#upgraded.add(socket);
    socket.once('close', () => this.#upgraded.delete(socket));
    return socket;
  }

  /**
   * Upgrades the connection to HTTP/2 if the client requested it and is allowed to. Returns false if the request must
   * be handled as an ordinary one.
   */
  #serveHttp2(request: IncomingMessage, head: Buffer, caller: Caller): boolean {
    const { http2 } = this.#options;
    if (request.headers.upgrade?.toLowerCase() !== 'h2c' || this.#isRefused(request)) return false;
    const path = (request.url ?? '').replace(/^\/v\d+\.\d+(?=\/)|\?.*/gs, '');
    if (request.method !== 'POST' || http2?.serves(path) !== true) return false;
    if (!usesHosts(caller)) return false;
    const socket = this.#release(pacedConnection(request));
    this.#revalidate(caller, pacedConnection(request), request.headers.authorization, socket);
    if (head.length > 0) socket.unshift(head);
    const accept = () => {
      socket.write('HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n');
      http2.accept(path, request.headersDistinct, socket);
    };
    if (request.headers['transfer-encoding'] === undefined) accept();
    else dropEmptyBody(socket, accept);
    return true;
  }

  async #serveUpgrade(request: IncomingMessage, socket: NodeDuplex, head: Buffer): Promise<void> {
    this.#upgraded.add(socket);
    const gone = new AbortController();
    /** Whether the handler has ended its output and is still reading. */
    let isHalfClosed = false;
    let undelivered: NodeJS.Timeout | undefined;
    socket.once('close', () => {
      this.#upgraded.delete(socket);
      // After a half-close, the end of the input closes the socket, but the handler still has to deliver the queued input.
      if (isHalfClosed && socket.readableEnded)
        undelivered = setTimeout(() => gone.abort(CLIENT_GONE), UNDELIVERED_INPUT_MS).unref();
      else gone.abort(CLIENT_GONE);
    });
    socket.on('error', (error) =>
      this.#options.log.debug('hijacked connection failed', { error: error.message }),
    );
    const found = this.#callerOf(pacedConnection(request), request.headers.authorization);
    const caller = found instanceof Promise ? await found.catch(() => undefined) : found;
    // The connection has already emitted `close`, so a handler would wait for that event forever.
    if (gone.signal.aborted) return;
    if (caller !== undefined && this.#serveHttp2(request, head, caller)) return;
    pacedConnection(request).upgraded();
    const input = new SocketInput(socket, head);
    // The request body comes first. Everything after it belongs to the raw stream.
    const length = Number(request.headers['content-length'] ?? '0');
    const body = readExactly(input, length);
    const { reply, error } = await this.#handleRequest(request, () => body, gone.signal);
    if (error !== undefined) this.#report(request, error);
    if (reply.kind !== 'hijack') {
      await this.#answerRaw(reply, socket);
      return;
    }
    void this.#detectDisconnect(socket, gone.signal);
    const duplex: Duplex = {
      input: () => after(body, input),
      write: async (data) => {
        if (!socket.destroyed && !socket.write(data)) await drained(socket);
      },
      endOutput: () => {
        isHalfClosed = true;
        socket.end();
      },
    };
    try {
      if (isWebSocket(request)) {
        await serveWebSocket(request, duplex, (framed) => reply.run(framed));
      } else {
        socket.write(
          `HTTP/1.1 101 UPGRADED\r\nContent-Type: ${reply.contentType}\r\nConnection: Upgrade\r\nUpgrade: tcp\r\nApi-Version: ${API_VERSION}\r\n\r\n`,
        );
        await reply.run(duplex);
      }
    } finally {
      isHalfClosed = false;
      clearTimeout(undelivered);
      if (socket.destroyed) gone.abort(CLIENT_GONE);
      // Let the client close first. Closing with unread input resets the connection and discards output that the client
      // has not read.
      input.drop();
      socket.end(() => {
        if (socket.destroyed) return;
        const late = setTimeout(() => socket.destroy(), UNREAD_BODY_MS);
        socket.once('close', () => clearTimeout(late));
      });
    }
  }

  /**
   * Closes a hijacked connection whose client has exited, even if there is no output. A read cannot tell that from a
   * client that has only ended its input, but an empty write to a closed Unix socket fails.
   */
  async #detectDisconnect(socket: NodeDuplex, closed: AbortSignal): Promise<void> {
    const { clock = systemClock } = this.#options;
    while (!closed.aborted) {
      await sleepOrAbort(clock, DISCONNECT_CHECK_MS, closed);
      if (socket.writable && socket.writableLength === 0) socket.write(new Uint8Array());
    }
  }

  /**
   * Writes an ordinary HTTP response directly to the socket, because Node's HTTP server has released the connection.
   */
  async #answerRaw(reply: Exclude<Reply, { kind: 'hijack' }>, socket: NodeDuplex): Promise<void> {
    const isStream = reply.kind === 'stream';
    const { status, body, headers } = isStream
      ? {
          status: reply.status,
          body: Buffer.alloc(0),
          headers: { ...reply.headers, 'Content-Type': reply.contentType },
        }
      : flat(reply);
    const lines = Object.entries({ ...COMMON_HEADERS, ...headers, Connection: 'close' })
      .map(([name, value]) => `${name}: ${value}\r\n`)
      .join('');
    socket.write(`HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ''}\r\n${lines}\r\n`);
    if (isStream) {
      for await (const chunk of reply.chunks) {
        if (socket.destroyed) return;
        if (chunk.length > 0 && !socket.write(chunk)) await drained(socket);
      }
    }
    socket.end(body, () => socket.destroy());
  }

  #report(request: IncomingMessage, error: unknown): void {
    this.#options.log.warn('request failed', {
      method: request.method,
      url: request.url,
      error: messageOf(error),
    });
  }
}

async function* emptyStream(): AsyncGenerator<Uint8Array> {
  yield* [];
}

/** Skips the empty chunked body that dockerode sends before it starts HTTP/2. */
function dropEmptyBody(socket: Socket, onDone: () => void): void {
  const check = () => {
    const found: Buffer | null = socket.read(EMPTY_BODY.length);
    if (found === null) return;
    socket.off('readable', check);
    if (!found.equals(EMPTY_BODY)) socket.unshift(found);
    onDone();
  };
  socket.on('readable', check);
}

/**
 * Yields `input` after discarding the unread request body. dockerode sends a body with attach requests, which do not
 * use one.
 */
async function* after(
  body: AsyncIterable<Uint8Array>,
  input: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  for await (const _ of body);
  yield* input;
}

/** The cast is safe because `#paceConnections` wraps every connection. */
function pacedConnection(request: IncomingMessage): PacedConnection {
  return request.socket as unknown as PacedConnection;
}

function rawRequest(
  caller: Caller,
  request: IncomingMessage,
  body: () => AsyncIterable<Uint8Array>,
  signal: AbortSignal,
  hold: (bytes: number) => void,
): RawRequest {
  const { socket } = request;
  const headers: Record<string, string | undefined> = {};
  for (const [name, value] of Object.entries(request.headers)) {
    headers[name] = Array.isArray(value) ? value[0] : value;
  }
  return {
    caller,
    method: request.method ?? 'GET',
    target: request.url ?? '/',
    headers,
    body,
    completeBody: () =>
      request.complete ? (request.read(request.readableLength) ?? undefined) : undefined,
    signal,
    hold,
    disconnect: () => socket.destroy(),
  };
}

/** Returns the status, headers and complete body of a non-streaming reply. */
function flat(reply: Exclude<Reply, { kind: 'stream' | 'hijack' }>): {
  status: number;
  body: Buffer;
  headers: Record<string, string | number>;
} {
  switch (reply.kind) {
    case 'json': {
      const body = Buffer.from(`${JSON.stringify(reply.body)}\n`);
      const headers = {
        ...reply.headers,
        'Content-Type': 'application/json',
        'Content-Length': body.length,
      };
      return { status: reply.status, body, headers };
    }
    case 'text': {
      const body = typeof reply.body === 'string' ? Buffer.from(reply.body) : reply.body;
      const headers = {
        ...reply.headers,
        'Content-Type': reply.contentType,
        'Content-Length': body.length,
      };
      return { status: reply.status, body, headers };
    }
    default: {
      // 204 and 304 responses have neither a body nor a Content-Length.
      const hasLength = reply.status !== 204 && reply.status !== 304;
      const headers = { ...reply.headers, ...(hasLength && { 'Content-Length': 0 }) };
      return { status: reply.status, body: Buffer.alloc(0), headers };
    }
  }
}

/**
 * Discards the unread part of a request's body after the response was sent, because many clients read the response only
 * after they have sent everything. Closes the connection if the client does not finish in time.
 */
function discardBody(request: IncomingMessage, connection: PacedConnection, clock: Clock): void {
  if (request.complete || connection.destroyed) return;
  const timer = clock.after(UNREAD_BODY_MS, () => connection.destroy());
  const stop = () => {
    timer.cancel();
    connection.off('close', stop);
  };
  request.once('end', stop);
  connection.once('close', stop);
  // resume() has no effect while an abandoned iterator still listens for 'readable'.
  const discard = () => {
    while (request.read() !== null);
  };
  request.on('readable', discard);
  discard();
}

async function removeStaleSocket(path: string): Promise<void> {
  if (await acceptsConnections(path)) {
    throw new ShoalError('already-exists', `another daemon is listening on ${path}: stop it first`);
  }
  await unlink(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw error;
  });
}
