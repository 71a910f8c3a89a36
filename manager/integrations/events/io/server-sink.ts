import type { SourceAuth } from '../../../../shared/gen/shoal/v1/autoscale.ts';
import type { Dial, Server } from '../../../../shared/net/address.ts';
import type { Credentials } from '../../outbound/credentials.ts';
import type { Dialer } from '../../outbound/io/dialer.ts';
import type { CloudEvent } from '../cloud-event.ts';
import type { Sink } from '../sink.ts';

/** An open connection to one server. */
export interface Publisher {
  readonly closed: boolean;
  /** Publishes the events in order and resolves once the server has acknowledged all of them. */
  publish(events: readonly CloudEvent[], signal: AbortSignal): Promise<void>;
  close(): void;
}
export type OpenPublisher = (
  server: Server,
  dial: Dial,
  credentials: Credentials,
) => Promise<Publisher>;

/** Keeps one connection open between batches, and tries the next server after each error. */
export class ServerSink implements Sink {
  readonly #servers: readonly Server[];
  readonly #auth: SourceAuth;
  readonly #dialer: Dialer;
  readonly #openPublisher: OpenPublisher;
  #publisher: Publisher | undefined;
  #attempt = 0;

  constructor(
    servers: readonly Server[],
    auth: SourceAuth,
    dialer: Dialer,
    openPublisher: OpenPublisher,
  ) {
    this.#servers = servers;
    this.#auth = auth;
    this.#dialer = dialer;
    this.#openPublisher = openPublisher;
  }

  async send(events: readonly CloudEvent[], signal: AbortSignal): Promise<void> {
    const server = this.#servers[this.#attempt % this.#servers.length];
    if (server === undefined) throw new TypeError('an event sink must have at least one server');
    let credentials: Credentials | undefined;
    const onAbort = () => this.close(); // otherwise an unanswered call would hang forever
    signal.addEventListener('abort', onAbort, { once: true });
    try {
      credentials = this.#dialer.credentials(this.#auth);
      if (this.#publisher === undefined || this.#publisher.closed) {
        const dial = await this.#dialer.resolve(server);
        this.#publisher = await this.#openPublisher(server, dial, credentials);
      }
      await this.#publisher.publish(events, signal);
    } catch (error) {
      this.#attempt += 1;
      this.close();
      throw this.#dialer.errorFor(error, server, credentials);
    } finally {
      signal.removeEventListener('abort', onAbort);
    }
  }

  close(): void {
    this.#publisher?.close();
    this.#publisher = undefined;
  }
}
