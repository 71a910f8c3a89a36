// Finds combinations of route options that cannot work, or that would let a request bypass a guard.

import { sameValue } from '../equal.ts';
import { wildcardOf } from './host-name.ts';
import { type HttpRoute, ROUTE_DEFAULTS } from './http-route.ts';
import {
  GUARD_OPTIONS,
  ROUTE_OPTION_NAMES,
  ROUTE_OPTIONS,
  type RouteOption,
} from './route-options.ts';

type LabelOf = (route: string, option: RouteOption) => string;

/** Returns an error message for each conflict among the options of a service's routes. */
export function optionConflicts(routes: readonly HttpRoute[], labelOf: LabelOf): string[] {
  const errors = routes.flatMap((route) => conflictsWithin(route, labelOf));
  return errors.length > 0 ? errors : bypassedGuards(routes);
}

/** Reports whether a path is the prefix itself or is below it. */
export function isBelow(path: string, prefix: string): boolean {
  return prefix === '/' || `${path}/`.startsWith(`${prefix}/`);
}

function conflictsWithin(route: HttpRoute, labelOf: LabelOf): string[] {
  const { hosts, path, corsOrigins, redirectTo, stripPrefix } = route;
  const label = (option: RouteOption) => labelOf(route.name, option);
  const errors: string[] = [];
  const cors = ROUTE_OPTION_NAMES.find((each) => each.startsWith('cors-') && uses(route, each));
  if (cors !== undefined && corsOrigins.length === 0) {
    errors.push(`${label(cors)} requires ${label('cors-origins')}`);
  }
  if (route.corsCredentials && corsOrigins.includes('*')) {
    errors.push(
      `${label('cors-credentials')} would let every website act as a signed-in user: list the origins in ${label('cors-origins')} instead of *`,
    );
  }
  if (!isBelow(path, stripPrefix)) {
    errors.push(
      `${label('strip-prefix')} is ${stripPrefix}, but the route's path ${path} does not start with it`,
    );
  }
  if (redirectTo && stripPrefix !== '') {
    errors.push(
      `${label('redirect-to')} already replaces the route's path: remove ${label('strip-prefix')}`,
    );
  }
  const address = redirectTo?.url.replace(/^\w+:\/\//, '');
  if (hosts.some((host) => address === host + path.replace(/\/$/, ''))) {
    errors.push(
      `${label('redirect-to')} redirects the route to itself: remove its target from ${label('host')}`,
    );
  }
  return errors;
}

/** With `strip-prefix`, two routes of a host name can lead to the same path of the tasks. */
function bypassedGuards(routes: readonly HttpRoute[]): string[] {
  if (routes.every(({ stripPrefix }) => stripPrefix === '')) return [];
  const forwarded = routes.filter(({ redirectTo }) => redirectTo === undefined);
  for (const guarded of forwarded) {
    const guards = GUARD_OPTIONS.filter((option) => uses(guarded, option));
    const missingIn = new Map(
      routes.map((route) => [
        route,
        guards.find((option) => !sameValue(settingOf(route, option), settingOf(guarded, option))),
      ]),
    );
    const protectedPath = taskPathOf(guarded);
    for (const open of forwarded) {
      const missing = missingIn.get(open);
      if (missing === undefined || open.port !== guarded.port) continue;
      if (open.stripPrefix === guarded.stripPrefix || !isBelow(protectedPath, taskPathOf(open)))
        continue;
      const detour = open.stripPrefix + protectedPath;
      const covering = routes.filter(
        (each) =>
          isBelow(each.path, open.path) && isBelow(detour, each.path) && !missingIn.get(each),
      );
      const host = open.hosts.find(
        (name) => servesHost(guarded, name) && !covering.some(({ hosts }) => hosts.includes(name)),
      );
      if (host === undefined) continue;
      return [
        `because of strip-prefix, ${host}${detour} on the route ${open.name} reaches the tasks' path ${protectedPath} without the ${missing} of the route ${guarded.name}: give both routes the same ${missing}, or the same strip-prefix`,
      ];
    }
  }
  return [];
}

function servesHost({ hosts }: HttpRoute, name: string): boolean {
  return hosts.some(
    (host) => host === name || host === wildcardOf(name) || name === wildcardOf(host),
  );
}

/** Returns the prefix of the paths that the tasks receive from a route. */
function taskPathOf({ path, stripPrefix }: HttpRoute): string {
  return path.slice(stripPrefix.length) || '/';
}

function settingOf(route: Omit<HttpRoute, 'name'>, option: RouteOption): unknown {
  return route[ROUTE_OPTIONS[option].field];
}

function uses(route: HttpRoute, option: RouteOption): boolean {
  return !sameValue(settingOf(route, option), settingOf(ROUTE_DEFAULTS, option));
}
