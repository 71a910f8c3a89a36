// Follows the redirects of a site as a browser would, without ever leaving the site.
import type { ProbeResponse } from './probe.ts';

export type Site = Readonly<{
  /** The URL of the first request, as a visitor would enter it. */
  url: URL;
  /** The path of the first request, as the task receives it. */
  path: string;
  /** Returns the path that the task receives for a URL, or undefined if the URL belongs to another site. */
  pathOf(url: URL): string | undefined;
}>;

/** The last response. `location` is set if it is a redirect, and has no query, which can hold a secret. */
export type Arrival = Readonly<{
  status: number;
  title: string;
  path: string;
  location: string;
  isLoop: boolean;
}>;

const REDIRECTS = new Set([301, 302, 303, 307, 308]);
const MAX_REDIRECTS = 10;
const MAX_COOKIE_LENGTH = 2_048;
const MAX_SHOWN_LENGTH = 200;

/** Requests a site's first page. Cookies are returned to the site, because some sites redirect until they get one. */
export async function followRedirects(
  site: Site,
  get: (path: string, cookie: string) => Promise<ProbeResponse>,
): Promise<Arrival> {
  let { url, path } = site;
  let cookie = '';
  const jar = new Map<string, string>();
  const requested = new Set<string>();
  for (;;) {
    requested.add(`${path} ${cookie}`);
    const { status, title, location, cookies } = await get(path, cookie);
    const arrival = { status, title, path: shown(path), location: '', isLoop: false };
    const next = REDIRECTS.has(status) && location ? URL.parse(location, url.href) : null;
    if (next === null) return arrival;
    for (const pair of cookies) jar.set(pair.split('=')[0] ?? '', pair);
    cookie = [...jar.values()].join('; ');
    const redirect = {
      ...arrival,
      location: shown(`${next.protocol}//${next.host}${next.pathname}`),
    };
    const own = site.pathOf(next);
    if (own === undefined || cookie.length > MAX_COOKIE_LENGTH) return redirect;
    [url, path] = [next, own + next.search];
    if (requested.has(`${path} ${cookie}`) || requested.size > MAX_REDIRECTS)
      return { ...redirect, isLoop: true };
  }
}

function shown(url: string): string {
  return (url.split('?')[0] ?? '').slice(0, MAX_SHOWN_LENGTH);
}
