// Refuses a daemon that is older than the previous release. A daemon names its version in a header of every response, so the
// check needs no request. Only a daemon without that header is asked for its version.
import { VERSION_HEADER } from '../../../shared/docker/api/identity.ts';
import { MAINTENANCE_PATH } from '../../../shared/docker/api/maintenance.ts';
import type { HttpResponse } from '../../../shared/io/http-request.ts';
import { parseJson } from '../../../shared/json/fields.ts';
import { isTooOld, UPGRADE_WAYS } from '../../../shared/upgrade-path.ts';
import { PREVIOUS_RELEASE } from '../../../shared/version.ts';
import type { Greeting } from '../relay-protocol.ts';
import { type Connection, PROBE_TIMEOUT_MS } from './connection.ts';
import { query } from './ping.ts';

/** The reads with which a user finds out which nodes have to be upgraded. */
const EXEMPT = ['/version', '/info', MAINTENANCE_PATH];

/** The version of each daemon that has responded. It is empty for another engine, and undefined until it is known. */
const versions = new WeakMap<Connection, string | undefined>();

/** Records a daemon's greeting, so that even the first write can be refused before it is sent. */
export function recordGreeting(connection: Connection, { version }: Greeting): void {
  versions.set(connection, version ?? versions.get(connection));
}

/** Throws if a daemon that has already responded is too old. Call it before a request that changes something. */
export async function checkBeforeWrite(url: string, connection: Connection): Promise<void> {
  if (!versions.has(connection)) return;
  const version = await versionOf(connection);
  if (version && isTooOld(version)) throw refusal(url, version);
}

/** Throws if the response comes from a daemon that is too old. */
export async function checkResponse(
  url: string,
  connection: Connection,
  { method, path }: Readonly<{ method: string; path: string }>,
  { status, headers, body }: HttpResponse,
): Promise<void> {
  const named = headers[VERSION_HEADER];
  if (typeof named === 'string') versions.set(connection, named);
  else if (!String(headers.server).startsWith('Docker/')) return;
  const isRead = method === 'GET' || method === 'HEAD';
  const version = await versionOf(connection);
  if (!version || !isTooOld(version)) return;
  if (isRead && status < 400 && EXEMPT.includes(path.replace(/\?.*/, ''))) return;
  body.destroy();
  const isApplied = !isRead && status < 400;
  throw refusal(
    url,
    version,
    isApplied
      ? 'The daemon has already accepted a change, and can have ignored some of its settings.\n'
      : '',
  );
}

/** If the daemon does not answer, its version stays unknown, and the command's own request reports the failure. */
async function versionOf(connection: Connection): Promise<string | undefined> {
  if (versions.get(connection) !== undefined) return versions.get(connection);
  const response = await query(connection, '/version', PROBE_TIMEOUT_MS).catch(() => undefined);
  if (response?.status !== 200) return undefined;
  const body = parseJson(response.text) as { Platform?: { Name?: string } } | undefined;
  const version = /^Shoal (\S+)$/.exec(body?.Platform?.Name ?? '')?.[1] ?? '';
  versions.set(connection, version);
  return version;
}

function refusal(url: string, version: string, note = ''): Error {
  return new Error(
    `the daemon at ${url} runs Shoal ${version}, but this client requires ${PREVIOUS_RELEASE} or later. Until the cluster is upgraded, use the client of ${version}, such as the one on its hosts.\n${note}${UPGRADE_WAYS}`,
  );
}
