// An internal route has no host name. It serves the calls of other tasks to one port of the service's virtual IPs.

import type { HttpRoute } from './http-route.ts';
import { ROUTE_OPTION_NAMES, type RouteOption } from './route-options.ts';

/** The options that do not depend on a host name, a browser or the address of a visitor. */
const INTERNAL_OPTIONS: readonly RouteOption[] = [
  'internal',
  'port',
  'protocol',
  'timeout',
  'max-body',
  'request-headers',
  'response-headers',
  'probe',
  'queue',
];

/** Calls have no timeout without a route, so the default must not end a long one. */
const INTERNAL_TIMEOUT_MS = 3_600_000;

/** Returns the label of a route's option, and whether the service has that label. */
export type OptionLabel = (option: RouteOption) => Readonly<{ label: string; isSet: boolean }>;

export const isInternal = ({ internal }: HttpRoute): boolean => internal;

export const isPublic = ({ internal }: HttpRoute): boolean => !internal;

export function withInternalDefaults(route: HttpRoute, labelOf: OptionLabel): HttpRoute {
  if (!route.internal) return route;
  const timeoutMs = labelOf('timeout').isSet ? route.timeoutMs : INTERNAL_TIMEOUT_MS;
  return { ...route, redirect: false, timeoutMs };
}

/** Returns an error message for each option that an internal route cannot have, and for a port that another one serves. */
export function internalConflicts(
  route: HttpRoute,
  routes: readonly HttpRoute[],
  labelOf: OptionLabel,
): string[] {
  const errors = ROUTE_OPTION_NAMES.filter(
    (option) => labelOf(option).isSet && !INTERNAL_OPTIONS.includes(option),
  ).map(
    (option) =>
      `${labelOf(option).label} does not apply to an internal route: remove it, or move it to a second route with a host name`,
  );
  const first = routes.find(({ internal, port }) => internal && port === route.port) ?? route;
  return first === route
    ? errors
    : [
        ...errors,
        `the internal routes ${first.name} and ${route.name} both serve port ${route.port}`,
      ];
}
