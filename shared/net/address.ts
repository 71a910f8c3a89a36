import { ShoalError } from '../errors.ts';

/** The address of an external metric source, as given in its spec. */
export type Address = Readonly<{ host: string; port: number }>;

/** An address to connect to, and the name against which the server's certificate is verified. */
export type Dial = Address & Readonly<{ serverName: string }>;

export const REDIS_PORT = 6379;
export const SENTINEL_PORT = 26379;
export const NATS_PORT = 4222;

/** Parses `host:port`, `[::1]:port`, or a bare host, which gets `defaultPort`. Throws ShoalError `invalid-argument`. */
export function parseAddress(text: string, defaultPort: number): Address {
  const [, bracketed, plain, digits] =
    /^(?:\[([0-9a-fA-F:.]+)\]|([^[\]:/@\s]+))(?::(\d{1,5}))?$/.exec(text) ?? [];
  const host = bracketed ?? plain;
  const port = digits === undefined ? defaultPort : Number(digits);
  if (host === undefined || port < 1 || port > 65_535) {
    throw new ShoalError(
      'invalid-argument',
      `${quoteUnlessSecret(text)} is not a valid address: use host:port`,
    );
  }
  return { host, port };
}

/** Parses an http or https URL. Throws ShoalError `invalid-argument` if it is invalid or contains credentials. */
export function parseHttpUrl(text: string): URL {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url === undefined || (url.protocol !== 'http:' && url.protocol !== 'https:')) {
    throw new ShoalError(
      'invalid-argument',
      `${quoteUnlessSecret(text)} is not a valid URL: use http://host:port/path`,
    );
  }
  rejectCredentials(url);
  return url;
}

/** Returns the host and port of an http or https URL. An IPv6 host is returned without brackets. */
export function addressOf(url: URL): Address {
  const port = url.port === '' ? (url.protocol === 'https:' ? 443 : 80) : Number(url.port);
  return { host: url.hostname.replace(/^\[(.*)\]$/, '$1'), port };
}

/** Reports whether a host has the form `STACK_SERVICE`. Real host names do not contain underscores. */
export function isStackServiceName(host: string): boolean {
  return host.includes('_') && !/[.:]/.test(host);
}

/** One server of a metric source. */
export type Server = Address & Readonly<{ tls: boolean }>;

/**
 * Parses a comma-separated list of `nats://host:4222` or `tls://host:4222` URLs. Throws ShoalError `invalid-argument`.
 */
export function parseNatsUrls(text: string): Server[] {
  const expected = 'NATS server URL: use nats://host:4222 or tls://host:4222';
  return parseServers(text, /^(?:nats|(tls)):\/\//, NATS_PORT, expected);
}

/**
 * Parses a comma-separated list of `host:6379`, `redis://host:6379` or `rediss://host:6379` addresses. Throws
 * ShoalError `invalid-argument`.
 */
export function parseRedisAddresses(text: string, defaultPort = REDIS_PORT): Server[] {
  const expected = 'address: use host:port, or rediss://host:port for TLS';
  return parseServers(text, /^(?:redis|(rediss)):\/\//, defaultPort, expected);
}

/** Parses a comma-separated server list. `scheme` matches the optional prefix, and its capture group indicates TLS. */
function parseServers(
  text: string,
  scheme: RegExp,
  defaultPort: number,
  expected: string,
): Server[] {
  return text.split(',').map((part) => {
    const trimmed = part.trim();
    const [before = '', tls] = scheme.exec(trimmed) ?? [];
    const rest = trimmed.slice(before.length).replace(/\/$/, '');
    if (rest.includes('@')) throw credentialsError();
    if (rest.includes('/')) {
      throw new ShoalError(
        'invalid-argument',
        `${quoteUnlessSecret(trimmed)} is not a valid ${expected}`,
      );
    }
    return { ...parseAddress(rest, defaultPort), tls: tls !== undefined };
  });
}

function rejectCredentials(url: URL): void {
  if (url.username !== '' || url.password !== '') throw credentialsError();
}

function credentialsError(): ShoalError {
  return new ShoalError(
    'invalid-argument',
    'the URL must not contain a user name or password: store them in a secret, and reference it in auth',
  );
}

/** Quotes user input for an error message, unless it could contain a password. */
function quoteUnlessSecret(text: string): string {
  return text.includes('@') ? 'the value' : JSON.stringify(text.slice(0, 100));
}
