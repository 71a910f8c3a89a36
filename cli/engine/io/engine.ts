import type { IncomingMessage } from 'node:http';
import { createInterface } from 'node:readline';
import { type Duplex, Readable } from 'node:stream';
import {
  type Checked,
  checked,
  TIMED_OUT,
  UNSUPPORTED,
  unchecked,
} from '../../../shared/checked.ts';
import type { StringMap } from '../../../shared/docker/api/common.ts';
import {
  CLUSTER_HEADER,
  MISDIRECTED,
  VERSION_HEADER,
} from '../../../shared/docker/api/identity.ts';
import { messageOf } from '../../../shared/errors.ts';
import {
  type HttpRequest,
  type HttpResponse,
  readLimited,
  sendRequest,
} from '../../../shared/io/http-request.ts';
import { systemClock } from '../../../shared/io/system.ts';
import { exactInteger, parseExactJson } from '../../../shared/json/integers.ts';
import type { ReasonJson } from '../../../shared/reasons/encoding.ts';
import { isOutsideError } from '../../../shared/reasons/outside.ts';
import { SHOAL_VERSION } from '../../../shared/version.ts';
import { type ClusterTie, OtherClusterError } from '../cluster-tie.ts';
import { imageOfCall } from '../registry-login.ts';
import {
  type Connection,
  ConnectionLostError,
  DaemonGoneError,
  NoDaemonError,
} from './connection.ts';
import { Connector } from './connector.ts';
import { checkBeforeWrite, checkResponse } from './daemon-version.ts';
import { untilSilent } from './liveness.ts';

/**
 * The API version prefix for requests to Shoal. Requests to Docker daemons omit the prefix, so that they use the
 * daemon's newest API version.
 */
const API = '/v1.44';
const MULTIPLEXED_STREAM = 'application/vnd.docker.multiplexed-stream';
/** The requests whose server errors can come from a registry or from another node, instead of the managers. */
const RELAYED =
  /^\/((service-images\/)?build|distribution|images|nodes\/[^/]+\/(?!update)|containers\/[^/]+\/(written|hidden)-files)/;
const NETWORK_CODES = ['ECONNRESET', 'EPIPE', 'ETIMEDOUT', 'EHOSTUNREACH', 'ENETUNREACH'];
/** Number of failed pings that end a request which is not repeated. They take 45 s, like the keepalives of ssh. */
const MAX_MISSED_PINGS = 3;
/** TCP keepalives detect a host that has restarted, and therefore responds to pings on new connections. */
const KEEPALIVE_MS = 30_000;

/** Sends a request with a JSON response, and can repeat it. Returns the response body, if there is one. */
export type RequestRetry = (
  method: string,
  path: string,
  send: () => Promise<string>,
  signal: AbortSignal | undefined,
) => Promise<string | undefined>;

/** A hijacked HTTP connection that carries the streams of a process. */
export type HijackedConnection = Readonly<{
  socket: Duplex;
  /** Whether the output uses Docker's multiplexed stream format, which separates stdout from stderr. */
  isFramed: boolean;
}>;

/** An error response from the daemon. */
export class EngineError extends Error {
  readonly status: number;
  /** Whether the managers were unavailable, so that the same request can succeed later. */
  readonly isOutage: boolean;
  /** The field of the response that `requestReason` reads. */
  readonly Reason: ReasonJson | undefined;
  constructor(status: number, message: string, isOutage = status === 503, reason?: ReasonJson) {
    super(message);
    this.Reason = reason;
    this.status = status;
    this.isOutage = isOutage;
  }
}

export function isNotFound(error: unknown): error is EngineError {
  return error instanceof EngineError && error.status === 404;
}

/** Reports whether the daemon has no route for the request, which means that its version is older than the client's. */
function isUnknownRoute(error: unknown): boolean {
  return isNotFound(error) && isOutsideError('no-route', error.message);
}

/** The daemon is not a manager, and the command has no other one to use. */
export class NotManagerError extends EngineError {}

/** An Engine API client. */
export class Engine {
  readonly #connector: Connector;
  readonly #staleReads: boolean;
  #storedLogins: StringMap = {};
  #loginOf: ((image: string) => Promise<string | undefined>) | undefined;
  readonly #api: string;
  #retry: RequestRetry | undefined;
  #retriesOnHost = false;
  #signal: AbortSignal | undefined;
  #hasResponded = false;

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

  /** Returns the context's stored information about its cluster, if the command uses a context. */
  get tie(): ClusterTie | undefined {
    return this.#connector.destination.guard?.tie;
  }

  /** Whether the daemon is on another machine. */
  get isRemote(): boolean {
    return this.#connector.isRemote;
  }

  /** The signal of `cancelOn`, for the work that a command does besides its requests. */
  get signal(): AbortSignal | undefined {
    return this.#signal;
  }

  /** Returns a client for another daemon of the cluster, with the same settings. It can fail over to `others`. */
  withAddress(address: string, others: readonly string[] = []): Engine {
    const connector = this.#connector.withAddresses([address, ...others]);
    const engine = new Engine(connector, this.#staleReads, this.#api);
    engine.#retry = this.#retry;
    engine.#signal = this.#signal;
    return engine;
  }

  /** Lets later requests reach the cluster that the command has just created or restored on the daemon. */
  adoptCluster(): Promise<void> {
    return this.#connector.adoptCluster();
  }

  /** Lets later requests go to another manager of the context. */
  allowFailover(): void {
    this.#connector.allowFailover();
  }

  /** Sends later requests with a JSON response through `retry`. Requests for one host are included only with `onHost`. */
  useRetries(retry: RequestRetry, onHost = false): void {
    this.#retry = retry;
    this.#retriesOnHost = onHost;
  }

  /** Makes later requests, and their responses, fail with the signal's reason as soon as it aborts. */
  cancelOn(signal: AbortSignal): void {
    this.#signal = signal;
  }

  /** Makes later requests that refer to an image include the credentials for its registry. */
  useLogins(loginOf: (image: string) => Promise<string | undefined>, stored: StringMap = {}): void {
    this.#loginOf = loginOf;
    this.#storedLogins = stored;
  }

  /** The logins from the values of the stack that is being deployed. Its builds use them too. */
  get storedLogins(): StringMap {
    return this.#storedLogins;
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

  /** Sends a GET request with the given registry credentials or with none, regardless of `useLogins`. */
  async getWithLogin(path: string, login: string | undefined): Promise<unknown> {
    const headers = login === undefined ? {} : { 'x-registry-auth': login };
    return JSON.parse(await this.#text('GET', path, headers));
  }

  /**
   * Reads something that the command can do without, such as a search on another node. The request is not repeated, and ends
   * at `deadline`. There is no result then, or if the daemon has refused it or is unreachable.
   */
  async tryGet<T>(path: string, deadline: AbortSignal): Promise<Checked<T>> {
    try {
      const { status, body } = await this.#request('GET', path, { signal: deadline });
      const text = await readAll(body);
      if (status < 400) return checked(JSON.parse(text) as T);
      const error = errorOf(path, status, text, true);
      return isUnknownRoute(error) ? UNSUPPORTED : unchecked(error.message);
    } catch (error) {
      const isUnreachable =
        error instanceof ConnectionLostError || error instanceof DaemonGoneError;
      if (deadline.aborted) return TIMED_OUT;
      if (isUnreachable) return unchecked(error.message);
      throw error;
    }
  }

  /**
   * Reads an object that will be modified and sent back to the daemon. Integers beyond 2^53 are kept exact as opaque
   * values, which can only be serialized with `JSON.stringify`.
   */
  async getForUpdate<T>(path: string): Promise<T> {
    const text = await this.#text('GET', path, {});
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
    const all = Object.entries({ host: 'shoal', ...headers, ...this.#headersOf(connection) });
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
      throw errorOf(
        path,
        response.status,
        await readAll(response.body),
        this.#connector.canFailOver,
      );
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
    const answer = await this.#text(method, path, all, text);
    return answer === '' ? undefined : JSON.parse(answer);
  }

  async #text(
    method: string,
    path: string,
    headers: Readonly<Record<string, string>>,
    body?: string,
  ): Promise<string> {
    const send = async (maxMisses?: number) =>
      readAll(await this.#send(method, path, headers, body, maxMisses));
    const isExempt = this.#connector.isForOneHost && !this.#retriesOnHost;
    if (this.#retry === undefined || isExempt) return send();
    // A request that is repeated can give up after one missed ping.
    return (await this.#retry(method, path, () => send(1), this.#signal)) ?? '';
  }

  async #send(
    method: string,
    path: string,
    headers: Readonly<Record<string, string>>,
    body?: string | Readable,
    maxMisses?: number,
  ): Promise<IncomingMessage> {
    const answer = await this.#request(method, path, { headers, body }, maxMisses);
    const { status, body: response, connection } = answer;
    if (status < 400) return response;
    const error = errorOf(path, status, await readAll(response), this.#connector.canFailOver);
    if (error.isOutage) this.#connector.reportFailure(connection);
    if (typeof body === 'object' && !body.readableEnded) {
      // Abort the upload. The daemon will not read the rest, and sending it would keep the process alive.
      body.destroy();
      response.socket.destroy();
    }
    throw error;
  }

  async #request(
    method: string,
    path: string,
    request: HttpRequest,
    maxMisses = MAX_MISSED_PINGS,
  ): Promise<HttpResponse & Readonly<{ connection: Connection }>> {
    this.#signal?.throwIfAborted();
    const connection = await this.#connector.connection().catch((error: unknown) => {
      throw this.#afterContact(error);
    });
    const { url } = this;
    const isShoal = this.#api === API;
    if (isShoal && method !== 'GET' && method !== 'HEAD') await checkBeforeWrite(url, connection);
    const [silent, ended] = [new AbortController(), new AbortController()];
    void untilSilent(connection, maxMisses, systemClock, ended.signal).then((isSilent) => {
      if (!isSilent) return;
      const remedy = 'check that its host is running and reachable';
      silent.abort(
        new ConnectionLostError(`the daemon at ${url} has stopped responding: ${remedy}`),
      );
      connection.close();
    });
    const cancel = AbortSignal.any([silent.signal, ...(this.#signal ? [this.#signal] : [])]);
    let response: HttpResponse;
    try {
      response = await sendRequest({
        ...connection.route,
        method,
        path: `${connection.pathPrefix ?? ''}${this.#api}${path}`,
        ...request,
        headers: {
          ...request.headers,
          ...this.#headersOf(connection),
          ...(isShoal && { [VERSION_HEADER]: SHOAL_VERSION }),
        },
        signal: request.signal ? AbortSignal.any([cancel, request.signal]) : cancel,
      });
      const { upgraded, body } = response;
      const cluster = String(response.headers[CLUSTER_HEADER] ?? '');
      const { guard } = this.#connector.destination;
      const refusal = response.status === MISDIRECTED && guard?.refusal(url, cluster);
      if (refusal) {
        body.destroy();
        connection.close();
        throw refusal;
      }
      this.#hasResponded = true;
      // A stream through ssh is not a TCP socket.
      (upgraded ?? body.socket).setKeepAlive?.(true, KEEPALIVE_MS);
      if (upgraded !== undefined) ended.abort();
      else reportLoss(body, url, cancel, () => ended.abort());
    } catch (error) {
      ended.abort();
      if (error instanceof OtherClusterError) throw this.#refused(error, url);
      throw this.#explain(error, connection, url);
    }
    if (isShoal) await checkResponse(url, connection, { method, path }, response);
    return { ...response, connection };
  }

  #headersOf(connection: Connection): Readonly<Record<string, string>> {
    return { ...connection.headers, ...this.#connector.destination.guard?.headers };
  }

  /** Returns the error for a request that was not applied, because the daemon is in another cluster. */
  #refused(error: unknown, url: string): unknown {
    if (error instanceof OtherClusterError && this.#connector.canFailOver)
      return new DaemonGoneError(`${url} has joined another cluster`, { cause: error });
    return this.#afterContact(error);
  }

  /** Returns the error to report for a request that received no response. */
  #explain(error: unknown, connection: Connection, url: string): unknown {
    const explained = connection.explain(error);
    if (explained instanceof NoDaemonError) return this.#afterContact(explained);
    // The connection's explanation, such as a rejected certificate, is wrong for a daemon that has accepted this client.
    const wasAccepted = this.#hasResponded || this.#connector.canFailOver;
    const isLost = isNetworkError(error) && (explained === error || wasAccepted);
    const reported = isLost ? lostError(url, error) : explained;
    if (reported instanceof ConnectionLostError) this.#connector.reportFailure(connection);
    return reported;
  }

  #afterContact(error: unknown): unknown {
    const hadContact = this.#hasResponded || this.#connector.canFailOver;
    if (!hadContact || !(error instanceof NoDaemonError)) return error;
    return new DaemonGoneError(error.message, { cause: error });
  }
}

/** Returns the error for a failed response. With `expectsManager`, a daemon that is not a manager counts as an outage. */
export function errorOf(
  path: string,
  status: number,
  body: string,
  expectsManager: boolean,
): EngineError {
  const { text, reason } = errorIn(body);
  // The daemon adds the `rpc error` prefix only because Docker's clients match on it.
  const [, code = '', message = ''] = /^(?:rpc error: code = (\w+) desc = )?(.*)/s.exec(text) ?? [];
  if (status === 404 && isOutsideError('no-route', message)) {
    const cause =
      'it is Docker, or an older version of Shoal. Check DOCKER_HOST and "shoal context ls"';
    return new EngineError(
      status,
      `${message}: the daemon does not support ${path.split('?', 1)[0]}, so ${cause}`,
    );
  }
  const isNoManager = status === 503 && isOutsideError('not-a-manager', message);
  if (isNoManager && !expectsManager) return new NotManagerError(status, message);
  const isUnanswered =
    ['DeadlineExceeded', 'Canceled', 'Unknown'].includes(code) &&
    !isOutsideError('out-of-sequence', message);
  const isOfManagers = code !== '' || isNoManager || !RELAYED.test(path);
  const isOutage = isOfManagers && (status === 503 || isUnanswered);
  return new EngineError(status, message, isOutage, reason);
}

/**
 * Makes an incomplete body fail with the reason for its end, because Node's own error is only "aborted". Calls `onEnd` when
 * the connection has no more data for the body.
 */
function reportLoss(
  body: IncomingMessage,
  url: string,
  cancel: AbortSignal,
  onEnd: () => void,
): void {
  const { socket } = body;
  const fail = (error?: unknown) => {
    if (body.complete) return;
    const isExplained = error instanceof ConnectionLostError;
    body.destroy(cancel.aborted ? cancel.reason : isExplained ? error : lostError(url, error));
  };
  const close = () => {
    fail();
    onEnd();
  };
  socket.prependListener('error', fail).prependListener('close', close);
  body.once('close', () => {
    socket.off('error', fail).off('close', close);
    onEnd();
  });
}

function isNetworkError(error: unknown): boolean {
  return NETWORK_CODES.includes((error as NodeJS.ErrnoException | undefined)?.code ?? '');
}

function lostError(url: string, cause: unknown): ConnectionLostError {
  const reason = cause === undefined ? '' : ` (${messageOf(cause)})`;
  return new ConnectionLostError(
    `the connection to ${url} was lost${reason}, so the command may have been applied only in part`,
    { cause },
  );
}

async function readAll(response: IncomingMessage): Promise<string> {
  return (await readLimited(response, Number.POSITIVE_INFINITY)).toString().trim();
}

function errorIn(text: string): Readonly<{ text: string; reason?: ReasonJson | undefined }> {
  try {
    const { message, Reason } = JSON.parse(text) as { message?: string; Reason?: ReasonJson };
    return { text: message ?? text, reason: Reason };
  } catch {
    // The body is not JSON, so use it as the message.
    return { text };
  }
}
