import { createHmac } from 'node:crypto';
import type { RequestOptions } from 'node:http';
import { ShoalError } from '../../../shared/errors.ts';
import type { SourceAuth } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { authorizationOf } from '../../autoscaler/sources/io/http.ts';
import { addressOf, parseHttpUrl } from '../../model/address.ts';
import type { Credentials } from '../../outbound/credentials.ts';
import { type Access, sourceError } from '../../outbound/io/dialer.ts';
import { tlsOptions } from '../../outbound/io/tls.ts';
import type { CloudEvent } from '../cloud-event.ts';
import type { SinkTarget } from '../settings.ts';
import type { Sink } from '../sink.ts';

/** Posts each batch in the CloudEvents batch format. Any 2xx status acknowledges it. Redirects are not followed. */
export class WebhookSink implements Sink {
  readonly #target: Extract<SinkTarget, { kind: 'webhook' }>;
  readonly #auth: SourceAuth;
  readonly #access: Access;

  constructor(target: Extract<SinkTarget, { kind: 'webhook' }>, auth: SourceAuth, access: Access) {
    this.#target = target;
    this.#auth = auth;
    this.#access = access;
  }

  async send(events: readonly CloudEvent[], signal: AbortSignal): Promise<void> {
    const url = parseHttpUrl(this.#target.url);
    const address = addressOf(url);
    let credentials: Credentials | undefined;
    try {
      const known = this.#access.credentials(this.#auth);
      credentials = known;
      // Read the signing key like a password, so that a trailing newline is stripped.
      const { password: key } = this.#access.credentials({
        ...this.#auth,
        passwordSecret: this.#target.signatureSecret,
      });
      const body = Buffer.from(JSON.stringify(events));
      const authorization = authorizationOf(known);
      const dial = await this.#access.dial(address);
      const status = await post(
        url.protocol === 'https:',
        {
          host: dial.host,
          port: dial.port,
          path: `${url.pathname}${url.search}`,
          method: 'POST',
          signal,
          agent: false, // batches are too rare for a keep-alive socket to stay open
          headers: {
            host: url.host,
            'content-type': 'application/cloudevents-batch+json; charset=utf-8',
            'content-length': body.length,
            'user-agent': 'shoal',
            ...(key === '' ? {} : { 'x-shoal-signature': `sha256=${signatureOf(key, body)}` }),
            ...(authorization === undefined ? {} : { authorization }),
          },
          ...(url.protocol === 'https:' ? tlsOptions(dial.serverName, known) : {}),
        },
        body,
      );
      if (status < 200 || status > 299) {
        throw new ShoalError('failed-precondition', `it answers with status ${status}`);
      }
    } catch (error) {
      throw sourceError(error, address, credentials, this.#access.hintFor(address));
    }
  }

  close(): void {
    // No connection is kept between batches.
  }
}

function signatureOf(key: string, body: Buffer): string {
  return createHmac('sha256', key).update(body).digest('hex');
}

async function post(isTls: boolean, options: RequestOptions, body: Buffer): Promise<number> {
  const { request } = isTls ? await import('node:https') : await import('node:http');
  const { promise, resolve, reject } = Promise.withResolvers<number>();
  const sent = request(options);
  sent.once('error', reject);
  sent.once('response', (answer) => {
    resolve(answer.statusCode ?? 0);
    answer.destroy(); // only the status matters, so skip the body
  });
  sent.end(body);
  return await promise;
}
