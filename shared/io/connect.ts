import { connect as connectTcp, isIP, type Socket } from 'node:net';
import { type ConnectionOptions, connect as connectTls } from 'node:tls';

/**
 * Timeouts for establishing a connection. They do not cover the response, because a registry can need minutes to fetch
 * content from upstream.
 */
export type ConnectLimits = Readonly<{ dialMs: number; handshakeMs: number }>;
/** Go's default timeouts, which Docker also uses. */
export const CONNECT_LIMITS: ConnectLimits = { dialMs: 30_000, handshakeMs: 10_000 };

export type Target = Readonly<{ host: string; port: number; secure: boolean }>;

/**
 * Time to wait before trying the next address of a host name. Node's default of 250 ms is too short for distant hosts.
 */
const NEXT_ADDRESS_MS = 3_000;
const KEEP_ALIVE_MS = 30_000;
const MAX_PROXY_RESPONSE_BYTES = 16_384;

/** Opens a connection that is ready for HTTP, through `proxy` if one is given. */
export async function openConnection(
  target: Target,
  proxy: URL | undefined,
  tls: ConnectionOptions,
  limits: ConnectLimits,
): Promise<Socket> {
  const first = proxy === undefined ? target : addressOf(proxy);
  let socket = await dial(first, limits.dialMs);
  try {
    if (proxy !== undefined) {
      if (first.secure) socket = await handshake(socket, first.host, {}, limits);
      if (isSocks(proxy)) await socksTunnel(socket, target, proxy, limits.dialMs);
      else if (target.secure) await tunnel(socket, target, proxy, limits.dialMs);
    }
    return target.secure ? await handshake(socket, target.host, tls, limits) : socket;
  } catch (error) {
    socket.destroy();
    throw error;
  }
}

/**
 * Reports whether a proxy uses SOCKS. A SOCKS proxy tunnels all traffic, including plain HTTP, and resolves host names.
 */
export function isSocks({ protocol }: URL): boolean {
  return protocol === 'socks5:' || protocol === 'socks5h:';
}

/** Returns the Proxy-Authorization value, or undefined if the proxy URL has no user name. */
export function proxyAuthorization(proxy: URL): string | undefined {
  const [user, password] = userOf(proxy);
  return user === '' ? undefined : `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}`;
}

function userOf({ username, password }: URL): readonly [user: string, password: string] {
  return [decodeURIComponent(username), decodeURIComponent(password)];
}

/** Returns an error that must not be retried. */
export function finalError(message: string): Error {
  return Object.assign(new Error(message), { code: 'EFINAL' });
}

function addressOf(proxy: URL): Target {
  const secure = proxy.protocol === 'https:';
  if (!secure && proxy.protocol !== 'http:' && !isSocks(proxy)) {
    const scheme = proxy.protocol.slice(0, -1);
    throw finalError(`unsupported proxy scheme "${scheme}": use http, https or socks5`);
  }
  const host = proxy.hostname.replace(/^\[|\]$/g, '');
  const port = isSocks(proxy) ? 1080 : secure ? 443 : 80;
  return { host, port: Number(proxy.port || port), secure };
}

function dial({ host, port }: Target, timeoutMs: number): Promise<Socket> {
  const socket = connectTcp({
    host,
    port,
    keepAlive: true,
    keepAliveInitialDelay: KEEP_ALIVE_MS,
    noDelay: true,
    autoSelectFamilyAttemptTimeout: NEXT_ADDRESS_MS,
  });
  return waitForEvent(socket, 'connect', timeoutMs, `dial tcp ${host}:${port}: i/o timeout`);
}

function handshake(
  socket: Socket,
  host: string,
  options: ConnectionOptions,
  { handshakeMs }: ConnectLimits,
): Promise<Socket> {
  const servername = isIP(host) === 0 ? host : '';
  const secure = connectTls({ ...options, socket, host, servername, ALPNProtocols: ['http/1.1'] });
  return waitForEvent(secure, 'secureConnect', handshakeMs, 'TLS handshake timeout');
}

function waitForEvent<S extends Socket>(
  socket: S,
  event: string,
  timeoutMs: number,
  timeoutMessage: string,
): Promise<S> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => socket.destroy(new Error(timeoutMessage)), timeoutMs);
    const fail = (error: Error) => {
      clearTimeout(timer);
      reject(error);
    };
    socket.once('error', fail);
    socket.once(event, () => {
      clearTimeout(timer);
      socket.off('error', fail);
      resolve(socket);
    });
  });
}

/** Opens a tunnel to `target` through an HTTP proxy with CONNECT. */
async function tunnel(
  socket: Socket,
  target: Target,
  proxy: URL,
  timeoutMs: number,
): Promise<void> {
  const host = target.host.includes(':') ? `[${target.host}]` : target.host;
  const authorization = proxyAuthorization(proxy);
  const lines = [
    `CONNECT ${host}:${target.port} HTTP/1.1`,
    `Host: ${host}:${target.port}`,
    'User-Agent: shoal',
    ...(authorization === undefined ? [] : [`Proxy-Authorization: ${authorization}`]),
  ];
  socket.write(`${lines.join('\r\n')}\r\n\r\n`);
  const response = await readProxyResponse(socket, timeoutMs, (bytes) => {
    const end = bytes.indexOf('\r\n\r\n');
    return end < 0 ? undefined : end + 4;
  });
  const [, status = '', reason = ''] =
    /^HTTP\/1\.\d (\d{3}) ?([^\r]*)/.exec(response.toString('latin1')) ?? [];
  if (status.startsWith('2')) return;
  const statusLine = `${status} ${reason}`.trim();
  if (status.startsWith('4')) throw finalError(`the proxy rejected the request: ${statusLine}`);
  throw new Error(`the proxy could not connect: ${statusLine}`);
}

/** Opens a tunnel to `target` through a SOCKS 5 proxy (RFC 1928), with optional password authentication (RFC 1929). */
async function socksTunnel(
  socket: Socket,
  target: Target,
  proxy: URL,
  timeoutMs: number,
): Promise<void> {
  const [user, password] = userOf(proxy).map((text) => Buffer.from(text).subarray(0, 255));
  const field = (bytes = Buffer.alloc(0)) => Buffer.concat([Buffer.of(bytes.length), bytes]);
  const method = user?.length ? 2 : 0;
  const two = () => 2;
  socket.write(Buffer.of(5, 1, method));
  const chosen = await readProxyResponse(socket, timeoutMs, two);
  if (chosen[0] !== 5) throw finalError('the proxy does not support SOCKS 5');
  if (chosen[1] !== method)
    throw finalError('the proxy requires a different authentication method');
  if (method === 2) {
    socket.write(Buffer.concat([Buffer.of(1), field(user), field(password)]));
    const [, authStatus] = await readProxyResponse(socket, timeoutMs, two);
    if (authStatus !== 0) throw finalError('the proxy rejected the user name or password');
  }
  const port = Buffer.of(target.port >> 8, target.port & 255);
  // Always use the domain name address type. Proxies also accept IP addresses in it.
  socket.write(Buffer.concat([Buffer.of(5, 1, 0, 3), field(Buffer.from(target.host)), port]));
  const response = await readProxyResponse(socket, timeoutMs, (bytes) => {
    const [, , , kind, length] = bytes;
    if (length === undefined) return undefined;
    return kind === 3 ? 7 + length : kind === 4 ? 22 : 10;
  });
  if (response[1] !== 0) throw new Error(`the proxy could not connect: SOCKS error ${response[1]}`);
}

/**
 * Reads one handshake response from a proxy. `lengthOf` returns the response's length once enough bytes have arrived to
 * determine it.
 */
function readProxyResponse(
  socket: Socket,
  timeoutMs: number,
  lengthOf: (bytes: Buffer) => number | undefined,
): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    let bytes: Buffer = Buffer.alloc(0);
    const end = (settle: () => void) => {
      clearTimeout(timer);
      socket.off('readable', read).off('error', fail).off('end', onEnd);
      settle();
    };
    const fail = (error: Error) => end(() => reject(error));
    const onEnd = () => fail(new Error('the proxy closed the connection'));
    const read = () => {
      for (let chunk = socket.read(); chunk !== null; chunk = socket.read()) {
        bytes = Buffer.concat([bytes, chunk as Buffer]);
      }
      const length = lengthOf(bytes);
      if (length !== undefined && length <= bytes.length) {
        if (length < bytes.length) socket.unshift(bytes.subarray(length));
        end(() => resolve(bytes.subarray(0, length)));
      } else if (bytes.length > MAX_PROXY_RESPONSE_BYTES) {
        fail(finalError('the proxy sent an invalid handshake response'));
      }
    };
    const timer = setTimeout(() => fail(new Error('the proxy did not respond in time')), timeoutMs);
    socket.on('readable', read).once('error', fail).once('end', onEnd);
    read();
  });
}
