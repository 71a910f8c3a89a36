import { type PageRoute, routeOf } from '../../shared/dashboard/route.ts';

/** The parts of a browser request that are needed to authenticate and route it. */
export type BrowserRequest = Readonly<{
  method: string;
  /** Path and query. */
  url: string;
  host: string | undefined;
  origin: string | undefined;
  /** The `Sec-Fetch-Site` header, in which the browser reports where the request originated. */
  site: string | undefined;
  cookie: string | undefined;
}>;

/** The port and secrets of one `shoal dashboard` process. The page is served under the random path `/<pathPrefix>/`. */
export type DashboardAccess = Readonly<{ port: number; token: string; pathPrefix: string }>;

export type Decision =
  | Readonly<{ kind: 'enter' }>
  /** A request for the identity of the current user. */
  | Readonly<{ kind: 'session' }>
  | PageRoute;

/**
 * Authorizes and routes a request. The Host check blocks DNS rebinding, the Origin check blocks other pages in the same
 * browser, and the cookie check blocks other users of this machine.
 */
export function authorizeRequest(request: BrowserRequest, access: DashboardAccess): Decision {
  const { method, url, host, origin, site } = request;
  if (host !== `127.0.0.1:${access.port}` && host !== `localhost:${access.port}`) {
    return refuse(421, 'unknown host: use the address that "shoal dashboard" printed');
  }
  const [path = '', query = ''] = splitOnce(url, '?');
  const token = path === '/' ? new URLSearchParams(query).get('token') : null;
  if (token !== null && method === 'GET') {
    return constantTimeEqual(token, access.token) ? { kind: 'enter' } : notAllowed();
  }
  const isOwnOrigin = origin === undefined ? method === 'GET' : origin === `http://${host}`;
  if (!isOwnOrigin || (site !== undefined && site !== 'same-origin' && site !== 'none')) {
    return refuse(403, 'cross-origin requests are not allowed');
  }
  if (!constantTimeEqual(cookieIn(request.cookie ?? '', cookieName(access)), access.token))
    return notAllowed();
  const start = `/${access.pathPrefix}/`;
  if (!path.startsWith(start)) return refuse(404, 'page not found');
  const name = path.slice(start.length);
  return name === 'session' ? { kind: 'session' } : routeOf(method, name, query);
}

/**
 * Returns a cookie name that includes the port. Browsers share cookies across all ports of a host, so two dashboards
 * need different names.
 */
export function cookieName({ port }: DashboardAccess): string {
  return `shoal-${port}`;
}

function notAllowed(): Decision {
  return refuse(403, 'not signed in: open the address that "shoal dashboard" printed');
}

function refuse(status: number, message: string): Decision {
  return { kind: 'refuse', status, message };
}

function splitOnce(text: string, mark: string): string[] {
  const at = text.indexOf(mark);
  return at < 0 ? [text] : [text.slice(0, at), text.slice(at + 1)];
}

function cookieIn(header: string, name: string): string {
  const pairs = header.split(';').map((pair) => pair.trim());
  return pairs.find((pair) => pair.startsWith(`${name}=`))?.slice(name.length + 1) ?? '';
}

/** Compares two strings in constant time. */
function constantTimeEqual(given: string, wanted: string): boolean {
  let differs = given.length ^ wanted.length;
  for (let at = 0; at < wanted.length; at++)
    differs |= given.charCodeAt(at) ^ wanted.charCodeAt(at);
  return differs === 0;
}
