// The table of route options. The compiler requires an entry for each field of `HttpRoute`, and for each entry an effect
// in the proxy (`EFFECTS` in the agent) and a permission rule. CONTRIBUTING.md has the steps to add an option.

import { parseForwardAuth, parseForwardAuthHeaders } from './forward-auth.ts';
import {
  parseCorsMaxAge,
  parseHeaderChanges,
  parseHsts,
  parseNames,
  parseOrigins,
} from './header-parsers.ts';
import type { OptionField, Parsed } from './http-route.ts';
import {
  flagParser,
  parseAllow,
  parseBasicAuth,
  parseCertificate,
  parseHosts,
  parseMaxBody,
  parsePath,
  parsePort,
  parseProbe,
  parseProtocol,
  parseQueue,
  parseRateLimit,
  parseRedirectTo,
  parseStripPrefix,
  parseTimeout,
} from './option-parsers.ts';

type Option<F extends OptionField> = Readonly<{
  /** The field of `HttpRoute` that the option sets. */
  field: F;
  /** Parses the value of the option's label. */
  parse(text: string): Parsed<F>;
  /** The type of the value in `x-http`. */
  form: 'text' | 'list' | 'flag' | 'duration' | 'secret' | 'headers' | 'service-url';
  /** Set if the option restricts access, so that no request may reach the route's paths through another route. */
  isGuard?: true;
}>;

export const ROUTE_OPTIONS = {
  host: { field: 'hosts', parse: parseHosts, form: 'list' },
  port: { field: 'port', parse: parsePort, form: 'text' },
  path: { field: 'path', parse: parsePath, form: 'text' },
  protocol: { field: 'protocol', parse: parseProtocol, form: 'text' },
  redirect: {
    field: 'redirect',
    parse: flagParser((redirect) => ({ redirect })),
    form: 'flag',
  },
  sticky: {
    field: 'sticky',
    parse: flagParser((sticky) => ({ sticky })),
    form: 'flag',
  },
  allow: { field: 'allow', parse: parseAllow, form: 'list', isGuard: true },
  'basic-auth': {
    field: 'basicAuth',
    parse: parseBasicAuth,
    form: 'secret',
    isGuard: true,
  },
  'max-body': { field: 'maxBodyBytes', parse: parseMaxBody, form: 'text' },
  timeout: { field: 'timeoutMs', parse: parseTimeout, form: 'duration' },
  certificate: {
    field: 'certificateSecret',
    parse: parseCertificate,
    form: 'secret',
  },
  'request-headers': {
    field: 'requestHeaders',
    parse: (text) => mapList(parseHeaderChanges(text), (requestHeaders) => ({ requestHeaders })),
    form: 'headers',
  },
  'response-headers': {
    field: 'responseHeaders',
    parse: (text) => mapList(parseHeaderChanges(text), (responseHeaders) => ({ responseHeaders })),
    form: 'headers',
  },
  hsts: { field: 'hsts', parse: parseHsts, form: 'text' },
  'cors-origins': {
    field: 'corsOrigins',
    parse: parseOrigins,
    form: 'list',
  },
  'cors-methods': {
    field: 'corsMethods',
    parse: (text) =>
      mapList(parseNames(text.toUpperCase(), 'GET or PUT'), (corsMethods) => ({ corsMethods })),
    form: 'list',
  },
  'cors-headers': {
    field: 'corsHeaders',
    parse: (text) => mapList(parseNames(text, 'Content-Type'), (corsHeaders) => ({ corsHeaders })),
    form: 'list',
  },
  'cors-expose-headers': {
    field: 'corsExposeHeaders',
    parse: (text) =>
      mapList(parseNames(text, 'ETag'), (corsExposeHeaders) => ({ corsExposeHeaders })),
    form: 'list',
  },
  'cors-credentials': {
    field: 'corsCredentials',
    parse: flagParser((corsCredentials) => ({ corsCredentials })),
    form: 'flag',
  },
  'cors-max-age': {
    field: 'corsMaxAgeMs',
    parse: parseCorsMaxAge,
    form: 'duration',
  },
  'redirect-to': {
    field: 'redirectTo',
    parse: parseRedirectTo,
    form: 'text',
  },
  'strip-prefix': {
    field: 'stripPrefix',
    parse: parseStripPrefix,
    form: 'text',
  },
  compress: {
    field: 'compress',
    parse: flagParser((compress) => ({ compress })),
    form: 'flag',
  },
  'rate-limit': {
    field: 'rateLimit',
    parse: parseRateLimit,
    form: 'text',
    isGuard: true,
  },
  'forward-auth': {
    field: 'forwardAuth',
    parse: parseForwardAuth,
    form: 'service-url',
    isGuard: true,
  },
  'forward-auth-headers': {
    field: 'forwardAuthHeaders',
    parse: parseForwardAuthHeaders,
    form: 'list',
  },
  probe: { field: 'probe', parse: parseProbe, form: 'text' },
  queue: { field: 'queue', parse: parseQueue, form: 'text' },
  internal: {
    field: 'internal',
    parse: flagParser((internal) => ({ internal })),
    form: 'flag',
  },
} as const satisfies Record<string, { [F in OptionField]: Option<F> }[OptionField]>;

export type RouteOption = keyof typeof ROUTE_OPTIONS;

// Fails to compile if a field of `HttpRoute` has no option.
true satisfies OptionField extends (typeof ROUTE_OPTIONS)[RouteOption]['field'] ? true : false;

export const ROUTE_OPTION_NAMES = Object.keys(ROUTE_OPTIONS).filter(isRouteOption);

export const GUARD_OPTIONS = ROUTE_OPTION_NAMES.filter((name) => 'isGuard' in ROUTE_OPTIONS[name]);

export function isRouteOption(key: string): key is RouteOption {
  return Object.hasOwn(ROUTE_OPTIONS, key);
}

/** Converts a parsed list to a field, and passes the advice for an invalid value through. */
function mapList<T, F>(parsed: T[] | string, fields: (list: T[]) => F): F | string {
  return typeof parsed === 'string' ? parsed : fields(parsed);
}
