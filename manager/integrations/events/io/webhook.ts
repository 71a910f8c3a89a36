import { createHmac } from 'node:crypto';
import type { SourceAuth } from '../../../../shared/gen/shoal/v1/autoscale.ts';
import { sendRequest } from '../../../../shared/io/http-request.ts';
import { addressOf, parseHttpUrl } from '../../../../shared/net/address.ts';
import type { Credentials } from '../../outbound/credentials.ts';
import type { Dialer } from '../../outbound/io/dialer.ts';
import { authorizationHeader, httpRoute, statusError } from '../../outbound/io/http.ts';
import type { CloudEvent } from '../cloud-event.ts';
import type { SinkTarget } from '../settings.ts';
import type { Sink } from '../sink.ts';

/** Posts each batch in the CloudEvents batch format. Any 2xx status acknowledges it. Redirects are not followed. */
export class WebhookSink implements Sink {
  readonly #target: Extract<SinkTarget, { kind: 'webhook' }>;
  readonly #auth: SourceAuth;
  readonly #dialer: Dialer;

  constructor(target: Extract<SinkTarget, { kind: 'webhook' }>, auth: SourceAuth, dialer: Dialer) {
    this.#target = target;
    this.#auth = auth;
    this.#dialer = dialer;
  }

  async send(events: readonly CloudEvent[], signal: AbortSignal): Promise<void> {
    const url = parseHttpUrl(this.#target.url);
    const address = addressOf(url);
    let credentials: Credentials | undefined;
    try {
      const known = this.#dialer.credentials(this.#auth);
      credentials = known;
      // Read the signing key like a password, so that a trailing newline is stripped.
      const { password: key } = this.#dialer.credentials({
        ...this.#auth,
        passwordSecret: this.#target.signatureSecret,
      });
      const body = Buffer.from(JSON.stringify(events));
      const dial = await this.#dialer.resolve(address);
      // Batches are too rare for a keep-alive socket to stay open.
      const response = await sendRequest({
        ...httpRoute(url.protocol === 'https:', dial, known),
        method: 'POST',
        path: `${url.pathname}${url.search}`,
        headers: {
          host: url.host,
          'content-type': 'application/cloudevents-batch+json; charset=utf-8',
          'content-length': body.length,
          'user-agent': 'shoal',
          ...(key === '' ? {} : { 'x-shoal-signature': `sha256=${signatureOf(key, body)}` }),
          ...authorizationHeader(known),
        },
        body,
        signal,
      });
      response.body.destroy(); // Only the status matters.
      if (response.status < 200 || response.status > 299) throw statusError(response.status);
    } catch (error) {
      throw this.#dialer.errorFor(error, address, credentials);
    }
  }

  close(): void {
    // There is nothing to close, because no connection is kept between batches of events.
  }
}

function signatureOf(key: string, body: Buffer): string {
  return createHmac('sha256', key).update(body).digest('hex');
}
