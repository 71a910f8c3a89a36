// Connects to the HTTPS port of a manager with an API token.

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { type ConnectionOptions, connect, type TLSSocket } from 'node:tls';
import {
  ENGINE_PREFIX,
  isApiToken,
  MANAGER_SERVER_NAME,
  pinnedRoot,
  ROOTS_PATH,
} from '../../../shared/access/api-token.ts';
import { isShoalError, messageOf } from '../../../shared/errors.ts';
import { createAgent, fetchText, type HttpRoute } from '../../../shared/io/http-request.ts';
import { rootDigest } from '../../../shared/pki/io/x509.ts';
import { fromPem, toPem } from '../../../shared/pki/pem.ts';
import { holderOf } from '../../../shared/pki/roles.ts';
import { decodeText } from '../../../shared/text/decode.ts';
import type { Greeting } from '../relay-protocol.ts';
import { type Connection, NoDaemonError, PROBE_TIMEOUT_MS } from './connection.ts';
import { pingDaemon } from './ping.ts';

type Server = Readonly<{ host: string; port: number }>;
type Warn = (text: string) => void;

const MAX_ROOTS_BYTES = 256 * 1024;
/** Idle connections are closed before the daemon closes them. */
const IDLE_MS = 5_000;

/** Returns the token in SHOAL_TOKEN, or in the file that SHOAL_TOKEN_FILE names. Errors never contain the token. */
export function tokenOf(env: Readonly<Record<string, string | undefined>>): string {
  const { SHOAL_TOKEN: given, SHOAL_TOKEN_FILE: file } = env;
  if (given && file) throw new Error('set either SHOAL_TOKEN or SHOAL_TOKEN_FILE, not both');
  const token = (file ? readTokenFile(file) : given)?.trim();
  if (token === undefined || (token === '' && !file)) {
    throw new Error(
      'an https:// address requires an API token: set SHOAL_TOKEN or SHOAL_TOKEN_FILE',
    );
  }
  if (isApiToken(token)) return token;
  const source = file ? 'the file in SHOAL_TOKEN_FILE' : 'SHOAL_TOKEN';
  throw new Error(`${source} does not contain a token from "shoal token create"`);
}

function readTokenFile(path: string): string {
  try {
    return decodeText(readFileSync(path));
  } catch (error) {
    // Omit the path, which is the token itself if the user confused the two variables.
    throw new Error(
      `cannot read the file in SHOAL_TOKEN_FILE: ${isShoalError(error) ? error.message : (error as NodeJS.ErrnoException).code}`,
    );
  }
}

/** Sends the token with every request, over sockets whose server has already been verified. */
export class TokenConnection implements Connection {
  readonly route: HttpRoute;
  readonly pathPrefix = ENGINE_PREFIX;
  readonly headers: Readonly<Record<string, string>>;
  isOpen = true;
  readonly #url: string;
  readonly #tls: ConnectionOptions;

  /** A token without a pinned root requires a server certificate that this machine trusts for the address. */
  static async open(
    url: string,
    server: Server,
    token: string,
    warn: Warn,
  ): Promise<TokenConnection> {
    const pin = pinnedRoot(token);
    const trust: ConnectionOptions =
      pin === undefined
        ? { ...(isIP(server.host) === 0 && { servername: server.host }) }
        : {
            ca: await fetchRoot(url, server, pin, warn),
            servername: MANAGER_SERVER_NAME,
            checkServerIdentity,
          };
    return new TokenConnection(url, server, token, trust);
  }

  private constructor(url: string, server: Server, token: string, trust: ConnectionOptions) {
    this.#url = url;
    // An explicit value also overrides NODE_TLS_REJECT_UNAUTHORIZED.
    this.#tls = { ...server, ...trust, rejectUnauthorized: true };
    this.headers = { authorization: `Bearer ${token}` };
    const agent = createAgent(false, { keepAlive: true, timeout: IDLE_MS });
    agent.createConnection = (_, done) => {
      this.dial().then(
        (socket) => done?.(null, socket),
        (error: Error) => done?.(error, undefined as never),
      );
      return undefined;
    };
    this.route = { ...server, agent };
  }

  ping(): Promise<Greeting> {
    return pingDaemon(this.route, this);
  }

  async dial(): Promise<TLSSocket> {
    const socket = connect(this.#tls).setNoDelay(true);
    try {
      await once(socket, 'secureConnect', { signal: AbortSignal.timeout(PROBE_TIMEOUT_MS) });
      return socket;
    } catch (error) {
      const isUnknown = Boolean(socket.authorizationError) && this.#tls.ca === undefined;
      const hint = isUnknown
        ? ". The token does not pin the cluster's root: create a new token"
        : '';
      socket.destroy();
      this.close();
      throw unreachable(this.#url, `${messageOf(error)}${hint}`, error);
    }
  }

  explain(error: unknown): unknown {
    return error;
  }

  close(): void {
    this.isOpen = false;
  }
}

/** Requests the cluster's root certificates. The server is not verified, so it receives no token. */
export function requestRoots(server: Server) {
  const tls = { rejectUnauthorized: false, servername: MANAGER_SERVER_NAME };
  const signal = AbortSignal.timeout(PROBE_TIMEOUT_MS);
  const request = { ...server, secure: true, agent: false as const, tls, path: ROOTS_PATH, signal };
  return fetchText(request, MAX_ROOTS_BYTES);
}

/** Downloads the root certificate with the pinned digest. */
async function fetchRoot(url: string, server: Server, pin: string, warn: Warn): Promise<string> {
  const { status, text } = await requestRoots(server).catch((error: unknown) => {
    throw unreachable(
      url,
      `${messageOf(error).trim()}. The host must be a manager, and its firewall must allow the port. To open the port, run "shoal cluster update --token-api"`,
      error,
    );
  });
  if (status !== 200) {
    const reason =
      status === 503 ? 'its manager is not ready' : 'the host must be a manager of a Shoal cluster';
    throw unreachable(url, `HTTP status ${status}: ${reason}`);
  }
  const roots = fromPem('CERTIFICATE', text).map((bytes) => toPem('CERTIFICATE', bytes));
  const root = roots.find((pem) => rootDigest(pem) === pin);
  if (root === undefined) {
    throw unreachable(
      url,
      "the server does not have the root certificate that the token pins. Check the address, or create a new token if the cluster's root was rotated",
    );
  }
  if (root !== roots[0]) {
    warn(
      'the token pins a former root certificate, which stops working a year after its rotation: create a new token',
    );
  }
  return root;
}

/** Accepts only managers. Workers and HTTP routes also have certificates from the cluster's root, with any host name. */
const checkServerIdentity: NonNullable<ConnectionOptions['checkServerIdentity']> = (
  _,
  { subject },
) =>
  holderOf(subject ?? {})?.role === 'manager'
    ? undefined
    : new Error("the server's certificate is not a manager's");

function unreachable(url: string, reason: string, cause?: unknown): NoDaemonError {
  return new NoDaemonError(`cannot connect to the daemon at ${url}: ${reason}`, { cause });
}
