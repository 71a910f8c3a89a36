// The table of route options. The compiler requires an entry for each field of `HttpRoute`, and for each entry an effect
// in the proxy (`EFFECTS` in the agent) and a permission rule. CONTRIBUTING.md has the steps to add an option.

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
  parseProtocol,
  parseTimeout,
} from './option-parsers.ts';

/** The version gates of options. Released nodes already announce their gates, so each release needs a new one. */
export type RouteGate = 'http-routes' | 'route-options';

type Option<F extends OptionField> = Readonly<{
  /** The field of `HttpRoute` that the option sets. */
  field: F;
  /** Parses the value of the option's label. */
  parse(text: string): Parsed<F>;
  /** The type of the value in `x-http`. */
  form: 'text' | 'list' | 'flag' | 'duration' | 'secret';
  gate: RouteGate;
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
  allow: { field: 'allow', parse: parseAllow, form: 'list', gate: 'http-routes' },
  'basic-auth': { field: 'basicAuth', parse: parseBasicAuth, form: 'secret', gate: 'http-routes' },
  'max-body': { field: 'maxBodyBytes', parse: parseMaxBody, form: 'text', gate: 'http-routes' },
  timeout: { field: 'timeoutMs', parse: parseTimeout, form: 'duration', gate: 'http-routes' },
  certificate: {
    field: 'certificateSecret',
    parse: parseCertificate,
    form: 'secret',
    gate: 'http-routes',
  },
} as const satisfies Record<string, { [F in OptionField]: Option<F> }[OptionField]>;

export type RouteOption = keyof typeof ROUTE_OPTIONS;

// Fails to compile if a field of `HttpRoute` has no option.
true satisfies OptionField extends (typeof ROUTE_OPTIONS)[RouteOption]['field'] ? true : false;

export const ROUTE_OPTION_NAMES = Object.keys(ROUTE_OPTIONS).filter(isRouteOption);

export function isRouteOption(key: string): key is RouteOption {
  return Object.hasOwn(ROUTE_OPTIONS, key);
}
