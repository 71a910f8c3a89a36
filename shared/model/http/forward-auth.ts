// The options `forward-auth` and `forward-auth-headers`.

import type { ForwardAuth, HttpRoute, Parsed } from './http-route.ts';
import { listOf } from './option-parsers.ts';

const MAX_PATH_LENGTH = 1024;
/** Maximum number of different identity headers in the routes of one service. */
const MAX_HEADERS = 32;
const ADDRESS =
  /^http:\/\/([a-zA-Z0-9][\w-]{0,62})(?::([1-9]\d{0,4}))?([/?][\w.~:@/?&=%+,;!*()$-]*)?$/;
const HEADER_NAME = /^[a-z0-9][a-z0-9_-]{0,63}$/;
/** Headers that frame a message, carry cookies, or are set by the proxy. */
const RESERVED_HEADER =
  /^(connection|content-.*|cookie|expect|forwarded|host|http2-settings|keep-alive|proxy-connection|set-cookie|te|trailer|transfer-encoding|upgrade|x-forwarded-(for|host|port|prefix|proto)|x-real-ip)$/;

export function parseForwardAuth(text: string): Parsed<'forwardAuth'> {
  const [, service, port = '80', path = '/'] = ADDRESS.exec(text) ?? [];
  if (service === undefined || Number(port) > 65_535) {
    return 'use the URL of a service in the cluster, such as http://sso_authelia:9091/api/authz/forward-auth';
  }
  if (path.length >= MAX_PATH_LENGTH)
    return `use a path of less than ${MAX_PATH_LENGTH} characters`;
  return { forwardAuth: { service, port: Number(port), path: path.replace(/^\?/, '/?') } };
}

export function forwardAuthUrl({ service, port, path }: ForwardAuth): string {
  return `http://${service}:${port}${path}`;
}

export function parseForwardAuthHeaders(text: string): Parsed<'forwardAuthHeaders'> {
  const names = listOf(text.toLowerCase());
  if (names.length > MAX_HEADERS) return `use at most ${MAX_HEADERS} headers`;
  if (names.length === 0 || !names.every((name) => HEADER_NAME.test(name))) {
    return 'use header names such as Remote-User, separated by commas';
  }
  const reserved = names.find((name) => RESERVED_HEADER.test(name.replaceAll('_', '-')));
  return reserved === undefined
    ? { forwardAuthHeaders: [...new Set(names)] }
    : `${reserved} cannot be an identity header`;
}

/** Returns the identity headers of all routes of a service. */
export function identityHeadersOf(routes: readonly HttpRoute[]): string[] {
  return [...new Set(routes.flatMap(({ forwardAuthHeaders }) => forwardAuthHeaders))];
}

/** Returns the errors that involve more than one label of a service. */
export function forwardAuthConflicts(routes: readonly HttpRoute[]): string[] {
  const errors = routes
    .filter(({ forwardAuth, forwardAuthHeaders }) => !forwardAuth && forwardAuthHeaders.length > 0)
    .map(({ name }) => `the route ${name} has forward-auth-headers, but no forward-auth`);
  return identityHeadersOf(routes).length > MAX_HEADERS
    ? [
        ...errors,
        `the routes of a service can have at most ${MAX_HEADERS} identity headers in total`,
      ]
    : errors;
}
