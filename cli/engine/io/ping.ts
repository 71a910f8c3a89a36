import { type HttpRoute, sendRequest } from '../../../shared/io/http-request.ts';
import { type Connection, PROBE_TIMEOUT_MS } from './connection.ts';

/** Pings a daemon, and returns the `Swarm` header of its response. */
export async function pingDaemon(
  route: HttpRoute,
  { pathPrefix = '', headers: sent = {} }: Pick<Connection, 'pathPrefix' | 'headers'> = {},
  signal?: AbortSignal,
): Promise<string> {
  const timeouts = { responseMs: PROBE_TIMEOUT_MS, idleMs: PROBE_TIMEOUT_MS };
  const path = `${pathPrefix}/_ping`;
  const { headers, body } = await sendRequest({ ...route, path, headers: sent, timeouts, signal });
  body.resume();
  return String(headers.swarm ?? '');
}
