import type { SourceAuth } from '../../../shared/gen/shoal/v1/autoscale.ts';
import type { Dial, Server } from '../../model/address.ts';
import type { Credentials } from '../../outbound/credentials.ts';
import { type Access, sourceError } from '../../outbound/io/dialer.ts';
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
  readonly #access: Access;
  readonly #openPublisher: OpenPublisher;
  #publisher: Publisher | undefined;
  #attempt = 0;

  constructor(
    servers: readonly Server[],
    auth: SourceAuth,
    access: Access,
    openPublisher: OpenPublisher,
  ) {
    this.#servers = servers;
    this.#auth = auth;
    this.#access = access;
    this.#openPublisher = openPublisher;
  }

  async send(events: readonly CloudEvent[], signal: AbortSignal): Promise<void> {
    const server = this.#servers[this.#attempt % this.#servers.length];
    if (server === undefined) throw new TypeError('a sink has one server at least');
    let credentials: Credentials | undefined;
    const onAbort = () => this.close(); // otherwise an unanswered call would hang forever
    signal.addEventListener('abort', onAbort, { once: true });
    try {
      credentials = this.#access.credentials(this.#auth);
      if (this.#publisher === undefined || this.#publisher.closed) {
        const dial = await this.#access.dial(server);
        this.#publisher = await this.#openPublisher(server, dial, credentials);
      }
      await this.#publisher.publish(events, signal);
    } catch (error) {
      this.#attempt += 1;
      this.close();
      throw sourceError(error, server, credentials, this.#access.hintFor(server));
    } finally {
      signal.removeEventListener('abort', onAbort);
    }
  }

  close(): void {
    this.#publisher?.close();
    this.#publisher = undefined;
  }
}
