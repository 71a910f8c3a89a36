import type { IncomingMessage } from 'node:http';
import { createInterface } from 'node:readline';
import { type Duplex, Readable } from 'node:stream';
import {
  type HttpRequest,
  type HttpResponse,
  readLimited,
  sendRequest,
} from '../../../shared/io/http-request.ts';
import { exactInteger, parseExactJson } from '../../../shared/json/integers.ts';
import { imageOfCall } from '../registry-login.ts';
import { ConnectionLostError } from './connection.ts';
import { Connector } from './connector.ts';

/**
 * The API version prefix for requests to Shoal. Requests to Docker daemons omit the prefix, so that they use the
 * daemon's newest API version.
 */
const API = '/v1.44';
const MULTIPLEXED_STREAM = 'application/vnd.docker.multiplexed-stream';

/** A hijacked HTTP connection that carries the streams of a process. */
export type HijackedConnection = Readonly<{
  socket: Duplex;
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

/** An Engine API client. */
export class Engine {
  readonly #connector: Connector;
  readonly #staleReads: boolean;
  #loginOf: ((image: string) => Promise<string | undefined>) | undefined;
  readonly #api: string;

  /**
   * `daemon` is a connector, or an address such as `unix:///path` or `ssh://host`. With `staleReads`, the manager can
   * serve `get` requests without a leader. `api` is the prefix for every request path.
   */
  constructor(daemon: string | Connector, staleReads = false, api = API) {
    this.#connector =
      typeof daemon === 'string' ? new Connector(() => ({ addresses: [daemon] })) : daemon;
    this.#api = api;
    this.#staleReads = staleReads;
  }

  /** The address of the daemon. */
  get url(): string {
    return this.#connector.url;
  }

  /** The name of the context that selects the daemon, if any. */
  get context(): string | undefined {
    return this.#connector.destination.context;
  }

  /** Whether the daemon is on another machine. */
  get isRemote(): boolean {
    return this.#connector.isRemote;
  }

  /** Returns a client for another daemon of the cluster, with the same TLS settings. */
  withAddress(address: string): Engine {
    return new Engine(this.#connector.withAddress(address), this.#staleReads, this.#api);
  }

  /** Makes later requests that refer to an image include the credentials for its registry. */
  useLogins(loginOf: (image: string) => Promise<string | undefined>): void {
    this.#loginOf = loginOf;
  }

  /** Returns the credentials for an image's registry, if `useLogins` was called. */
  async loginFor(image: string): Promise<string | undefined> {
    return this.#loginOf?.(image);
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
    const all = { 'content-type': 'application/x-tar', ...headers };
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

  /** Streams the JSON list of the backups in a directory of the daemon's host, or with `name`, one of them. */
  async serverBackups(directory: string, name?: string): Promise<Readable> {
    const connection = await this.#connector.connection();
    if (connection.readBackups !== undefined) return connection.readBackups(directory, name);
    throw new Error(
      `the backups are in the directory ${directory} on the managers, which cannot be read through ${this.url}: use an ssh:// address, or copy them to this machine and use --from`,
    );
  }

  /** Opens a raw connection to the daemon and writes a GET request. The caller reads the response. */
  async connect(target: string, headers: Readonly<Record<string, string>>): Promise<Duplex> {
    const connection = await this.#connector.connection();
    const all = Object.entries({ host: 'shoal', ...headers, ...connection.headers });
    const lines = all.map(([name, value]) => `${name}: ${value}\r\n`).join('');
    const socket = await connection.dial();
    socket.write(`GET ${connection.pathPrefix ?? ''}${target} HTTP/1.1\r\n${lines}\r\n`);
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
    const connection = await this.#connector.connection();
    const response = await sendRequest({
      ...connection.route,
      method,
      path: `${connection.pathPrefix ?? ''}${this.#api}${path}`,
      ...request,
      headers: { ...request.headers, ...connection.headers },
    }).catch((error: unknown) => {
      throw connection.explain(error);
    });
    if (response.upgraded === undefined) reportLoss(response.body);
    return response;
  }
}

/** Makes an incomplete body fail with the reason for a lost connection. Node's own error is only "aborted". */
function reportLoss(body: IncomingMessage): void {
  const { socket } = body;
  const fail = (error: Error) => {
    if (error instanceof ConnectionLostError && !body.complete) body.destroy(error);
  };
  socket.prependListener('error', fail);
  body.once('close', () => socket.off('error', fail));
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
