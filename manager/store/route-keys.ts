// The keys of the secondary indexes with which the control API finds conflicting HTTP routes.

import type { HttpRoute } from '../../shared/gen/shoal/v1/ingress.ts';
import type { Service } from '../../shared/gen/shoal/v1/objects.ts';
import { wildcardOf } from '../../shared/model/http/host-name.ts';
import { routeAddresses } from '../../shared/model/http/routes.ts';
import { routesOfSpec } from '../../shared/model/http/service-routes.ts';
import { canaryRulesOf } from '../../shared/model/service/rollout-labels.ts';

/** The key of the `route` index under which every service with a route is found. */
export const ANY_ROUTE = '';
/** The key of the services that have a route with a host name. No host name has a space. */
export const PUBLIC_ROUTE = 'public route';
/** The key of the services that have an internal route. */
export const INTERNAL_ROUTE = 'internal route';

/**
 * Returns the routes whose names and secrets are reserved for a service. During an update that can roll back
 * automatically, they include the previous routes, because the orchestrator and the canary analysis restore those
 * without validation.
 */
export function claimedRoutes({ spec, previousSpec, updateStatus }: Service): readonly HttpRoute[] {
  const canRollBack =
    (updateStatus?.state === 'updating' || updateStatus?.state === 'paused') &&
    (spec?.update?.failureAction === 'rollback' ||
      (!updateStatus.promoted && canaryRulesOf(spec?.labels ?? {})?.analysis !== undefined));
  return canRollBack ? [...routesOfSpec(spec), ...routesOfSpec(previousSpec)] : routesOfSpec(spec);
}

export function routeKeys(service: Service): string[] {
  const routes = claimedRoutes(service);
  if (routes.length === 0) return [];
  const kinds = new Set(routes.map(({ internal }) => (internal ? INTERNAL_ROUTE : PUBLIC_ROUTE)));
  const hosts = routes.flatMap((route) => route.hosts);
  return [ANY_ROUTE, ...kinds, ...routeAddresses(routes), ...hosts];
}

export function routeDomainKeys(service: Service): string[] {
  return claimedRoutes(service).flatMap(({ hosts }) =>
    hosts.flatMap((host) => wildcardOf(host) ?? []),
  );
}
