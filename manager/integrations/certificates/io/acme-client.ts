// The requests of RFC 8555, with renewal information (RFC 9773) and profiles. Retries are left to the stored backoff.
import type { Clock } from '../../../../shared/clock.ts';
import { asArray, asObject, asString } from '../../../../shared/json/fields.ts';
import type { ProxySettings } from '../../../../shared/model/network/http-proxy.ts';
import { retryAfterMs } from '../../../../shared/net/retry-after.ts';
import { csrOfHost } from '../../../../shared/pki/io/x509.ts';
import { certificateId } from '../renewal-window.ts';
import {
  type AcmeAccount,
  type AcmeClient,
  AcmeError,
  type RemoteAuthorization,
  type RemoteChallenge,
  type RemoteOrder,
  type RenewalInfo,
} from '../types.ts';
import { AccountKey } from './jws.ts';
import { type AcmeResponse, AcmeTransport, checkedUrl, problemOf } from './transport.ts';

/** Limits for the search for a lost order. */
const MAX_ORDER_PAGES = 100;
const MAX_ORDERS_READ = 200;
/** The proxies serve a token in a URL path, so it must be base64url, as RFC 8555 requires. */
const TOKEN = /^[\w-]{1,256}$/;
const MAX_NONCE_TRIES = 6;
const RFC_3339 = /^\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)$/i;

export class HttpAcmeClient implements AcmeClient {
  readonly #account: AcmeAccount;
  readonly #transport: AcmeTransport;
  readonly #clock: Clock;
  #parsedKey: AccountKey | undefined;
  #directory: AcmeResponse | undefined;
  /** The unused nonce of the last response. */
  #nonce: string | undefined;

  constructor(
    account: AcmeAccount,
    { proxies, clock }: Readonly<{ proxies: ProxySettings; clock: Clock }>,
    signal: AbortSignal,
  ) {
    this.#account = account;
    this.#clock = clock;
    this.#transport = new AcmeTransport(account.settings.caPem, proxies, signal);
  }

  async register(): Promise<string> {
    const { settings, url: known, eabKey } = this.#account;
    const contact = [`mailto:${settings.email}`];
    let url = known;
    if (url === '') {
      const endpoint = await this.#endpoint('newAccount');
      const request = {
        termsOfServiceAgreed: true,
        contact,
        ...(eabKey !== '' && {
          externalAccountBinding: this.#key.binding(endpoint, settings.eabKeyId, eabKey),
        }),
      };
      const response = await this.#post(endpoint, request, { jwk: this.#key.jwk });
      url = locationOf(response);
      // The CA ignores the request's contact if the key already has an account.
      if (response.status === 201) return url;
    }
    await this.#post(url, { contact }, { kid: url });
    return url;
  }

  async isDeactivated(): Promise<boolean> {
    const endpoint = await this.#endpoint('newAccount');
    try {
      const request = { onlyReturnExisting: true };
      const { data } = await this.#post(endpoint, request, { jwk: this.#key.jwk });
      return ['deactivated', 'revoked'].includes(asString(asObject(data).status));
    } catch (error) {
      if (error instanceof AcmeError && error.type === 'accountDoesNotExist') return false;
      if (error instanceof AcmeError && error.type === 'unauthorized') return true;
      throw error;
    }
  }

  async findOrder(host: string): Promise<string | undefined> {
    const urls = await this.#orderUrls();
    for (const url of urls.slice(-MAX_ORDERS_READ).reverse()) {
      const { data } = await this.#readOptional(url);
      const [identifier, ...others] = asArray(asObject(data).identifiers);
      const isOpen = ['pending', 'ready'].includes(asString(asObject(data).status));
      if (isOpen && others.length === 0 && asString(asObject(identifier).value) === host)
        return url;
    }
    return undefined;
  }

  async createOrder(host: string, replacedPem?: string): Promise<string> {
    const { profile } = this.#account.settings;
    const endpoint = await this.#endpoint('newOrder');
    const request = { identifiers: [{ type: 'dns', value: host }], ...(profile && { profile }) };
    const replaces = replacedPem && (await this.hasRenewalInfo()) && certificateId(replacedPem);
    if (replaces) {
      try {
        return locationOf(await this.#post(endpoint, { ...request, replaces }));
      } catch (error) {
        // The certificate can belong to a previous account, or have a replacement already. CAs use various statuses for that.
        if (!(error instanceof AcmeError) || [429, 503].includes(error.status)) throw error;
      }
    }
    return locationOf(await this.#post(endpoint, request));
  }

  async order(url: string): Promise<RemoteOrder> {
    const { data, headers } = await this.#post(url);
    return {
      status: asString(asObject(data).status),
      authorizationUrl: String(asArray(asObject(data).authorizations)[0]),
      finalizeUrl: asString(asObject(data).finalize),
      certificateUrl: asString(asObject(data).certificate),
      error: asString(asObject(asObject(data).error).detail),
      retryAfterMs: retryAfterMs(headers, this.#clock.now()) ?? 0,
    };
  }

  async authorization(url: string): Promise<RemoteAuthorization> {
    const { data } = await this.#post(url);
    const challenges: RemoteChallenge[] = [];
    for (const one of asArray(asObject(data).challenges)) {
      const [type, token] = [asString(asObject(one).type), asString(asObject(one).token)];
      if ((type !== 'http-01' && type !== 'dns-01') || !TOKEN.test(token)) continue;
      challenges.push({
        type,
        token,
        url: checkedUrl(asString(asObject(one).url)).href,
        status: asString(asObject(one).status),
        response: this.#key.challengeResponse(type, token),
        error: asString(asObject(asObject(one).error).detail),
      });
    }
    return { status: asString(asObject(data).status), challenges };
  }

  async validate(url: string): Promise<void> {
    await this.#post(url, {});
  }

  async finalize({ finalizeUrl }: RemoteOrder, host: string, keyPem: string): Promise<void> {
    const csr = Buffer.from(csrOfHost(host, keyPem)).toString('base64url');
    await this.#post(finalizeUrl, { csr });
  }

  async download({ certificateUrl }: RemoteOrder): Promise<string> {
    return String((await this.#post(certificateUrl)).data);
  }

  async hasRenewalInfo(): Promise<boolean> {
    return (await this.#endpoint('renewalInfo')) !== '';
  }

  async renewalInfo(chainPem: string): Promise<RenewalInfo | undefined> {
    const id = certificateId(chainPem);
    if (id === undefined) return undefined;
    const base = (await this.#endpoint('renewalInfo')).replace(/\/$/, '');
    const { data, headers } = await this.#send('GET', `${base}/${id}`);
    const timeOf = (name: string) => {
      const text = asString(asObject(asObject(data).suggestedWindow)[name]);
      return RFC_3339.test(text) ? Date.parse(text) : Number.NaN;
    };
    const [startMs, endMs] = [timeOf('start'), timeOf('end')];
    if (!(startMs < endMs)) return undefined;
    return {
      startMs,
      endMs,
      explanationUrl: URL.parse(asString(asObject(data).explanationURL).slice(0, 500))?.href ?? '',
      retryAfterMs: retryAfterMs(headers, this.#clock.now()) ?? 0,
    };
  }

  /** Returns the URLs of the account's orders. The list is empty if the CA does not provide it. */
  async #orderUrls(): Promise<string[]> {
    const urls: string[] = [];
    let page = asString(asObject((await this.#readOptional(this.#account.url)).data).orders);
    for (let pages = 0; page !== '' && pages < MAX_ORDER_PAGES; pages++) {
      const { data, headers } = await this.#readOptional(page);
      urls.push(...asArray(asObject(data).orders).slice(-MAX_ORDERS_READ).map(String));
      page = /<([^<>]+)>;\s*rel="?next/.exec(String(headers.link))?.[1] ?? '';
    }
    return urls;
  }

  /** Reads a resource that the CA may not provide, in which case the result is empty. */
  async #readOptional(url: string): Promise<Omit<AcmeResponse, 'status'>> {
    try {
      return await this.#post(url);
    } catch (error) {
      const isAbsent =
        error instanceof AcmeError && [400, 403, 404, 405, 501].includes(error.status);
      if (!isAbsent || error.type === 'badNonce') throw error;
      return { data: undefined, headers: {} };
    }
  }

  get #key(): AccountKey {
    this.#parsedKey ??= new AccountKey(this.#account.keyPem);
    return this.#parsedKey;
  }

  /** Returns a URL from the directory, or an empty string if the directory does not have it. */
  async #endpoint(name: 'newNonce' | 'newAccount' | 'newOrder' | 'renewalInfo'): Promise<string> {
    this.#directory ??= await this.#send('GET', this.#account.settings.directory);
    return asString(asObject(this.#directory.data)[name]);
  }

  /** Sends a signed request, again if the CA rejects its nonce. Without a payload, it reads the resource. */
  async #post(
    url: string,
    payload?: object,
    signer: Readonly<{ kid: string } | { jwk: object }> = { kid: this.#account.url },
  ): Promise<AcmeResponse> {
    for (let tries = 1; ; tries++) {
      if (this.#nonce === undefined) await this.#send('HEAD', await this.#endpoint('newNonce'));
      const nonce = this.#nonce;
      if (nonce === undefined) throw new Error('the ACME server sent no nonce');
      this.#nonce = undefined;
      const body = JSON.stringify(this.#key.sign({ ...signer, nonce, url }, payload));
      try {
        return await this.#send('POST', url, body);
      } catch (error) {
        const isBadNonce = error instanceof AcmeError && error.type === 'badNonce';
        if (!isBadNonce || tries === MAX_NONCE_TRIES) throw error;
      }
    }
  }

  /** Throws AcmeError unless the response reports success. */
  async #send(method: string, url: string, body?: string): Promise<AcmeResponse> {
    const response = await this.#transport.send(method, url, body);
    const nonce = response.headers['replay-nonce'];
    if (typeof nonce === 'string') this.#nonce = nonce;
    if (response.status >= 300) throw problemOf(response, this.#clock.now());
    return response;
  }
}

/** Returns the URL of a created resource unchanged, because the CA compares it with the URLs in signed requests. */
function locationOf({ headers: { location = '' } }: AcmeResponse): string {
  checkedUrl(location);
  return location;
}
