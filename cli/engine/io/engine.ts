import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { connect, type Socket } from 'node:net';
import { createInterface } from 'node:readline';
import { Readable } from 'node:stream';
import {
  type HttpRequest,
  type HttpResponse,
  readLimited,
  sendRequest,
} from '../../../shared/io/http-request.ts';
import { exactInteger, parseExactJson } from '../../../shared/json/integers.ts';
import { imageOfCall } from '../registry-login.ts';

/**
 * The API version prefix for requests to Shoal. Requests to Docker daemons omit the prefix, so that they use the
 * daemon's newest API version.
 */
const API = '/v1.44';
const MULTIPLEXED_STREAM = 'application/vnd.docker.multiplexed-stream';

/** A hijacked HTTP connection that carries the streams of a process. */
export type HijackedConnection = Readonly<{
  socket: Socket;
  /** Whether the output uses Docker's multiplexed stream format, which separates stdout from stderr. */
  isFramed: boolean;
}>;

/** An error response from the daemon. */
export class EngineError extends Error {
  readonly status: number;
  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

/** No daemon is listening at the address. */
export class NoDaemonError extends Error {}

/** An Engine API client that connects over a Unix socket, or over unencrypted TCP for a local daemon. */
export class Engine {
  readonly #url: string;
  readonly #target: { socketPath: string } | { host: string; port: number };

  readonly #staleReads: boolean;
  #loginOf: ((image: string) => Promise<string | undefined>) | undefined;
  readonly #api: string;

  /**
   * `url` must be `unix:///path` or `tcp://host:port`. With `staleReads`, the local manager can serve `get` requests
   * without a leader. `api` is the prefix for every request path.
   */
  constructor(url: string, staleReads = false, api = API) {
    this.#url = url;
    this.#api = api;
    this.#staleReads = staleReads;
    const socket = /^unix:\/\/(\/.*)$/.exec(url)?.[1];
    const tcp = /^tcp:\/\/([^:/]+):(\d+)$/.exec(url);
    if (socket !== undefined) this.#target = { socketPath: socket };
    else if (tcp?.[1] !== undefined) this.#target = { host: tcp[1], port: Number(tcp[2]) };
    else
      throw new Error(`invalid daemon address "${url}": expected unix:///path or tcp://host:port`);
  }

  /** Makes later requests that refer to an image include the credentials for its registry. */
  useLogins(loginOf: (image: string) => Promise<string | undefined>): void {
    this.#loginOf = loginOf;
  }

  async get<T>(path: string, filters?: Readonly<Record<string, readonly string[]>>): Promise<T> {
    const query = [
      ...(filters === undefined ? [] : [`filters=${encodeURIComponent(JSON.stringify(filters))}`]),
      ...(this.#staleReads ? ['stale=1'] : []),
    ].join('&');
    const mark = query === '' ? '' : path.includes('?') ? '&' : '?';
    return (await this.#json('GET', `${path}${mark}${query}`)) as T;
  }

  /**
   * Reads an object that will be modified and sent back to the daemon. Integers beyond 2^53 are kept exact as opaque
   * values, which can only be serialized with `JSON.stringify`.
   */
  async getForUpdate<T>(path: string): Promise<T> {
    const text = await readAll(await this.#send('GET', path, {}, undefined));
    return parseExactJson(text, exactInteger) as T;
  }

  async post<T>(path: string, body?: unknown): Promise<T> {
    return (await this.#json('POST', path, body)) as T;
  }

  async put(path: string, body: unknown): Promise<void> {
    await this.#json('PUT', path, body);
  }

  async remove(path: string): Promise<void> {
    await this.#json('DELETE', path);
  }

  /** Uploads a tar archive and returns the response body. */
  async upload(path: string, body: Readable): Promise<string> {
    const response = await this.#send('POST', path, { 'content-type': 'application/x-tar' }, body);
    return readAll(response);
  }

  /** Uploads a tar archive and yields the lines of the response as they arrive. */
  async *uploadLines(
    path: string,
    body: Readable,
    headers: Readonly<Record<string, string>> = {},
  ): AsyncGenerator<string> {
    const all = { ...headers, 'content-type': 'application/x-tar' };
    const response = await this.#send('POST', path, all, body);
    for await (const line of createInterface({ input: response })) if (line !== '') yield line;
  }

  /** Streams a request body and returns the response body. */
  async send(path: string, body: AsyncIterable<Uint8Array>, contentType: string): Promise<string> {
    const headers = { 'content-type': contentType };
    return readAll(await this.#send('POST', path, headers, Readable.from(body)));
  }

  /** Extracts a tar archive into a directory of a container. */
  async putFiles(path: string, tar: Readable): Promise<void> {
    await readAll(await this.#send('PUT', path, { 'content-type': 'application/x-tar' }, tar));
  }

  /** Sends a HEAD request and returns one header of the response. */
  async header(path: string, name: string): Promise<string> {
    const response = await this.#send('HEAD', path, {});
    response.resume(); // An unconsumed response would keep the process alive.
    return String(response.headers[name] ?? '');
  }

  /** Sends a GET request and returns the response as a stream. */
  stream(path: string): Promise<IncomingMessage> {
    return this.#send('GET', path, {});
  }

  /** Sends a POST request with a JSON body and returns the response as a stream. */
  postStream(path: string, body: unknown): Promise<IncomingMessage> {
    const headers = { 'content-type': 'application/json' };
    return this.#send('POST', path, headers, JSON.stringify(body));
  }

  /** Opens a raw connection to the daemon. */
  async connect(): Promise<Socket> {
    const socket = connect(
      'socketPath' in this.#target ? { path: this.#target.socketPath } : this.#target,
    );
    await once(socket, 'connect');
    return socket;
  }

  /**
   * Sends a request and upgrades its connection to a bidirectional byte stream. Throws an EngineError if the daemon
   * rejects the request.
   */
  async join(method: 'GET' | 'POST', path: string, body?: unknown): Promise<HijackedConnection> {
    const text = body === undefined ? '' : JSON.stringify(body);
    const headers = {
      connection: 'Upgrade',
      upgrade: 'tcp',
      'content-length': String(Buffer.byteLength(text)),
      ...(text !== '' && { 'content-type': 'application/json' }),
    };
    const response = await this.#request(method, path, { headers, body: text, allowUpgrade: true });
    if (response.upgraded === undefined) {
      throw new EngineError(response.status, messageIn(await readAll(response.body)));
    }
    const isFramed = response.headers['content-type'] === MULTIPLEXED_STREAM;
    return { socket: response.upgraded, isFramed };
  }

  /** Forwards a request and returns the response unchanged, even if it has an error status. */
  async forward(
    method: string,
    path: string,
    body: Readable | undefined,
    signal: AbortSignal,
  ): Promise<IncomingMessage> {
    const headers = body === undefined ? {} : { 'content-type': 'application/json' };
    return (await this.#request(method, path, { headers, body, signal })).body;
  }

  async #json(method: string, path: string, body?: unknown): Promise<unknown> {
    const text = body === undefined ? undefined : JSON.stringify(body);
    const headers =
      text === undefined
        ? {}
        : { 'content-type': 'application/json', 'content-length': String(Buffer.byteLength(text)) };
    const image = this.#loginOf && imageOfCall(path, body);
    const login = image === undefined ? undefined : await this.#loginOf?.(image);
    const all = { ...headers, ...(login !== undefined && { 'x-registry-auth': login }) };
    const answer = await readAll(await this.#send(method, path, all, text));
    return answer === '' ? undefined : JSON.parse(answer);
  }

  async #send(
    method: string,
    path: string,
    headers: Readonly<Record<string, string>>,
    body?: string | Readable,
  ): Promise<IncomingMessage> {
    const { status, body: response } = await this.#request(method, path, { headers, body });
    if (status < 400) return response;
    const message = messageIn(await readAll(response));
    if (typeof body === 'object' && !body.readableEnded) {
      // Abort the upload. The daemon will not read the rest, and sending it would keep the process alive.
      body.destroy();
      response.socket.destroy();
    }
    throw new EngineError(status, message);
  }

  async #request(method: string, path: string, request: HttpRequest): Promise<HttpResponse> {
    try {
      return await sendRequest({
        ...this.#target,
        method,
        path: `${this.#api}${path}`,
        ...request,
      });
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code !== 'ENOENT' && code !== 'ECONNREFUSED') throw error;
      throw new NoDaemonError(
        `cannot connect to the daemon at ${this.#url}: is shoald running? To use another daemon, set --host or DOCKER_HOST`,
      );
    }
  }
}

async function readAll(response: IncomingMessage): Promise<string> {
  return (await readLimited(response, Number.POSITIVE_INFINITY)).toString().trim();
}

function messageIn(text: string): string {
  try {
    const { message } = JSON.parse(text) as { message?: string };
    // Strip the `rpc error` prefix, which the daemon adds only because Docker's clients match on it.
    return (message ?? text).replace(/^rpc error: code = \w+ desc = /, '');
  } catch {
    // The body is not JSON, so use it as the message.
    return text;
  }
}
