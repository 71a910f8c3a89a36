// Reads the HTTP routes of a service from its labels. Labels such as `shoal.http.host` define the default route.
// The labels of a further route have its name before the option.

import { HTTP_PREFIX } from '../../labels/names.ts';
import { nearest } from '../../text/nearest.ts';
import { forwardAuthConflicts } from './forward-auth.ts';
import { type HttpRoute, ROUTE_DEFAULTS } from './http-route.ts';
import { internalConflicts, type OptionLabel, withInternalDefaults } from './internal-routes.ts';
import { optionConflicts } from './option-conflicts.ts';
import { isRouteOption, ROUTE_OPTIONS, type RouteOption } from './route-options.ts';

export const DEFAULT_ROUTE = 'default';
export const ROUTE_NAME = /^[a-z0-9][a-z0-9_-]{0,31}$/;
const MAX_ROUTES = 100;
/** Maximum number of combinations of a host name and a path in one service. */
const MAX_ADDRESSES = 1000;
const MAX_QUOTED_LENGTH = 200;

type Labels = Readonly<Record<string, string>>;
type Parsed = Readonly<{ routes: HttpRoute[]; errors: string[] }>;

const NONE: Parsed = { routes: [], errors: [] };
const parsedLabels = new WeakMap<Labels, Parsed>();

/**
 * Returns the routes that the labels declare, sorted by name and with their defaults. If any route label is invalid,
 * there are no routes, so that a misspelled restriction never exposes a service. Callers must not modify the result.
 */
export function routesOf(labels: Labels): HttpRoute[] {
  return cachedParse(labels).routes;
}

/** Returns an error message for each invalid route label. */
export function routeErrors(labels: Labels): readonly string[] {
  return cachedParse(labels).errors;
}

/** Returns the distinct ports that the routes send requests to, in ascending order. */
export function routePorts(routes: readonly HttpRoute[]): number[] {
  const ports = routes.flatMap(({ port, redirectTo }) => (redirectTo ? [] : port));
  return [...new Set(ports)].sort((a, b) => a - b);
}

export function routeLabel(route: string, option: RouteOption): string {
  return `${HTTP_PREFIX}${route === DEFAULT_ROUTE ? '' : `${route}.`}${option}`;
}

/** Splits a label that starts with `HTTP_PREFIX`. The name is undefined for a label of the default route. */
export function splitRouteLabel(label: string): { name: string | undefined; option: string } {
  const key = label.slice(HTTP_PREFIX.length);
  const dot = key.lastIndexOf('.');
  return { name: dot < 0 ? undefined : key.slice(0, dot), option: key.slice(dot + 1) };
}

/** Returns the names of the secrets that the routes use. */
export function routeSecrets(routes: readonly HttpRoute[]): string[] {
  const names = routes.flatMap((route) => [route.basicAuth?.secret ?? '', route.certificateSecret]);
  return [...new Set(names)].filter((name) => name !== '');
}

/** Returns the labels with each secret that a route uses replaced by the result of `rename`. */
export function withRouteSecrets(labels: Labels, rename: (secret: string) => string): Labels {
  const renamed = { ...labels };
  for (const { name, basicAuth, certificateSecret } of routesOf(labels)) {
    if (basicAuth) renamed[routeLabel(name, 'basic-auth')] = rename(basicAuth.secret);
    if (certificateSecret) renamed[routeLabel(name, 'certificate')] = rename(certificateSecret);
  }
  return renamed;
}

/** Returns each combination of a host name and a path, such as `example.com/api`. */
export function routeAddresses(routes: readonly HttpRoute[]): string[] {
  return routes.flatMap(({ hosts, path }) => hosts.map((host) => host + path));
}

function cachedParse(labels: Labels): Parsed {
  let parsed = parsedLabels.get(labels);
  if (parsed !== undefined) return parsed;
  const keys = Object.keys(labels).filter((label) => label.startsWith(HTTP_PREFIX));
  if (keys.length === 0) return NONE;
  parsed = parse(labels, keys.sort());
  parsedLabels.set(labels, parsed);
  return parsed;
}

function parse(labels: Labels, keys: readonly string[]): Parsed {
  const byName = new Map<string, HttpRoute>();
  const errors: string[] = [];
  for (const label of keys) {
    const { name, option } = splitRouteLabel(label);
    if (name === DEFAULT_ROUTE) {
      errors.push(
        `${shortened(label)} is not valid: omit "${DEFAULT_ROUTE}." for the default route`,
      );
    } else if (name !== undefined && !ROUTE_NAME.test(name)) {
      errors.push(
        `${quoted(label)} is not valid: use a route name of up to 32 lowercase letters, digits, dashes and underscores`,
      );
    } else if (isRouteOption(option)) {
      const text = labels[label] ?? '';
      const fields = ROUTE_OPTIONS[option].parse(text.trim());
      const route = byName.get(name ?? DEFAULT_ROUTE) ?? {
        ...ROUTE_DEFAULTS,
        name: name ?? DEFAULT_ROUTE,
      };
      if (typeof fields === 'string')
        errors.push(`${label} ${quoted(text)} is not valid: ${fields}`);
      else byName.set(route.name, { ...route, ...fields });
    } else {
      errors.push(unknownOption(label, name ?? DEFAULT_ROUTE, option));
    }
  }
  const routes = [...byName.values()]
    .map((route) => withInternalDefaults(route, optionLabels(labels, route)))
    .sort((a, b) => (a.name < b.name ? -1 : 1));
  if (errors.length === 0)
    errors.push(...conflictsOf(routes, labels), ...forwardAuthConflicts(routes));
  return { routes: errors.length === 0 ? routes : [], errors };
}

function optionLabels(labels: Labels, { name }: HttpRoute): OptionLabel {
  return (option) => {
    const label = routeLabel(name, option);
    return { label, isSet: Object.hasOwn(labels, label) };
  };
}

function unknownOption(label: string, route: string, option: string): string {
  const options = Object.keys(ROUTE_OPTIONS);
  const meant = nearest(option, options);
  const advice =
    meant !== undefined && isRouteOption(meant)
      ? `did you mean ${routeLabel(route, meant)}?`
      : `the options of a route are ${options.join(', ')}`;
  return `${shortened(label)} is unknown: ${advice}`;
}

/** Returns the errors that involve more than one label. */
function conflictsOf(routes: readonly HttpRoute[], labels: Labels): string[] {
  if (routes.length > MAX_ROUTES) return [`a service can have at most ${MAX_ROUTES} HTTP routes`];
  const errors: string[] = [];
  const owners = new Map<string, string>();
  for (const route of routes) {
    const { name, hosts, path, internal } = route;
    if (internal) errors.push(...internalConflicts(route, routes, optionLabels(labels, route)));
    else if (hosts.length === 0) errors.push(`${routeLabel(name, 'host')} is missing`);
    for (const host of hosts) {
      const owner = owners.get(host + path);
      if (owner !== undefined)
        errors.push(`the routes ${owner} and ${name} both serve ${host}${path}`);
      owners.set(host + path, name);
    }
  }
  if (owners.size > MAX_ADDRESSES) {
    errors.push(`the routes of a service can have at most ${MAX_ADDRESSES} host names in total`);
  }
  return errors.length > 0 ? errors : optionConflicts(routes, routeLabel);
}

function shortened(text: string): string {
  return text.length > MAX_QUOTED_LENGTH ? `${text.slice(0, MAX_QUOTED_LENGTH)}...` : text;
}

function quoted(text: string): string {
  return JSON.stringify(shortened(text));
}
