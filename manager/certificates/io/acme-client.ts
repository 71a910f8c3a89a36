// Adapts the acme-client package, which signs the requests and handles nonces and external account binding. Import this
// file lazily, because the package takes about 35 MB of memory.
import { AsyncLocalStorage } from 'node:async_hooks';
import acme, { type Client, type Order } from 'acme-client';
import type { Clock } from '../../../shared/clock.ts';
import type { ProxySettings } from '../../../shared/model/network/http-proxy.ts';
import {
  type AcmeAccount,
  type AcmeClient,
  AcmeError,
  type RemoteAuthorization,
  type RemoteChallenge,
  type RemoteOrder,
} from '../types.ts';
import {
  type AcmeResponse,
  AcmeTransport,
  checkedUrl,
  fieldOf,
  listOf,
  problemOf,
  retryAfterMs,
  textOf,
} from './transport.ts';

/** Limits for the search for a lost order. */
const MAX_ORDER_PAGES = 100;
const MAX_ORDERS_READ = 200;
/** The proxies serve a token in a URL path, so it must be base64url, as RFC 8555 requires. */
const TOKEN = /^[\w-]{1,256}$/;

type Call = { readonly transport: AcmeTransport; last?: AcmeResponse };
const calls = new AsyncLocalStorage<Call>();

// The package has one HTTP client for the whole process. Replace its transport, to apply the roots, the proxy and the
// signal of each call. Remove its retries, which ignore signals and would hide rate limits from the stored backoff.
acme.axios.interceptors.request.clear();
acme.axios.interceptors.response.clear();
acme.axios.defaults.transformResponse = [];
acme.axios.defaults.adapter = async (config) => {
  const call = calls.getStore();
  if (call === undefined) throw new Error('an ACME request was sent outside of a call');
  delete call.last;
  const { method = 'get', url = '', data: body } = config;
  call.last = await call.transport.send(method.toUpperCase(), url, body);
  const { status, headers, data } = call.last;
  return { status, statusText: '', headers: headers as Record<string, string>, data, config };
};

export class PackageAcmeClient implements AcmeClient {
  readonly #account: AcmeAccount;
  readonly #client: Client;
  readonly #transport: AcmeTransport;
  readonly #clock: Clock;

  constructor(
    account: AcmeAccount,
    { proxies, clock }: Readonly<{ proxies: ProxySettings; clock: Clock }>,
    signal: AbortSignal,
  ) {
    const { settings, keyPem, url, eabKey } = account;
    this.#account = account;
    this.#clock = clock;
    this.#transport = new AcmeTransport(settings.caPem, proxies, signal);
    this.#client = new acme.Client({
      directoryUrl: settings.directory,
      accountKey: keyPem,
      ...(url !== '' && { accountUrl: url }),
      ...(eabKey !== '' && { externalAccountBinding: { kid: settings.eabKeyId, hmacKey: eabKey } }),
    });
  }

  async register(): Promise<string> {
    const contact = [`mailto:${this.#account.settings.email}`];
    await this.#call(() => this.#client.createAccount({ termsOfServiceAgreed: true, contact }));
    return this.#client.getAccountUrl();
  }

  async findOrder(host: string): Promise<string | undefined> {
    const urls = await this.#orderUrls();
    for (const url of urls.slice(-MAX_ORDERS_READ).reverse()) {
      const { data } = await this.#readOptional(url);
      const [identifier, ...others] = listOf(data, 'identifiers');
      const isOpen = ['pending', 'ready'].includes(textOf(data, 'status'));
      if (isOpen && others.length === 0 && textOf(identifier, 'value') === host) return url;
    }
    return undefined;
  }

  async createOrder(host: string): Promise<string> {
    const identifiers = [{ type: 'dns', value: host }];
    const { headers } = await this.#call(() => this.#client.createOrder({ identifiers }));
    return checkedUrl(headers.location ?? '').href;
  }

  async order(url: string): Promise<RemoteOrder> {
    const response = await this.#read(url);
    const { data } = response;
    return {
      status: textOf(data, 'status'),
      authorizationUrl: String(listOf(data, 'authorizations')[0]),
      finalizeUrl: textOf(data, 'finalize'),
      certificateUrl: textOf(data, 'certificate'),
      error: textOf(fieldOf(data, 'error'), 'detail'),
      retryAfterMs: retryAfterMs(response, this.#clock.now()),
    };
  }

  async authorization(url: string): Promise<RemoteAuthorization> {
    const { data } = await this.#read(url);
    const challenges: RemoteChallenge[] = [];
    for (const one of listOf(data, 'challenges')) {
      const [type, token] = [textOf(one, 'type'), textOf(one, 'token')];
      if ((type !== 'http-01' && type !== 'dns-01') || !TOKEN.test(token)) continue;
      const { href } = checkedUrl(textOf(one, 'url'));
      challenges.push({
        type,
        token,
        url: href,
        status: textOf(one, 'status'),
        response: await this.#client.getChallengeKeyAuthorization({
          type,
          token,
          url: href,
          status: 'pending',
        }),
        error: textOf(fieldOf(one, 'error'), 'detail'),
      });
    }
    return { status: textOf(data, 'status'), challenges };
  }

  async validate(url: string): Promise<void> {
    await this.#call(() =>
      this.#client.completeChallenge({ url, type: 'http-01', token: '', status: 'pending' }),
    );
  }

  async finalize({ finalizeUrl }: RemoteOrder, host: string, keyPem: string): Promise<void> {
    const [, csr] = await acme.crypto.createCsr({ altNames: [host] }, keyPem);
    await this.#call(() => this.#client.finalizeOrder({ finalize: finalizeUrl } as Order, csr));
  }

  async download({ certificateUrl }: RemoteOrder): Promise<string> {
    const order = { status: 'valid', certificate: certificateUrl } as Order;
    return String((await this.#call(() => this.#client.getCertificate(order))).data);
  }

  /** Returns the URLs of the account's orders. The list is empty if the CA does not provide it. */
  async #orderUrls(): Promise<string[]> {
    const urls: string[] = [];
    let page = textOf((await this.#readOptional(this.#account.url)).data, 'orders');
    for (let pages = 0; page !== '' && pages < MAX_ORDER_PAGES; pages++) {
      const { data, headers } = await this.#readOptional(page);
      urls.push(...listOf(data, 'orders').slice(-MAX_ORDERS_READ).map(String));
      page = /<([^<>]+)>;\s*rel="?next/.exec(String(headers.link))?.[1] ?? '';
    }
    return urls;
  }

  /** Reads a resource that the CA may not provide, in which case the result is empty. */
  async #readOptional(url: string): Promise<Omit<AcmeResponse, 'status'>> {
    try {
      return await this.#read(url);
    } catch (error) {
      const isAbsent =
        error instanceof AcmeError && [400, 403, 404, 405, 501].includes(error.status);
      if (!isAbsent || error.type === 'badNonce') throw error;
      return { data: undefined, headers: {} };
    }
  }

  /** Reads any JSON resource. `getOrder` is a plain POST-as-GET request. */
  #read(url: string): Promise<AcmeResponse> {
    return this.#call(() => this.#client.getOrder({ url } as Order));
  }

  /** Runs a method of the package and returns its last response, because the package drops statuses and headers. */
  async #call(method: () => Promise<unknown>): Promise<AcmeResponse> {
    const call: Call = { transport: this.#transport };
    try {
      await calls.run(call, method);
    } catch (error) {
      throw call.last && call.last.status >= 400 ? problemOf(call.last, this.#clock.now()) : error;
    }
    if (call.last === undefined) throw new Error('the ACME client sent no request');
    return call.last;
  }
}
