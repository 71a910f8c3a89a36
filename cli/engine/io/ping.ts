import { type HttpRoute, sendRequest } from '../../../shared/io/http-request.ts';
import { PROBE_TIMEOUT_MS } from './connection.ts';

/** Pings a daemon, and returns the `Swarm` header of its response. */
export async function pingDaemon(route: HttpRoute): Promise<string> {
  const timeouts = { responseMs: PROBE_TIMEOUT_MS, idleMs: PROBE_TIMEOUT_MS };
  const { headers, body } = await sendRequest({ ...route, path: '/_ping', timeouts });
  body.resume();
  return String(headers.swarm ?? '');
}
