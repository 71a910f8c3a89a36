import type { IncomingHttpHeaders, IncomingMessage, RequestOptions } from 'node:http';
import { Agent as TlsAgent, request as tlsRequest } from 'node:https';
import type { Socket } from 'node:net';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import type { ConnectionOptions } from 'node:tls';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import { NO_PROXIES, type ProxySettings, proxyFor } from '../proxy.ts';
import {
  CONNECT_LIMITS,
  type ConnectLimits,
  isSocks,
  openConnection,
  proxyAuthorization,
} from './connect.ts';

// Importing node:http evaluates all of its exports, which loads fetch and WebSocket and costs 1 MiB.
const { request: plainRequest, Agent: PlainAgent } = process.getBuiltinModule('node:http');

export type HttpResponse = Readonly<{
  status: number;
  headers: IncomingHttpHeaders;
  body: IncomingMessage;
  url: string;
}>;
export type HttpRequest = Readonly<{
  method?: 'GET' | 'HEAD' | 'POST' | 'PATCH' | 'PUT';
  headers?: Readonly<Record<string, string>>;
  /** A function must return the same bytes on each call, because the request may be repeated. */
  body?: string | Uint8Array | (() => AsyncIterable<Uint8Array>);
  /** Returns a redirect response instead of following it. */
  redirect?: 'manual';
  signal: AbortSignal;
}>;
export type HttpLimits = ConnectLimits &
  Readonly<{
    /** Timeout for the start of a response. It is long because a pull-through cache may fetch the image first. */
    answerMs: number;
    /** Idle timeout while a body is sent or received. The transfer then resumes on a new connection. */
    silenceMs: number;
  }>;
export type HttpOptions = Readonly<{
  /** CA certificates, client certificates and verification settings. They also apply to redirects and token servers. */
  tls?: ConnectionOptions;
  proxies?: ProxySettings;
  limits?: Partial<HttpLimits>;
}>;

const LIMITS: HttpLimits = { ...CONNECT_LIMITS, answerMs: 900_000, silenceMs: 30_000 };
/** Idle connections are closed after this time. */
const UNUSED_MS = 5_000;
const MAX_REDIRECTS = 10;
/** Size of one write. It is small so that a slow connection is not mistaken for a stalled one. */
const SENT_BYTES = 64 << 10;

/** An HTTP client for a registry, its token server and its blob storage. */
export class HttpClient {
  readonly #proxies: ProxySettings;
  readonly #limits: HttpLimits;
  readonly #agents: Readonly<Record<string, InstanceType<typeof PlainAgent>>>;

  constructor({ tls = {}, proxies = NO_PROXIES, limits = {} }: HttpOptions) {
    this.#proxies = proxies;
    this.#limits = { ...LIMITS, ...limits };
    const open = (options: RequestOptions, secure: boolean, done: Done) => {
      const target = { host: options.host ?? '', port: Number(options.port), secure };
      this.#open(target, tls).then((socket) => done(null, socket), done as (error: Error) => void);
      return undefined;
    };
    const plain = new PlainAgent({ keepAlive: true, timeout: UNUSED_MS });
    plain.createConnection = (options, done) => open(options, false, done as Done);
    const secure = new TlsAgent({ keepAlive: true, timeout: UNUSED_MS });
    secure.createConnection = (options, done) => open(options, true, done as Done);
    this.#agents = { 'http:': plain, 'https:': secure };
  }

  /**
   * Sends a request and follows redirects. Credentials are dropped on a redirect to another host, because blobs are
   * usually in an object store that rejects them. Throws `unavailable` if there is no response.
   */
  async fetch(url: string, options: HttpRequest): Promise<HttpResponse> {
    let target = new URL(url);
    let headers = { ...options.headers };
    for (let turn = 0; turn <= MAX_REDIRECTS; turn += 1) {
      const response = await this.#once(target, { ...options, headers });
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
    // Do not quote the value, which can contain a password.
    if (!URL.canParse(proxy)) throw new ShoalError('invalid-argument', 'the proxy is not a URL');
    return new URL(proxy);
  }

  #once(url: URL, request: HttpRequest): Promise<HttpResponse> {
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
    const { answerMs, silenceMs } = this.#limits;
    return new Promise((resolve, reject) => {
      let hasAnswer = false;
      const fail = (error: unknown) => {
        hasAnswer = true;
        clearTimeout(waiting);
        signal.removeEventListener('abort', abort);
        reject(signal.aborted ? signal.reason : unreachable(method, url, error));
      };
      // Node reports an aborted request only after it has connected, so handle the abort here.
      const abort = () => fail(signal.reason);
      const sent = (isPlain ? plainRequest : tlsRequest)(
        url,
        {
          method,
          agent,
          signal,
          ...(proxy && { path: `${url.origin}${url.pathname}${url.search}` }),
          headers: {
            'user-agent': 'shoal',
            ...headers,
            ...(proxyHeader && { 'proxy-authorization': proxyHeader }),
          },
        },
        (response) => {
          hasAnswer = true;
          clearTimeout(waiting);
          signal.removeEventListener('abort', abort);
          // If the server responds before the request body is complete, do not send the rest.
          response.once('end', () => !sent.writableEnded && sent.destroy());
          // The timeout error is thrown where the response body is read.
          sent.setTimeout(silenceMs, () =>
            response.destroy(
              unreachable(method, url, new Error(`no data for ${silenceMs / 1000} seconds`)),
            ),
          );
          resolve({
            status: response.statusCode ?? 0,
            headers: response.headers,
            body: response,
            url: `${url.origin}${url.pathname}`,
          });
        },
      );
      const waitFor = (ms: number, why: string) =>
        setTimeout(() => sent.destroy(new Error(why)), ms);
      let waiting = waitFor(answerMs, 'no answer');
      signal.addEventListener('abort', abort, { once: true });
      sent.on('error', fail);
      if (typeof body !== 'function') {
        sent.end(body);
        return;
      }
      clearTimeout(waiting);
      waiting = waitFor(silenceMs, `no data taken for ${silenceMs / 1000} seconds`);
      const watched = async function* () {
        for await (const chunk of body()) {
          for (let at = 0; at < chunk.length; at += SENT_BYTES) {
            yield chunk.subarray(at, at + SENT_BYTES);
            if (!hasAnswer) waiting.refresh();
          }
        }
        if (hasAnswer) return;
        clearTimeout(waiting);
        waiting = waitFor(answerMs, 'no answer');
      };
      pipeline(Readable.from(watched()), sent).catch(fail);
    });
  }
}

type Done = (error: Error | null, socket?: Socket) => void;

/** Reads a whole body into memory. Throws `invalid-argument` if it is larger than `maxBytes`. */
export async function readBody(response: HttpResponse, maxBytes: number): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let length = 0;
  for await (const chunk of bodyOf(response)) {
    length += chunk.length;
    if (length > maxBytes) {
      response.body.destroy();
      throw new ShoalError('invalid-argument', `${response.url}: more than ${maxBytes} bytes`);
    }
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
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
  return NOBODY_THERE.has(code) || code === 'EFINAL' || code === 'EPROTO' || isUntrusted(code);
}

const NOBODY_THERE: ReadonlySet<string> = new Set([
  'ECONNREFUSED',
  'ENOTFOUND',
  'EAI_AGAIN',
  'EHOSTUNREACH',
  'ENETUNREACH',
]);

function isUntrusted(code: string): boolean {
  return /SELF_SIGNED|UNABLE_TO_(GET|VERIFY)|CERT_|ALTNAME/.test(code);
}

function unreachable(method: string, url: URL, cause: unknown): ShoalError {
  if (cause instanceof ShoalError) return cause;
  const verb = method.charAt(0) + method.slice(1).toLowerCase();
  const { code = '', errors } = (cause ?? {}) as { code?: string; errors?: unknown[] };
  // If all addresses of a host fail, Node's aggregate error has no message.
  let why = messageOf(cause) || (errors ?? []).map(messageOf).join(', ') || code;
  if (/SELF_SIGNED|UNABLE_TO_(GET|VERIFY)/.test(code)) {
    why = `certificate signed by an unknown authority: put the authority's certificate into /etc/docker/certs.d/${url.host}/ca.crt, or allow the registry by insecure-registries`;
  } else if (code === 'EPROTO' && /wrong version number|packet length/.test(why)) {
    why = 'the server gave an HTTP response to an HTTPS client: allow it by insecure-registries';
  }
  return new ShoalError('unavailable', `${verb} "${url.origin}${url.pathname}": ${why}`, { cause });
}
