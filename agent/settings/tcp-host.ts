import { ShoalError } from '../../shared/errors.ts';
import { cidrContains, parseCidr, parseIp } from '../../shared/model/network/cidr.ts';

/** Paths of PEM files. */
export type TlsFiles = Readonly<{
  /** Certificate authorities that sign client certificates. */
  ca: string;
  cert: string;
  key: string;
}>;

export type TcpAddress = Readonly<{ address: string; port: number }>;

/** A TCP address on which the Engine API is served. */
export type TcpHost = TcpAddress &
  Readonly<{
    /** Undefined for plain TCP, which is allowed only on loopback. */
    tls: TlsFiles | undefined;
  }>;

const PORT = 2375;
const TLS_PORT = 2376;

const LOOPBACK = ['127.0.0.0/8', '::1/128', '::ffff:127.0.0.0/104'].map(parseCidr);

/**
 * Parses `tcp://ADDRESS:PORT` as dockerd does. The address defaults to loopback. Throws ShoalError `invalid-argument`
 * for invalid syntax, or if other hosts could reach the address without TLS.
 */
export function parseTcpHost(text: string, tls: TlsFiles | undefined): TcpHost {
  const found = parseTcpAddress(text.replace(/^tcp:\/\/|\/$/g, ''), tls ? TLS_PORT : PORT);
  const ip = found && parseIp(found.address);
  if (found === undefined || ip === undefined) {
    throw new ShoalError(
      'invalid-argument',
      `cannot serve the API on "${text}": use tcp://ADDRESS:PORT with an IP address, IPv6 in [brackets], or unix:///PATH`,
    );
  }
  const isLoopback = LOOPBACK.some((cidr) => cidr !== undefined && cidrContains(cidr, ip));
  if (tls === undefined && !isLoopback) {
    throw new ShoalError(
      'invalid-argument',
      `refusing to listen on ${text} without TLS, because any client would have root access to this host: add --tlsverify and certificates, or use 127.0.0.1`,
    );
  }
  return { ...found, tls };
}

/**
 * Parses `ADDRESS:PORT`, `[IPV6]:PORT` or `:PORT`. The address defaults to loopback. Returns undefined for invalid
 * input.
 */
export function parseTcpAddress(text: string, defaultPort?: number): TcpAddress | undefined {
  const [, bracketed, plain, digits = defaultPort] =
    /^(?:\[([^\]]*)\]|([^:[\]/]*))(?::(\d{1,5}))?$/.exec(text) ?? [];
  const given = bracketed ?? plain;
  const address = given === '' || given === 'localhost' ? '127.0.0.1' : given;
  const port = Number(digits);
  if (address === undefined || !(port >= 1 && port <= 65_535)) return undefined;
  const isWritten = parseIp(address)?.family === (bracketed === undefined ? 4 : 6);
  return isWritten ? { address, port } : undefined;
}

export function tcpHostUrl({ address, port }: TcpHost): string {
  return `tcp://${address.includes(':') ? `[${address}]` : address}:${port}`;
}

/** Returns a warning for each listener without TLS, for the log and `docker info`. */
export function plainHostWarnings(hosts: readonly TcpHost[]): string[] {
  return hosts
    .filter(({ tls }) => tls === undefined)
    .map(
      (host) =>
        `the API listens on ${tcpHostUrl(host)} without TLS: every user and process on this host can use it to gain root access`,
    );
}
