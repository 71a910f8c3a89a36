import type { Agent } from 'node:http';
import type { Socket } from 'node:net';
import type { ConnectionOptions } from 'node:tls';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import {
  CONNECT_LIMITS,
  type ConnectLimits,
  isSocks,
  openConnection,
  proxyAuthorization,
} from '../../../../shared/io/connect.ts';
import {
  createAgent,
  HttpLimitError,
  type HttpTimeouts,
  type HttpResponse as Response,
  readLimited,
  sendRequest,
} from '../../../../shared/io/http-request.ts';
import {
  NO_PROXIES,
  type ProxySettings,
  proxyFor,
} from '../../../../shared/model/network/http-proxy.ts';
import { isOutsideError } from '../../../../shared/reasons/outside.ts';

/** `url` is the final URL after redirects, without its query string. */
export type HttpResponse = Response & Readonly<{ url: string }>;
export type HttpRequest = Readonly<{
  method?: 'GET' | 'HEAD' | 'POST' | 'PATCH' | 'PUT';
  headers?: Readonly<Record<string, string>>;
  /**
   * The request body. If it is a function, each call must yield the same bytes, because the request may be repeated.
   */
  body?: string | Uint8Array | (() => AsyncIterable<Uint8Array>);
  /** Returns a redirect response instead of following it. */
  redirect?: 'manual';
  signal: AbortSignal;
}>;
export type HttpLimits = ConnectLimits & HttpTimeouts;
export type HttpOptions = Readonly<{
  /** CA certificates, client certificates and verification settings. They also apply to redirects and token servers. */
  tls?: ConnectionOptions;
  proxies?: ProxySettings;
  limits?: Partial<HttpLimits>;
}>;

/** The response timeout is long because a pull-through cache may fetch the image first. */
const LIMITS: HttpLimits = { ...CONNECT_LIMITS, responseMs: 900_000, idleMs: 30_000 };
/** Idle connections are closed after this time. */
const KEEP_ALIVE_MS = 5_000;
const MAX_REDIRECTS = 10;

/** An HTTP client that keeps connections alive, uses the host's proxies and follows redirects. */
export class HttpClient {
  readonly #proxies: ProxySettings;
  readonly #limits: HttpLimits;
  readonly #agents: Readonly<Record<string, Agent>>;

  constructor({ tls = {}, proxies = NO_PROXIES, limits = {} }: HttpOptions) {
    this.#proxies = proxies;
    this.#limits = { ...LIMITS, ...limits };
    const agentFor = (secure: boolean) => {
      const agent = createAgent(secure, { keepAlive: true, timeout: KEEP_ALIVE_MS });
      agent.createConnection = ({ host, port }, callback) => {
        const done = callback as Done;
        const target = { host: host ?? '', port: Number(port), secure };
        this.#open(target, tls).then((socket) => done(null, socket), done);
        return undefined;
      };
      return agent;
    };
    this.#agents = { 'http:': agentFor(false), 'https:': agentFor(true) };
  }

  /**
   * Sends a request and follows redirects. Credentials are dropped on a redirect to another host, because blobs are
   * usually in an object store that rejects them. Throws `unavailable` if there is no response.
   */
  async fetch(url: string, options: HttpRequest): Promise<HttpResponse> {
    let target = new URL(url);
    let headers = { ...options.headers };
    for (let redirects = 0; redirects <= MAX_REDIRECTS; redirects += 1) {
      const response = await this.#send(target, { ...options, headers });
      const location = options.redirect === 'manual' ? undefined : response.headers.location;
      if (![301, 302, 303, 307, 308].includes(response.status) || location === undefined) {
        return response;
      }
      response.body.resume();
      const next = new URL(location, target);
      if (next.host !== target.host || next.protocol !== target.protocol) {
        const { authorization: _, ...rest } = headers;
        headers = rest;
      }
      target = next;
    }
    throw new ShoalError('unavailable', `Get "${url}": stopped after ${MAX_REDIRECTS} redirects`);
  }

  async #open(
    target: Readonly<{ host: string; port: number; secure: boolean }>,
    tls: ConnectionOptions,
  ): Promise<Socket> {
    const { host, port, secure } = target;
    const origin = `${secure ? 'https' : 'http'}://${host.includes(':') ? `[${host}]` : host}:${port}`;
    return openConnection(target, this.#proxyOf(new URL(origin)), tls, this.#limits);
  }

  #proxyOf(url: URL): URL | undefined {
    const proxy = proxyFor(url, this.#proxies);
    if (proxy === undefined) return undefined;
    // Do not include the proxy URL in the error, because it can contain a password.
    if (!URL.canParse(proxy))
      throw new ShoalError('invalid-argument', 'the proxy address is not a valid URL');
    return new URL(proxy);
  }

  async #send(url: URL, request: HttpRequest): Promise<HttpResponse> {
    const { method = 'GET', headers = {}, body, signal } = request;
    const isPlain = url.protocol === 'http:';
    const agent = this.#agents[url.protocol];
    if (agent === undefined) {
      throw new ShoalError('unavailable', `Get "${url.origin}": use http or https`);
    }
    // A plain request to an HTTP proxy uses the absolute URL. Tunneled requests are opaque to the proxy.
    const anyProxy = isPlain ? this.#proxyOf(url) : undefined;
    const proxy = anyProxy && !isSocks(anyProxy) ? anyProxy : undefined;
    const proxyHeader = proxy && proxyAuthorization(proxy);
    try {
      const response = await sendRequest({
        url,
        secure: !isPlain,
        agent,
        method,
        ...(proxy && { path: `${url.origin}${url.pathname}${url.search}` }),
        headers: {
          'user-agent': 'shoal',
          ...headers,
          ...(proxyHeader && { 'proxy-authorization': proxyHeader }),
        },
        body,
        signal,
        timeouts: this.#limits,
      });
      return { ...response, url: `${url.origin}${url.pathname}` };
    } catch (error) {
      signal.throwIfAborted();
      throw requestError(method, url, error);
    }
  }
}

type Done = (error: Error | null, socket?: Socket) => void;

/** Reads a whole body into memory. Throws `invalid-argument` if it is larger than `maxBytes`. */
export async function readBody(response: HttpResponse, maxBytes: number): Promise<Buffer> {
  try {
    return await readLimited(bodyOf(response), maxBytes);
  } catch (error) {
    // `bodyOf` has already converted all other errors, including the idle timeout, to ShoalError.
    if (!(error instanceof HttpLimitError)) throw error;
    throw new ShoalError(
      'invalid-argument',
      `${response.url}: the response is more than ${maxBytes} bytes`,
    );
  }
}

/** Streams a response body. Throws `unavailable` if the connection breaks. */
export async function* bodyOf(response: HttpResponse): AsyncGenerator<Buffer, void, void> {
  try {
    for await (const chunk of response.body as AsyncIterable<Buffer>) yield chunk;
  } catch (error) {
    if (error instanceof ShoalError) throw error;
    throw new ShoalError('unavailable', `Get "${response.url}": ${messageOf(error)}`, {
      cause: error,
    });
  }
}

/** Reports whether retrying within a few seconds would fail with the same error. */
export function isFinal(error: unknown): boolean {
  const { cause } = error as { cause?: { code?: string } };
  const code = cause?.code ?? '';
  return (
    UNREACHABLE_CODES.has(code) || code === 'EFINAL' || isProtocolError(code) || isUntrusted(code)
  );
}

const UNREACHABLE_CODES: ReadonlySet<string> = new Set([
  'ECONNREFUSED',
  'ENOTFOUND',
  'EAI_AGAIN',
  'EHOSTUNREACH',
  'ENETUNREACH',
]);

/** Node reports a peer without TLS as `EPROTO` during a write, and with OpenSSL's code during the handshake. */
function isProtocolError(code: string): boolean {
  return /^(EPROTO|ERR_SSL_(WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG))$/.test(code);
}

function isUntrusted(code: string): boolean {
  return /SELF_SIGNED|UNABLE_TO_(GET|VERIFY)|CERT_|ALTNAME/.test(code);
}

function requestError(method: string, url: URL, cause: unknown): ShoalError {
  if (cause instanceof ShoalError) return cause;
  const verb = method.charAt(0) + method.slice(1).toLowerCase();
  const { code = '', errors } = (cause ?? {}) as { code?: string; errors?: unknown[] };
  // If all addresses of a host fail, Node's aggregate error has no message.
  let reason = messageOf(cause) || (errors ?? []).map(messageOf).join(', ') || code;
  if (/SELF_SIGNED|UNABLE_TO_(GET|VERIFY)/.test(code)) {
    reason = `certificate signed by an unknown authority: add the CA certificate as /etc/docker/certs.d/${url.host}/ca.crt, or add the registry to insecure-registries`;
  } else if (isProtocolError(code) && isOutsideError('not-tls', reason)) {
    reason =
      'the server gave an HTTP response to an HTTPS client: add the registry to insecure-registries';
  }
  return new ShoalError('unavailable', `${verb} "${url.origin}${url.pathname}": ${reason}`, {
    cause,
  });
}
