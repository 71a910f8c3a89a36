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

/** The version gates of options. Released nodes already announce their gates, so each release needs a new one. */
export const ROUTE_GATES = [
  'http-routes',
  'route-options',
  'route-probes',
  'route-queues',
  'internal-routes',
] as const;
export type RouteGate = (typeof ROUTE_GATES)[number];

type Option<F extends OptionField> = Readonly<{
  /** The field of `HttpRoute` that the option sets. */
  field: F;
  /** Parses the value of the option's label. */
  parse(text: string): Parsed<F>;
  /** The type of the value in `x-http`. */
  form: 'text' | 'list' | 'flag' | 'duration' | 'secret' | 'headers' | 'service-url';
  gate: RouteGate;
  /** Set if the option restricts access, so that no request may reach the route's paths through another route. */
  isGuard?: true;
}>;

export const ROUTE_OPTIONS = {
  host: { field: 'hosts', parse: parseHosts, form: 'list', gate: 'http-routes' },
  port: { field: 'port', parse: parsePort, form: 'text', gate: 'http-routes' },
  path: { field: 'path', parse: parsePath, form: 'text', gate: 'http-routes' },
  protocol: { field: 'protocol', parse: parseProtocol, form: 'text', gate: 'http-routes' },
  redirect: {
    field: 'redirect',
    parse: flagParser((redirect) => ({ redirect })),
    form: 'flag',
    gate: 'http-routes',
  },
  sticky: {
    field: 'sticky',
    parse: flagParser((sticky) => ({ sticky })),
    form: 'flag',
    gate: 'http-routes',
  },
  allow: { field: 'allow', parse: parseAllow, form: 'list', gate: 'http-routes', isGuard: true },
  'basic-auth': {
    field: 'basicAuth',
    parse: parseBasicAuth,
    form: 'secret',
    gate: 'http-routes',
    isGuard: true,
  },
  'max-body': { field: 'maxBodyBytes', parse: parseMaxBody, form: 'text', gate: 'http-routes' },
  timeout: { field: 'timeoutMs', parse: parseTimeout, form: 'duration', gate: 'http-routes' },
  certificate: {
    field: 'certificateSecret',
    parse: parseCertificate,
    form: 'secret',
    gate: 'http-routes',
  },
  'request-headers': {
    field: 'requestHeaders',
    parse: (text) => mapList(parseHeaderChanges(text), (requestHeaders) => ({ requestHeaders })),
    form: 'headers',
    gate: 'route-options',
  },
  'response-headers': {
    field: 'responseHeaders',
    parse: (text) => mapList(parseHeaderChanges(text), (responseHeaders) => ({ responseHeaders })),
    form: 'headers',
    gate: 'route-options',
  },
  hsts: { field: 'hsts', parse: parseHsts, form: 'text', gate: 'route-options' },
  'cors-origins': {
    field: 'corsOrigins',
    parse: parseOrigins,
    form: 'list',
    gate: 'route-options',
  },
  'cors-methods': {
    field: 'corsMethods',
    parse: (text) =>
      mapList(parseNames(text.toUpperCase(), 'GET or PUT'), (corsMethods) => ({ corsMethods })),
    form: 'list',
    gate: 'route-options',
  },
  'cors-headers': {
    field: 'corsHeaders',
    parse: (text) => mapList(parseNames(text, 'Content-Type'), (corsHeaders) => ({ corsHeaders })),
    form: 'list',
    gate: 'route-options',
  },
  'cors-expose-headers': {
    field: 'corsExposeHeaders',
    parse: (text) =>
      mapList(parseNames(text, 'ETag'), (corsExposeHeaders) => ({ corsExposeHeaders })),
    form: 'list',
    gate: 'route-options',
  },
  'cors-credentials': {
    field: 'corsCredentials',
    parse: flagParser((corsCredentials) => ({ corsCredentials })),
    form: 'flag',
    gate: 'route-options',
  },
  'cors-max-age': {
    field: 'corsMaxAgeMs',
    parse: parseCorsMaxAge,
    form: 'duration',
    gate: 'route-options',
  },
  'redirect-to': {
    field: 'redirectTo',
    parse: parseRedirectTo,
    form: 'text',
    gate: 'route-options',
  },
  'strip-prefix': {
    field: 'stripPrefix',
    parse: parseStripPrefix,
    form: 'text',
    gate: 'route-options',
  },
  compress: {
    field: 'compress',
    parse: flagParser((compress) => ({ compress })),
    form: 'flag',
    gate: 'route-options',
  },
  'rate-limit': {
    field: 'rateLimit',
    parse: parseRateLimit,
    form: 'text',
    gate: 'route-options',
    isGuard: true,
  },
  'forward-auth': {
    field: 'forwardAuth',
    parse: parseForwardAuth,
    form: 'service-url',
    gate: 'route-options',
    isGuard: true,
  },
  'forward-auth-headers': {
    field: 'forwardAuthHeaders',
    parse: parseForwardAuthHeaders,
    form: 'list',
    gate: 'route-options',
  },
  probe: { field: 'probe', parse: parseProbe, form: 'text', gate: 'route-probes' },
  queue: { field: 'queue', parse: parseQueue, form: 'text', gate: 'route-queues' },
  internal: {
    field: 'internal',
    parse: flagParser((internal) => ({ internal })),
    form: 'flag',
    gate: 'internal-routes',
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
