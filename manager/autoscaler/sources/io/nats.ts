import type { JetStreamManager } from '@nats-io/jetstream';
import type {
  Authenticator,
  NatsConnection as Client,
  ConnectionOptions,
} from '@nats-io/transport-node';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import type { NatsMetric } from '../../../../shared/gen/shoal/v1/autoscale.ts';
import { joinHostPort } from '../../../../shared/model/network/host-port.ts';
import { type Dial, parseNatsUrls, type Server } from '../../../model/address.ts';
import type { Credentials } from '../../../outbound/credentials.ts';
import { type Access, fingerprint, sourceError } from '../../../outbound/io/dialer.ts';
import { greetingOf } from '../../../outbound/io/nats-greeting.ts';
import { tlsOptions } from '../../../outbound/io/tls.ts';
import type { Connection, Connections } from '../connections.ts';
import type { Source } from '../follower.ts';
import { READ_WITHIN_MS } from '../pace.ts';

/** Ping interval. An unresponsive server is detected after two intervals. */
const PING_EVERY_MS = 5_000;

/** Returns a source for a JetStream consumer's backlog. `withinMs` is the timeout, including connecting. */
export function natsSource(
  metric: NatsMetric,
  access: Access,
  connections: Connections<NatsConnection>,
  withinMs = READ_WITHIN_MS,
): Source {
  const lease = connections.lease();
  let attempt = 0;
  return {
    kind: 'queue',
    where: metric.url.includes('@') ? 'nats' : metric.url,
    close: () => lease.close(),
    async read() {
      const servers = parseNatsUrls(metric.url);
      // Try one server per read and move on after a failure, because an unresponsive server uses the whole timeout.
      const server = servers[attempt % servers.length] ?? servers[0];
      if (server === undefined) throw new TypeError('a URL has one server at least');
      let credentials: Credentials | undefined;
      try {
        const known = access.credentials(metric.auth);
        credentials = known;
        const dial = await access.dial(server);
        const id = fingerprint(...Object.values(dial), server.tls, ...Object.values(known));
        const connection = await lease.use(id, () => openNats(server, dial, known, withinMs));
        return await connection.backlog(metric.stream, metric.consumer);
      } catch (error) {
        attempt += 1;
        throw sourceError(error, server, credentials, access.hintFor(server));
      }
    },
  };
}

export class NatsConnection implements Connection {
  readonly #client: Client;
  readonly #manager: JetStreamManager;

  constructor(client: Client, manager: JetStreamManager) {
    this.#client = client;
    this.#manager = manager;
  }

  get closed(): boolean {
    return this.#client.isClosed();
  }

  close(): void {
    this.#client.close().catch(() => undefined);
  }

  /** Returns the number of messages that are undelivered, or delivered but not acknowledged. */
  async backlog(stream: string, consumer: string): Promise<number> {
    try {
      const info = await this.#manager.consumers.info(stream, consumer);
      return info.num_pending + info.num_ack_pending;
    } catch (error) {
      const said = `stream ${stream}, consumer ${consumer}: ${messageOf(error)}`;
      throw new ShoalError('failed-precondition', said);
    }
  }
}

async function openNats(
  server: Server,
  dial: Dial,
  known: Credentials,
  withinMs: number,
): Promise<NatsConnection> {
  const client = await connectNats(server, dial, known, withinMs);
  try {
    const { jetstreamManager } = await import('@nats-io/jetstream');
    const manager = await jetstreamManager(client, { timeout: withinMs, checkAPI: false });
    return new NatsConnection(client, manager);
  } catch (error) {
    client.close().catch(() => undefined);
    throw error;
  }
}

/** Connects to a NATS server. The connection does not reconnect. */
export async function connectNats(
  server: Server,
  { host, port, serverName }: Dial,
  known: Credentials,
  withinMs: number,
): Promise<Client> {
  const { username, password, token, ca, credentials, certificate } = known;
  const wantsTls = server.tls || ca !== '' || certificate !== '';
  const { tlsRequired } = await greetingOf({ host, port }, withinMs / 2);
  if (tlsRequired && !wantsTls) {
    throw new ShoalError('failed-precondition', 'the server wants TLS: write tls:// in the URL');
  }
  // Import lazily, so that managers without NATS metrics do not load the client.
  const nats = await import('@nats-io/transport-node');
  const options: ConnectionOptions = {
    servers: joinHostPort(host, port),
    name: 'shoal',
    ...(username === '' ? {} : { user: username }),
    ...(password === '' ? {} : { pass: password }),
    ...(token === '' ? {} : { token }),
    ...(credentials === '' ? {} : { authenticator: authenticatorOf(credentials, nats) }),
    tls: wantsTls ? { ...tlsOptions(serverName, known), handshakeFirst: false } : null,
    timeout: withinMs / 2,
    reconnect: false,
    resolve: false,
    ignoreClusterUpdates: true, // advertised addresses may be internal to the server's network
    pingInterval: PING_EVERY_MS,
    maxPingOut: 1,
  };
  return await nats.connect(options);
}

type Library = Pick<
  typeof import('@nats-io/transport-node'),
  'credsAuthenticator' | 'nkeyAuthenticator'
>;

/** Returns an authenticator for an NKey seed or a credentials file. Throws ShoalError `invalid-argument` otherwise. */
function authenticatorOf(
  credentials: string,
  { credsAuthenticator, nkeyAuthenticator }: Library,
): Authenticator {
  const bytes = new TextEncoder().encode(credentials);
  if (/^SU[A-Z2-7]{56}$/.test(credentials)) return nkeyAuthenticator(bytes);
  if (credentials.includes('-----BEGIN NATS USER JWT-----')) return credsAuthenticator(bytes);
  throw new ShoalError(
    'invalid-argument',
    'the secret of credentials_secret is no credentials file of NATS and no seed of a user',
  );
}
