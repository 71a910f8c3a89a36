// Decides which addresses of a service receive probes.

import type { HttpRoute } from '../../../shared/gen/shoal/v1/ingress.ts';
import type { PortConfig, Service } from '../../../shared/gen/shoal/v1/objects.ts';
import { hostOf, portProbeOf, probePathOf } from '../../../shared/model/http/probe.ts';
import { routesOfSpec } from '../../../shared/model/http/service-routes.ts';
import { isWebPort } from '../../../shared/model/http/web-ports.ts';
import { isJob } from '../../../shared/model/jobs/jobs.ts';

/** A route or a published port, and the path that a probe requests from a task. */
export type Target = Readonly<
  {
    /** Identifies the URL, also if a release moves it to another service. */
    key: string;
    path: string;
    /** Set if a port has responded with HTTP before, so that a missing response counts as it does for a route. */
    isHttp?: boolean;
  } & ({ route: HttpRoute; port?: undefined } | { route?: undefined; port: PortConfig })
>;

export function targetsOf(service: Service): Target[] {
  const { spec, endpoint } = service;
  if (spec === undefined || isJob(spec)) return [];
  const routes = routesOfSpec(spec);
  const ports = (endpoint?.ports ?? []).flatMap((port) => {
    const path = portPathOf(port, routes, portProbeOf(spec.labels));
    return path === undefined ? [] : [{ key: `:${port.publishedPort} ${path}`, path, port }];
  });
  const all = [...routes.flatMap((route) => routeTarget(service, route) ?? []), ...ports];
  return [...new Map(all.map((target) => [target.key, target])).values()];
}

/** Reports whether the probe of a route requests the same page as that of a published port, under the site's own host name. */
export function isProbedByName(service: Service, { port, path }: Target): boolean {
  return targetsOf(service).some(
    ({ route, path: other }) =>
      route !== undefined && !route.internal && route.port === port?.targetPort && other === path,
  );
}

/** A route or a published port that receives no probes. */
export type Unprobed = Pick<Target, 'route' | 'port'> & Readonly<{ reason: string }>;

/** Returns the public addresses of a service that `targetsOf` omits. */
export function unprobedOf({ spec, endpoint }: Service): Unprobed[] {
  if (spec === undefined || isJob(spec)) return [];
  const [routes, setting] = [routesOfSpec(spec), portProbeOf(spec.labels)];
  const off = 'its probe is turned off';
  const ofRoutes = routes
    .filter((route) => probePathOf(route) === undefined)
    .map((route) => {
      const unset = route.probe === 'false' ? off : 'its "probe" names no path';
      return { route, reason: route.redirectTo ? 'it is a redirect' : unset };
    });
  const ofPorts = (endpoint?.ports ?? [])
    .filter((port) => port.publishedPort !== 0 && portPathOf(port, routes, setting) === undefined)
    .map((port) => {
      const isRouted = routes.some((route) => route.port === port.targetPort);
      const unset = isRouted ? 'its route receives no probes' : 'it is not a usual web port';
      return { port, reason: setting === 'false' ? off : unset };
    });
  return [...ofRoutes, ...ofPorts];
}

/** Returns undefined if the route receives no probes. */
export function routeTarget(service: Service, route: HttpRoute): Target | undefined {
  const path = probePathOf(route);
  return path === undefined
    ? undefined
    : { key: `${authorityOf(service, route)}${route.path} ${path}`, path, route };
}

/** Returns the host name of a route, or the service name and port of an internal one. */
export function authorityOf({ spec }: Service, route: HttpRoute): string {
  return route.internal ? `${spec?.name}:${route.port}` : hostOf(route);
}

/** A port that a route also uses follows the rules of that route. */
function portPathOf(
  { protocol, targetPort, publishedPort }: PortConfig,
  routes: readonly HttpRoute[],
  setting: string,
): string | undefined {
  if (protocol !== 'tcp' || publishedPort === 0 || setting === 'false') return undefined;
  const own = routes.filter(({ port, redirectTo }) => port === targetPort && !redirectTo);
  if (own.length > 0) {
    const paths = own.map((route) => (route.protocol === 'http' ? probePathOf(route) : undefined));
    return paths.includes(undefined) ? undefined : setting || paths[0];
  }
  return isWebPort({ targetPort, publishedPort }) ? setting || '/' : undefined;
}
