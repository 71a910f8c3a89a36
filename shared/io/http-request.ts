// The HTTP request primitive that all clients use. It applies no policy: it does not follow redirects, use a proxy,
// check addresses or add headers. Its errors never contain the URL or a header, because either can hold a secret.
import type { Agent, IncomingHttpHeaders, IncomingMessage, OutgoingHttpHeaders } from 'node:http';
import type { AgentOptions } from 'node:https';
import type { Socket } from 'node:net';
import { Readable, type Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import type { ConnectionOptions } from 'node:tls';
import type { Clock } from '../clock.ts';

/** Describes how to reach a server. Set `url`, `host` and `port`, `socketPath`, or `createConnection`. */
export type HttpRoute = Readonly<{
  url?: URL;
  host?: string;
  port?: number;
  socketPath?: string;
  createConnection?: () => Socket;
  /** Whether to use HTTPS. It must agree with `url` and `agent`. */
  secure?: boolean;
  tls?: Omit<ConnectionOptions, 'host' | 'port' | 'path' | 'timeout'>;
  /** The connection pool. With `false`, the request has its own connection. The default is Node's global pool. */
  agent?: Agent | false;
}>;

export type HttpTimeouts = Readonly<{
  /**
   * Timeout for the response headers. If the request body is a function, the timeout starts when the upload is
   * complete.
   */
  responseMs: number;
  /**
   * Maximum time without progress while the response body is received, or while a request body that is given as a
   * function is sent.
   */
  idleMs: number;
}>;

export type HttpRequest = HttpRoute &
  Readonly<{
    method?: string;
    /** The request target. It overrides the path and query string of `url`. */
    path?: string;
    headers?: OutgoingHttpHeaders;
    /**
     * The request body. If it is a function, its iterator is closed when the request fails or the server responds
     * early. If it is a stream, it is left open, so that a caller that forwards a request can still respond to its own
     * client.
     */
    body?: string | Uint8Array | Readable | (() => AsyncIterable<Uint8Array>) | undefined;
    /** Cancels the request and the transfer of the response body. */
    signal?: AbortSignal | undefined;
    timeouts?: HttpTimeouts;
    /**
     * Sends `Expect: 100-continue`, and delays a body that is a function until the server accepts the request, or for
     * at most this time. A server that rejects a large body while it arrives can reset the connection, which loses the response.
     */
    continueWithinMs?: number | undefined;
    /** Accepts a `101 Switching Protocols` response. */
    allowUpgrade?: boolean;
    /** Repeats the request once if the server closed a keep-alive connection just as it was reused. */
    retryStaleConnection?: boolean;
  }>;

export type HttpResponse = Readonly<{
  status: number;
  headers: IncomingHttpHeaders;
  /** The caller must read, resume or destroy the body to release the connection. */
  body: IncomingMessage;
  /** The raw connection, if the server switched protocols. */
  upgraded?: Socket;
}>;

export type BufferedResponse = Readonly<{ status: number; text: string }>;

/** A request exceeded one of its limits. Network and TLS errors are passed on unchanged, with Node's `code`. */
export class HttpLimitError extends Error {
  override readonly name = 'HttpLimitError';
  readonly limit: 'time' | 'size';
  constructor(limit: 'time' | 'size', message: string) {
    super(message);
    this.limit = limit;
  }
}

/** Size of one write. It is small so that a slow connection is not mistaken for a stalled one. */
const WRITE_BYTES = 64 << 10;
const MIB = 1 << 20;

/**
 * Sends a request and resolves when the response headers have arrived. Rejects with the signal's reason, an
 * HttpLimitError, the error of the request body, or Node's error.
 */
export function sendRequest(request: HttpRequest): Promise<HttpResponse> {
  const { url, secure, tls, body, timeouts, allowUpgrade, retryStaleConnection, signal, ...rest } =
    request;
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    const { continueWithinMs, ...given } = rest;
    // Only TLS needs a server name. To derive one, Node compiles a large regular expression for IPv6 addresses.
    const options = {
      ...(!secure && { servername: '' }),
      ...tls,
      ...given,
      ...(signal && { signal }),
    };
    if (continueWithinMs !== undefined)
      options.headers = { ...options.headers, expect: '100-continue' };
    const http = httpModule(secure);
    const outgoing = url === undefined ? http.request(options) : http.request(url, options);
    const watchdog = new Watchdog(outgoing, timeouts);
    let isSettled = false;
    const settle = () => {
      isSettled = true;
      watchdog.stop();
      signal?.removeEventListener('abort', fail);
    };
    const fail = (error: unknown) => {
      settle();
      reject(signal?.aborted ? signal.reason : error);
    };
    // Node reports an aborted request only after it has connected, so handle the abort here too.
    signal?.addEventListener('abort', fail, { once: true });
    outgoing.on('error', (error: NodeJS.ErrnoException) => {
      const isStale = !isSettled && outgoing.reusedSocket && error.code === 'ECONNRESET';
      if (!isStale || !retryStaleConnection) return fail(error);
      settle();
      resolve(sendRequest({ ...request, retryStaleConnection: false }));
    });
    outgoing.once('response', (incoming) => {
      settle();
      if (typeof body === 'function') {
        // If the server responds before the request body is complete, do not send the rest.
        incoming.once('end', () => !outgoing.writableEnded && outgoing.destroy());
      }
      if (timeouts !== undefined) {
        const { idleMs } = timeouts;
        // If the response body stalls, the timeout error is thrown in the code that reads the body.
        outgoing.setTimeout(idleMs, () => incoming.destroy(stalled('received', idleMs)));
      }
      resolve(responseOf(incoming));
    });
    if (allowUpgrade) {
      outgoing.once('upgrade', (incoming, socket, head) => {
        settle();
        if (head.length > 0) socket.unshift(head);
        resolve({ ...responseOf(incoming), upgraded: socket });
      });
    }

    if (typeof body === 'function') {
      watchdog.expectUpload();
      const upload = () => {
        if (!isSettled)
          pipeline(Readable.from(watchedChunks(body, watchdog)), outgoing).catch(fail);
      };
      if (continueWithinMs === undefined) upload();
      else afterContinue(outgoing, continueWithinMs, upload);
      return;
    }
    watchdog.expectResponse();
    if (body instanceof Readable)
      body.on('error', (error) => outgoing.destroy(error)).pipe(outgoing);
    else outgoing.end(body);
  });
}

/** Sends a request and reads the whole response as UTF-8 text. Fails like `sendRequest` and `readLimited`. */
export async function fetchText(request: HttpRequest, maxBytes: number): Promise<BufferedResponse> {
  const { status, body } = await sendRequest(request);
  try {
    return { status, text: (await readLimited(body, maxBytes)).toString() };
  } catch (error) {
    request.signal?.throwIfAborted();
    throw error;
  }
}

/** Reads a body into memory. If the body exceeds `maxBytes`, closes its connection and throws an HttpLimitError. */
export async function readLimited(body: AsyncIterable<Buffer>, maxBytes: number): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let length = 0;
  for await (const chunk of body) {
    length += chunk.length;
    if (length > maxBytes) {
      const size = maxBytes % MIB === 0 ? `${maxBytes / MIB} MiB` : `${maxBytes} bytes`;
      // Leaving the loop destroys the stream.
      throw new HttpLimitError('size', `the response is larger than ${size}`);
    }
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

/** Limits the total duration of `work`, which must stop when its signal aborts. Throws an HttpLimitError on timeout. */
export async function withDeadline<T>(
  clock: Clock,
  timeoutMs: number,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const deadline = new AbortController();
  const timer = clock.after(timeoutMs, () => deadline.abort(noResponse(timeoutMs)));
  try {
    return await work(deadline.signal);
  } catch (error) {
    deadline.signal.throwIfAborted();
    throw error;
  } finally {
    timer.cancel();
  }
}

/** Creates a connection pool for HTTP, or for HTTPS if `secure` is set. */
export function createAgent(secure: boolean, options: AgentOptions): Agent {
  return new (httpModule(secure).Agent)(options);
}

/** Loads a module on first use. An `import` would evaluate all exports, which loads fetch and WebSocket (1 MiB). */
function httpModule(secure = false) {
  return secure ? process.getBuiltinModule('node:https') : process.getBuiltinModule('node:http');
}

function responseOf(body: IncomingMessage): HttpResponse {
  return { status: body.statusCode ?? 0, headers: body.headers, body };
}

async function* watchedChunks(
  body: () => AsyncIterable<Uint8Array>,
  watchdog: Watchdog,
): AsyncGenerator<Uint8Array> {
  for await (const chunk of body()) {
    for (let offset = 0; offset < chunk.length; offset += WRITE_BYTES) {
      yield chunk.subarray(offset, offset + WRITE_BYTES);
      watchdog.recordProgress();
    }
  }
  watchdog.expectResponse();
}

/** Calls `upload` once, after the response `100 Continue` or after the timeout. */
function afterContinue(request: Writable, timeoutMs: number, upload: () => void): void {
  const start = () => {
    clearTimeout(timer);
    request.off('continue', start);
    upload();
  };
  const timer = setTimeout(start, timeoutMs);
  request.once('continue', start).once('close', () => clearTimeout(timer));
}

/** Destroys a request whose upload stalls or whose response does not start in time. */
class Watchdog {
  readonly #request: Writable;
  /** The timeouts to enforce. Undefined if the request has none, and after `stop`. */
  #timeouts: HttpTimeouts | undefined;
  #timer: NodeJS.Timeout | undefined;

  constructor(request: Writable, timeouts: HttpTimeouts | undefined) {
    this.#request = request;
    this.#timeouts = timeouts;
  }

  expectUpload(): void {
    this.#start(this.#timeouts?.idleMs, (ms) => stalled('sent', ms));
  }

  expectResponse(): void {
    this.#start(this.#timeouts?.responseMs, noResponse);
  }

  recordProgress(): void {
    this.#timer?.refresh();
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#timeouts = undefined;
  }

  #start(timeoutMs: number | undefined, errorOf: (timeoutMs: number) => Error): void {
    if (timeoutMs === undefined) return;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#request.destroy(errorOf(timeoutMs)), timeoutMs);
  }
}

function noResponse(timeoutMs: number): HttpLimitError {
  return new HttpLimitError('time', `no response within ${timeoutMs / 1_000} s`);
}

function stalled(direction: 'sent' | 'received', idleMs: number): HttpLimitError {
  return new HttpLimitError('time', `no data was ${direction} for ${idleMs / 1_000} s`);
}
