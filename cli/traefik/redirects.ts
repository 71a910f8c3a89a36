// Recognizes the uses of Traefik's `redirectregex` that move a whole host name. The patterns are compared as text and
// never run.

import type { Section } from './sections.ts';

/** Matches a pattern that has a scheme, the start of a host name, and one group for the rest of the URL. */
const PATTERN =
  /^\^?https\??:\/\/(?<optional>\(\?:www\.\)\?)?(?<start>[a-z0-9.-]*\/?)\(\/?\.[*+]\)\$?$/i;
const REPLACEMENT = /^https:\/\/(?<start>[a-z0-9.-]*\/?)\$(?:1|\{1\})$/i;

/**
 * Returns the value of `redirect-to` for a route, an empty string if the middleware does not redirect the route's
 * requests, or undefined if it has no equivalent.
 */
export function redirectTarget(
  middleware: Section,
  host: string,
  path: string,
): string | undefined {
  const pattern = middleware.peek('redirectregex.regex')?.replace(/\\([./-])/g, '$1') ?? '';
  const from = PATTERN.exec(pattern)?.groups;
  const to = REPLACEMENT.exec(middleware.peek('redirectregex.replacement') ?? '')?.groups;
  if (from?.start === undefined || to?.start === undefined) return undefined;
  const address = `${from.optional ? host.replace(/^www\./, '') : host}/`;
  const isMatched = address.startsWith(from.start);
  // The group then starts with the path, so the replacement must not end with a slash.
  if (pattern.includes('(/') && isMatched && address !== `${from.start}/`) return undefined;
  // An unescaped dot matches any character, and a wildcard stands for names that can match.
  const couldMatch = [...from.start].every((char, at) => char === '.' || char === address[at]);
  if (host.includes('*') || (couldMatch && !isMatched)) return undefined;
  const target = isMatched ? to.start + address.slice(from.start.length) : `${host}/`;
  if (!/^[^/]+\/$/.test(target)) return undefined;
  const isPermanent = middleware.flag('redirectregex.permanent');
  middleware.readAll('redirectregex');
  if (target === `${host}/`) return '';
  return `https://${target.slice(0, -1)}${path === '/' ? '' : path}${isPermanent ? '' : ' temporary'}`;
}
