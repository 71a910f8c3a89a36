// Serves the Engine API on the dashboard's port to clients that have an API token.
import { ENGINE_PREFIX, isApiToken, ROOTS_PATH } from '../../../shared/access/api-token.ts';
import type { Caller } from '../../../shared/access/caller.ts';
import type { Authenticator } from '../access/authenticator.ts';
import { bearerIn } from '../access/browser.ts';
import type { Identify } from '../engine/clients.ts';
import type { Dispatch } from '../engine/dispatch.ts';
import { errorResponse, json, type Reply } from '../http/http.ts';
import type { Http2Handler } from '../http/io/http2.ts';

export type TokenApiDeps = Readonly<{
  api: Dispatch;
  /** Returns the cluster's current and former root certificates in PEM format. */
  roots: (signal: AbortSignal) => Promise<string>;
}>;

/** The caller for requests without a token. Its scope matches nothing. */
const VISITOR: Caller = {
  name: '',
  role: 'viewer',
  scope: [{ prefixes: [], labels: [] }],
  mayUseHosts: false,
  way: 'session',
  credentialId: '',
  from: '',
};

/** Identifies a request by its API token. Other bearer tokens are ignored, because a proxy can add its own. */
export function identifyByToken(authenticator: Pick<Authenticator, 'identify'>): Identify {
  return ({ address }, authorization) => {
    const secret = bearerIn(authorization) ?? '';
    return isApiToken(secret)
      ? authenticator.identify({ kind: 'token', secret }, address)
      : { ...VISITOR, from: address };
  };
}

/**
 * Serves the requests under `ENGINE_PREFIX` and passes all others to `dashboard`. Session cookies never authenticate
 * these requests, so a page cannot use them to bypass the dashboard's allowlist.
 */
export function withTokenApi(dashboard: Dispatch, { api, roots }: TokenApiDeps): Dispatch {
  return async (request) => {
    const { method, target, caller, signal } = request;
    if (method === 'GET' && target === ROOTS_PATH) return { reply: await pemReply(roots(signal)) };
    if (!target.startsWith(`${ENGINE_PREFIX}/`)) return dashboard(request);
    if (caller.way === 'token') return api({ ...request, target: withoutPrefix(target) });
    const message = 'authentication required: send an API token as "Authorization: Bearer TOKEN"';
    return { reply: json({ message }, 401) };
  };
}

/** Responds in place of the dashboard on a port that serves only the token API. */
export const noDashboard: Dispatch = async () => {
  const message =
    'this port serves only the token API: to enable the dashboard, run "shoal cluster update --dashboard"';
  return { reply: json({ message }, 404) };
};

/** Serves BuildKit's upgrades under `ENGINE_PREFIX`. Closing the result leaves `handler` open for its other listeners. */
export function underEnginePrefix(handler: Http2Handler): Http2Handler {
  const inner = (path: string) => withoutPrefix(path).replace(/^\/v\d+\.\d+(?=\/)/, '');
  return {
    serves: (path) => path.startsWith(`${ENGINE_PREFIX}/`) && handler.serves(inner(path)),
    accept: (path, headers, socket) => handler.accept(path && inner(path), headers, socket),
    close: async () => undefined,
  };
}

const withoutPrefix = (target: string) => target.slice(ENGINE_PREFIX.length);

async function pemReply(pem: Promise<string>): Promise<Reply> {
  try {
    return { kind: 'text', status: 200, contentType: 'application/x-pem-file', body: await pem };
  } catch (error) {
    const { status, message } = errorResponse(error);
    return json({ message }, status);
  }
}
