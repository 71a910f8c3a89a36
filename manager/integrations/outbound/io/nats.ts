import { connect } from 'node:net';
import type { Authenticator, ConnectionOptions, NatsConnection } from '@nats-io/transport-node';
import { ShoalError } from '../../../../shared/errors.ts';
import { joinHostPort } from '../../../../shared/model/network/host-port.ts';
import type { Server } from '../../../../shared/net/address.ts';
import type { Credentials } from '../credentials.ts';
import { readGreeting } from './nats-greeting.ts';
import type { Destination } from './task-port.ts';
import { tlsOptions } from './tls.ts';

/** Ping interval. An unresponsive server is detected after two intervals. */
const PING_EVERY_MS = 5_000;

/** Connects to a NATS server. The connection does not reconnect. */
export async function connectNats(
  server: Server,
  { host, port, serverName, openTunnel }: Destination,
  auth: Credentials,
  timeoutMs: number,
): Promise<NatsConnection> {
  const { username, password, token, ca, credentials, certificate } = auth;
  const useTls = server.tls || ca !== '' || certificate !== '';
  const dial = async () => (await openTunnel?.()) ?? connect({ host, port, noDelay: true });
  const { tlsRequired } = await readGreeting(await dial(), timeoutMs / 2);
  if (tlsRequired && !useTls) {
    throw new ShoalError('failed-precondition', 'the server requires TLS: use tls:// in the URL');
  }
  // Import lazily, so that managers that do not use NATS do not load the client.
  const nats = await import('@nats-io/transport-node');
  const { connectOver } = await import('./nats-transport.ts');
  const options: ConnectionOptions = {
    servers: joinHostPort(host, port),
    name: 'shoal',
    ...(username === '' ? {} : { user: username }),
    ...(password === '' ? {} : { pass: password }),
    ...(token === '' ? {} : { token }),
    ...(credentials === '' ? {} : { authenticator: authenticatorOf(credentials, nats) }),
    tls: useTls ? { ...tlsOptions(serverName, auth), handshakeFirst: false } : null,
    timeout: timeoutMs / 2,
    reconnect: false,
    resolve: false,
    ignoreClusterUpdates: true, // advertised addresses may be internal to the server's network
    pingInterval: PING_EVERY_MS,
    maxPingOut: 1,
  };
  // The client (3.4.0) does not close its own socket if it times out before the end of the handshakes.
  const socket = await dial();
  try {
    return await connectOver(socket, options);
  } catch (error) {
    socket.destroy();
    throw error;
  }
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
    'credentials_secret must name a secret with a NATS credentials file or a user NKey seed',
  );
}
