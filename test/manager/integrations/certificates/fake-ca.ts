import { certificateTools } from '../../../../manager/integrations/certificates/io/tools.ts';
import {
  type AcmeClient,
  AcmeError,
  type CertificateTools,
  type RenewalInfo,
} from '../../../../manager/integrations/certificates/types.ts';
import type { Clock } from '../../../../shared/clock.ts';

export const HOUR_MS = 3_600_000;
export const DAY_MS = 24 * HOUR_MS;

type Order = {
  host: string;
  atMs: number;
  status: string;
  /** The chain that the order renews. */
  replaces: string | undefined;
  issuedAtMs?: number;
  /** The error of a challenge that stays pending. */
  error?: string;
};

/** An ACME server in memory, for tests that simulate weeks. */
export class FakeCa implements AcmeClient {
  readonly orders: Order[] = [];
  /** Selects the hosts whose challenges fail. */
  isBroken: (host: string) => boolean = () => false;
  /** Returns the error with which a new order for a host is rejected. */
  refusal: (host: string) => Error | undefined = () => undefined;
  lifetimeMs = 90 * DAY_MS;
  /** If set, a failed challenge stays pending with an error, as with step-ca. */
  keepsOrdersOpen = false;
  /** Returns the name that the certificate for a host is issued to. */
  nameOf: (host: string) => string = (host) => host;
  /** Returns the renewal information of a certificate. If unset, the CA offers none. */
  suggest: ((host: string, issuedAtMs: number) => Partial<RenewalInfo> | undefined) | undefined;
  /** The times of the requests for renewal information. */
  readonly checks: number[] = [];
  isAccountDeactivated = false;
  readonly #clock: Clock;
  #keys = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Replacements for the cryptography, in which a certificate is its own description as JSON. */
  readonly tools: CertificateTools = {
    ...certificateTools,
    createKey: () => `key-${++this.#keys}`,
    issue: (host, _ca, nowMs) => bundleOf(host, nowMs, 90 * DAY_MS, this.tools.createKey()),
    readBundle: (data) => {
      const [order = '', keyPem = ''] = Buffer.from(data).toString().split('\n');
      const { host, issuedAtMs = 0 } = JSON.parse(order) as Order;
      return bundleOf(this.nameOf(host), issuedAtMs, this.lifetimeMs, keyPem);
    },
  };

  timesOf(host: string): number[] {
    return this.orders.filter((order) => order.host === host).map(({ atMs }) => atMs);
  }

  async register() {
    return 'account';
  }

  async isDeactivated() {
    return this.isAccountDeactivated;
  }

  async hasRenewalInfo() {
    return this.suggest !== undefined;
  }

  async renewalInfo(chainPem: string) {
    this.checks.push(this.#clock.now());
    const [host = '', issuedAtMs] = chainPem.split(' ');
    const info = this.suggest?.(host, Number(issuedAtMs));
    return info && { startMs: 0, endMs: 1, explanationUrl: '', retryAfterMs: 0, ...info };
  }

  async findOrder(host: string) {
    const at = this.orders.findIndex((order) => order.host === host && order.status === 'pending');
    return at < 0 ? undefined : String(at);
  }

  async createOrder(host: string, replaces?: string) {
    const error = this.refusal(host);
    if (error !== undefined) throw error;
    return String(
      this.orders.push({ host, atMs: this.#clock.now(), status: 'pending', replaces }) - 1,
    );
  }

  async order(url: string) {
    const urls = { authorizationUrl: url, finalizeUrl: url, certificateUrl: url };
    return { ...urls, status: this.#at(url).status, error: '', retryAfterMs: 0 };
  }

  async authorization(url: string) {
    const { status, error = '' } = this.#at(url);
    return {
      status,
      challenges: ['http-01', 'dns-01'].map((type) => ({
        type,
        url,
        token: `t${url}`,
        status,
        response: `response of ${url}`,
        error,
      })),
    };
  }

  async validate(url: string) {
    const order = this.#at(url);
    const failed = {
      status: this.keepsOrdersOpen ? 'pending' : 'invalid',
      error: 'connection refused',
    };
    Object.assign(order, this.isBroken(order.host) ? failed : { status: 'ready', error: '' });
  }

  async finalize({ finalizeUrl }: { finalizeUrl: string }) {
    Object.assign(this.#at(finalizeUrl), { status: 'valid', issuedAtMs: this.#clock.now() });
  }

  async download({ certificateUrl }: { certificateUrl: string }) {
    return JSON.stringify(this.#at(certificateUrl));
  }

  #at(url: string): Order {
    const order = this.orders[Number(url)];
    if (order === undefined)
      throw new AcmeError('no such order', { status: 404, type: 'malformed', retryAfterMs: 0 });
    return order;
  }
}

function bundleOf(host: string, notBeforeMs: number, lifetimeMs: number, keyPem: string) {
  return {
    chainPem: `${host} ${notBeforeMs}`,
    keyPem,
    notBeforeMs,
    notAfterMs: notBeforeMs + lifetimeMs,
    issuer: 'fake',
    names: [host],
  };
}
