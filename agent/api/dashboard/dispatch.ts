import { type Caller, SOCKET_CALLER } from '../../../shared/access/caller.ts';
import type { Clock } from '../../../shared/clock.ts';
import { PAGE_HEADERS } from '../../../shared/dashboard/headers.ts';
import type { PageFile } from '../../../shared/dashboard/page-file.ts';
import { routeOf } from '../../../shared/dashboard/route.ts';
import { isShoalError, ShoalError } from '../../../shared/errors.ts';
import { struct, text } from '../../../shared/json/codec.ts';
import type { Authenticator, SignIn } from '../access/authenticator.ts';
import {
  isSameOrigin,
  providerCookie,
  providerStateIn,
  sessionCookie,
  sessionIn,
} from '../access/browser.ts';
import { revalidate } from '../access/revalidate.ts';
import { type Dispatch, engineDispatch, type RawRequest } from '../engine/dispatch.ts';
import { type Call, errorResponse, HttpError, json, type Reply } from '../http/http.ts';

/** The dashboard URL of another manager. */
export type OtherDashboard = Readonly<{ nodeId: string; url: string }>;

export type DashboardDeps = Readonly<{
  /** The Engine API. */
  api: Dispatch;
  authenticator: Authenticator;
  /**
   * Returns a static file, or undefined if it does not exist. `others` are the URLs that its scripts are allowed to
   * probe.
   */
  file: (name: string, others: readonly string[]) => Promise<PageFile | undefined>;
  hostname: string;
  others: () => readonly OtherDashboard[];
  clock: Clock;
}>;

/** The sign-in page and its assets are the only files served without a session. */
const SIGN_IN = 'sign-in.html';
const PUBLIC_FILES = new Set([SIGN_IN, 'web/sign-in.js', 'web/sign-in.css', 'web/icon.svg']);

/** The only request headers that are passed to the Engine API. Credentials are not forwarded. */
const PASSED_HEADERS = ['content-type', 'content-length', 'transfer-encoding'];

/**
 * Serves the dashboard's files, and its API calls on behalf of the signed-in user. A request's `caller.from` must be
 * the client's address.
 */
export function dashboardDispatch(deps: DashboardDeps): Dispatch {
  const own = engineDispatch([
    ['POST /sign-in', (call) => withRateLimitStatus(signIn(deps, call))],
    ['GET /sign-in/methods', (call) => signInMethods(deps, call)],
    ['POST /sign-in/provider', (call) => beginProviderSignIn(deps, call)],
    ['GET /sign-in/back', (call) => providerCallback(deps, call)],
    ['POST /password', (call) => withRateLimitStatus(changePassword(deps, call))],
    ['POST /sign-out', (call) => signOut(deps, call)],
    ['GET /session', (call) => session(deps, call)],
  ]);
  return async (request) => {
    try {
      const { reply, error } = await handleRequest(deps, own, request);
      return { reply: withSecurityHeaders(reply), error };
    } catch (error) {
      const { status, message } = errorResponse(error);
      return {
        reply: withSecurityHeaders(json({ message }, status)),
        error: status >= 500 ? error : undefined,
      };
    }
  };
}

async function handleRequest(
  deps: DashboardDeps,
  own: Dispatch,
  request: RawRequest,
): ReturnType<Dispatch> {
  const { method, headers, target } = request;
  const mark = target.indexOf('?');
  const path = mark < 0 ? target : target.slice(0, mark);
  const query = mark < 0 ? '' : target.slice(mark + 1);
  // The dashboards of other managers probe this path to check that this one is available.
  if (path === '/ready') return { reply: READY };
  // Allow cross-site navigation to the entry pages, because users follow links. These pages contain no cluster data.
  const isEntry = method === 'GET' && (path === '/' || path === REDIRECT_PATH);
  const { host, origin, 'sec-fetch-site': site } = headers;
  if (!isEntry && !isSameOrigin({ method, host, origin, site })) {
    throw new HttpError(403, 'cross-origin requests are not allowed');
  }
  // The routes in `OWN`, such as `/sign-in`, do their own authentication.
  if (OWN.has(path))
    return own({ ...request, caller: { ...SOCKET_CALLER, from: request.caller.from } });
  const route = routeOf(method, path.slice(1), query);
  switch (route.kind) {
    case 'refuse':
      throw new HttpError(route.status, route.message);
    case 'file':
      return { reply: await file(deps, route.name, request) };
    case 'api': {
      const caller = await callerOf(deps, request);
      const { signal, disconnect } = request;
      if (disconnect !== undefined) {
        const identify = () => callerOf(deps, request);
        revalidate(deps.clock, { caller, identify, signal, disconnect });
      }
      const passed = PASSED_HEADERS.map((name) => [name, headers[name]] as const);
      return deps.api({
        ...request,
        caller,
        target: route.target,
        headers: Object.fromEntries(passed),
      });
    }
  }
}

/** The redirect URI that is registered with the identity provider. */
const REDIRECT_PATH = '/sign-in/back';
const OWN: ReadonlySet<string> = new Set([
  '/sign-in',
  '/sign-in/methods',
  '/sign-in/provider',
  REDIRECT_PATH,
  '/password',
  '/sign-out',
  '/session',
]);

const READY: Reply = {
  kind: 'empty',
  status: 204,
  headers: { 'cross-origin-resource-policy': 'cross-origin' },
};

async function file(deps: DashboardDeps, name: string, request: RawRequest): Promise<Reply> {
  const isOpen = PUBLIC_FILES.has(name) || (await isSignedIn(deps, request));
  if (!isOpen && name !== 'index.html')
    throw new HttpError(401, 'authentication required: sign in first');
  const others = deps.others().map(({ url }) => url);
  const found = await deps.file(isOpen ? name : SIGN_IN, isOpen ? others : []);
  if (found === undefined) throw new HttpError(404, 'page not found');
  const { type: contentType, text: body, headers } = found;
  return { kind: 'text', status: 200, contentType, body, headers };
}

/**
 * Reports whether the request has a valid session. Also returns false while no manager is available. The sign-in page
 * then reports the unavailable manager when the user submits the form.
 */
async function isSignedIn(deps: DashboardDeps, request: RawRequest): Promise<boolean> {
  try {
    await callerOf(deps, request);
    return true;
  } catch (error) {
    if (isShoalError(error, 'unauthenticated') || isShoalError(error, 'unavailable')) return false;
    throw error;
  }
}

async function callerOf(
  { authenticator }: DashboardDeps,
  { headers, caller, signal }: Pick<RawRequest, 'headers' | 'caller' | 'signal'>,
): Promise<Caller> {
  const secret = sessionIn(headers.cookie);
  if (secret === undefined)
    throw new ShoalError('unauthenticated', 'authentication required: sign in first');
  return authenticator.identify({ kind: 'session', secret }, caller.from, signal);
}

/** Maps a rate-limited password attempt to HTTP 429. */
async function withRateLimitStatus(reply: Promise<Reply>): Promise<Reply> {
  try {
    return await reply;
  } catch (error) {
    if (isShoalError(error, 'resource-exhausted')) throw new HttpError(429, error.message);
    throw error;
  }
}

const proof = struct<{ name: string; password: string; link: string }>({
  name: ['name', text],
  password: ['password', text],
  link: ['link', text],
});

async function signIn({ authenticator, clock }: DashboardDeps, call: Call): Promise<Reply> {
  const { name, password, link } = proof.decode(await call.json(), '');
  const given: SignIn = link
    ? { kind: 'link', secret: link }
    : { kind: 'password', name, password };
  const { secret, expiresAtMs } = await authenticator.signIn(given, call.caller.from, call.signal);
  return cookie(sessionCookie(secret, expiresAtMs - clock.now()));
}

const passwordChange = struct<{ current: string; wanted: string }>({
  current: ['current', text],
  wanted: ['wanted', text],
});

/** Changes the password of the signed-in user. The user name always comes from the session. */
async function changePassword(deps: DashboardDeps, call: Call): Promise<Reply> {
  const { authenticator, clock } = deps;
  const { name, from } = await callerOf(deps, call);
  const { current: password, wanted } = passwordChange.decode(await call.json(), '');
  const change = { name, password, wanted };
  const { secret, expiresAtMs } = await authenticator
    .changePassword(change, from, call.signal)
    .catch((error: unknown) => {
      // Do not return 401, which the dashboard treats as an expired session.
      if (isShoalError(error, 'unauthenticated')) {
        throw new HttpError(403, 'the current password is wrong');
      }
      throw error;
    });
  return cookie(sessionCookie(secret, expiresAtMs - clock.now()));
}

async function signInMethods({ authenticator }: DashboardDeps, call: Call): Promise<Reply> {
  return json({ hasProvider: await authenticator.hasProvider(call.signal) });
}

const ownUrl = ({ headers }: Call, path: string) => `https://${headers.host ?? ''}${path}`;

async function beginProviderSignIn({ authenticator }: DashboardDeps, call: Call): Promise<Reply> {
  const page = await authenticator.beginProviderSignIn(ownUrl(call, REDIRECT_PATH), call.signal);
  if (page === undefined)
    throw new HttpError(404, 'no identity provider is configured for this cluster');
  const headers = { 'set-cookie': providerCookie(page.state) };
  return { kind: 'json', status: 200, body: { url: page.url }, headers };
}

/**
 * Completes a sign-in through the identity provider. It returns a page that refreshes instead of redirecting, because
 * browsers omit the session cookie during a cross-site navigation.
 */
async function providerCallback(
  { authenticator, clock }: DashboardDeps,
  call: Call,
): Promise<Reply> {
  const state = providerStateIn(call.headers.cookie);
  if (state === undefined) throw new HttpError(401, 'the sign-in attempt expired: try again');
  const proof = {
    kind: 'provider',
    url: ownUrl(call, `${REDIRECT_PATH}?${call.query}`),
    state,
  } as const;
  const { secret, expiresAtMs } = await authenticator.signIn(proof, call.caller.from, call.signal);
  return {
    kind: 'text',
    status: 200,
    contentType: 'text/html; charset=utf-8',
    body: '<!doctype html><title>Shoal</title>',
    headers: {
      'set-cookie': sessionCookie(secret, expiresAtMs - clock.now()),
      refresh: '0; url=/',
    },
  };
}

async function signOut({ authenticator }: DashboardDeps, call: Call): Promise<Reply> {
  const secret = sessionIn(call.headers.cookie);
  if (secret !== undefined) await authenticator.signOut(secret, call.signal);
  return cookie(sessionCookie('', 0));
}

function cookie(value: string): Reply {
  return { kind: 'empty', status: 204, headers: { 'set-cookie': value } };
}

async function session(deps: DashboardDeps, call: Call): Promise<Reply> {
  const caller: Caller = { ...(await callerOf(deps, call)), credentialId: '' };
  return json({ caller, host: deps.hostname, others: deps.others() });
}

function withSecurityHeaders(reply: Reply): Reply {
  if (reply.kind === 'hijack') return reply;
  return { ...reply, headers: { ...PAGE_HEADERS, ...reply.headers } };
}
