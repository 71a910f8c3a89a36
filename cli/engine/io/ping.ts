import {
  IDENTIFY_HEADER,
  identityIn,
  VERSION_HEADER,
  versionIn,
} from '../../../shared/docker/api/identity.ts';
import { fetchText, type HttpRoute, sendRequest } from '../../../shared/io/http-request.ts';
import { SHOAL_VERSION } from '../../../shared/version.ts';
import type { Greeting } from '../relay-protocol.ts';
import { type Connection, PROBE_TIMEOUT_MS } from './connection.ts';

const MAX_QUERY_BYTES = 4 << 20;

/** Pings a daemon, and returns what the headers of its response report. */
export async function pingDaemon(
  route: HttpRoute,
  { pathPrefix = '', headers: own = {} }: Pick<Connection, 'pathPrefix' | 'headers'> = {},
  signal?: AbortSignal,
): Promise<Greeting> {
  const timeouts = { responseMs: PROBE_TIMEOUT_MS, idleMs: PROBE_TIMEOUT_MS };
  const path = `${pathPrefix}/_ping`;
  const sent = { ...own, [IDENTIFY_HEADER]: '1', [VERSION_HEADER]: SHOAL_VERSION };
  const { headers, body } = await sendRequest({ ...route, path, headers: sent, timeouts, signal });
  body.resume();
  return {
    swarmState: String(headers.swarm ?? ''),
    identity: identityIn(headers),
    ...versionIn(headers),
  };
}

/** Sends a GET request over a connection that no command uses yet. */
export function query(
  { route, pathPrefix = '', headers = {} }: Connection,
  path: string,
  timeoutMs: number,
): Promise<Readonly<{ status: number; text: string }>> {
  const signal = AbortSignal.timeout(timeoutMs);
  return fetchText({ ...route, path: `${pathPrefix}${path}`, headers, signal }, MAX_QUERY_BYTES);
}
