import { certificateTools } from '../../../manager/certificates/io/tools.ts';
import {
  type AcmeClient,
  AcmeError,
  type CertificateTools,
} from '../../../manager/certificates/types.ts';
import type { Clock } from '../../../shared/clock.ts';

export const HOUR_MS = 3_600_000;
export const DAY_MS = 24 * HOUR_MS;

type Order = { host: string; atMs: number; status: string; issuedAtMs?: number };

/** An ACME server in memory that issues 90-day certificates, for tests that simulate weeks. */
export class FakeCa implements AcmeClient {
  readonly orders: Order[] = [];
  /** Selects the hosts whose challenges fail. */
  isBroken: (host: string) => boolean = () => false;
  /** Returns the error with which a new order for a host is rejected. */
  refusal: (host: string) => Error | undefined = () => undefined;
  readonly #clock: Clock;
  #keys = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Replacements for the cryptography, in which a certificate is its own description as JSON. */
  readonly tools: CertificateTools = {
    ...certificateTools,
    createKey: () => `key-${++this.#keys}`,
    issue: (host, _ca, nowMs) => bundleOf(host, nowMs, this.tools.createKey()),
    readBundle(data) {
      const [order = '', keyPem = ''] = Buffer.from(data).toString().split('\n');
      const { host, issuedAtMs = 0 } = JSON.parse(order) as Order;
      return bundleOf(host, issuedAtMs, keyPem);
    },
  };

  timesOf(host: string): number[] {
    return this.orders.filter((order) => order.host === host).map(({ atMs }) => atMs);
  }

  async register() {
    return 'account';
  }

  async findOrder(host: string) {
    const at = this.orders.findIndex((order) => order.host === host && order.status === 'pending');
    return at < 0 ? undefined : String(at);
  }

  async createOrder(host: string) {
    const error = this.refusal(host);
    if (error !== undefined) throw error;
    return String(this.orders.push({ host, atMs: this.#clock.now(), status: 'pending' }) - 1);
  }

  async order(url: string) {
    const urls = { authorizationUrl: url, finalizeUrl: url, certificateUrl: url };
    return { ...urls, status: this.#at(url).status, error: '', retryAfterMs: 0 };
  }

  async authorization(url: string) {
    const { status } = this.#at(url);
    const error = status === 'invalid' ? 'connection refused' : '';
    return {
      status,
      challenges: [{ type: 'http-01', url, token: `t${url}`, status, response: 'r', error }],
    };
  }

  async validate(url: string) {
    const order = this.#at(url);
    order.status = this.isBroken(order.host) ? 'invalid' : 'ready';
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

function bundleOf(host: string, notBeforeMs: number, keyPem: string) {
  return {
    chainPem: host,
    keyPem,
    notBeforeMs,
    notAfterMs: notBeforeMs + 90 * DAY_MS,
    issuer: 'fake',
    names: [host],
  };
}
