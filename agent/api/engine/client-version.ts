import { VERSION_HEADER } from '../../../shared/docker/api/identity.ts';
import { isTooOld } from '../../../shared/upgrade-path.ts';
import { PREVIOUS_RELEASE, SHOAL_VERSION } from '../../../shared/version.ts';
import { json, type Reply } from '../http/http.ts';
import type { Dispatch } from './dispatch.ts';

/**
 * Rejects the requests of a Shoal client that is too old, and returns this daemon's version to the others. A request
 * without a version is served unchanged, because it can come from one of Docker's clients.
 */
export function withVersionCheck(dispatch: Dispatch): Dispatch {
  return async (request) => {
    const version = request.headers[VERSION_HEADER];
    if (version === undefined) return dispatch(request);
    const message = `this client is Shoal ${version}, but the daemon runs ${SHOAL_VERSION} and requires ${PREVIOUS_RELEASE} or later: install the client of ${SHOAL_VERSION}`;
    const result = isTooOld(version) ? { reply: json({ message }, 400) } : await dispatch(request);
    return { ...result, reply: withVersion(result.reply) };
  };
}

function withVersion(reply: Reply): Reply {
  if (reply.kind === 'hijack') return reply;
  return { ...reply, headers: { ...reply.headers, [VERSION_HEADER]: SHOAL_VERSION } };
}
