import { ShoalError } from '../../../../shared/errors.ts';
import { type Address, parseAddress } from '../../../../shared/net/address.ts';

export type MailServer = Address & Readonly<{ tls: 'starttls' | 'implicit' | 'none' }>;

const IMPLICIT_TLS_PORT = 465;

const SCHEMES = new Map<string, Omit<MailServer, 'host'>>([
  ['smtp', { tls: 'starttls', port: 587 }],
  ['smtps', { tls: 'implicit', port: IMPLICIT_TLS_PORT }],
  ['smtp+insecure', { tls: 'none', port: 25 }],
]);

/** Parses the URL of an SMTP server. Throws ShoalError `invalid-argument`, without quoting a password. */
export function parseMailServer(text: string): MailServer {
  const [, scheme = '', address = ''] = /^([a-z+]+):\/\/([^/@?#]+)\/?$/.exec(text) ?? [];
  const defaults = SCHEMES.get(scheme);
  if (defaults === undefined) {
    throw new ShoalError(
      'invalid-argument',
      'invalid mail server: use smtp://HOST:PORT for STARTTLS or smtps://HOST:PORT for TLS, without a user name or password',
    );
  }
  const server = { ...parseAddress(address, defaults.port), tls: defaults.tls };
  // On this port, the client would wait for a greeting while the server waits for a TLS handshake (RFC 8314).
  if (server.port === IMPLICIT_TLS_PORT && server.tls !== 'implicit') {
    throw new ShoalError(
      'invalid-argument',
      `invalid mail server: port ${IMPLICIT_TLS_PORT} uses TLS from the start, so use smtps://${address}`,
    );
  }
  return server;
}

/** Reports whether a value is one plain mail address, without a display name, quotes or comments. */
export function isMailAddress(value: unknown): value is string {
  return (
    typeof value === 'string' &&
    value.length <= 254 &&
    /^[\w!#$%&'*+/=?^`{|}~.-]+@[a-z0-9][a-z0-9.-]*$/i.test(value)
  );
}

/**
 * Returns the name for EHLO, which is the host's domain name or else its address (RFC 5321, section 4.1.4). The mail
 * library would send `[127.0.0.1]`, which relays such as Google's reject.
 */
export function clientName(hostname: string, localAddress: string): string {
  if (/\.[a-z][a-z0-9-]*$/i.test(hostname) && !hostname.startsWith('localhost.')) return hostname;
  return localAddress.includes(':') ? `[IPv6:${localAddress}]` : `[${localAddress}]`;
}
