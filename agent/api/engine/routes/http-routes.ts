import type { RouteHostJson, RoutesJson } from '../../../../shared/docker/api/routes.ts';
import { type Call, json, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { routesJson } from '../json/http-routes.ts';
import { anyOf, parseFilters } from '../query/filters.ts';
import { isDnsName } from '../services/host-name-warnings.ts';
import { lookUpNames } from './dns-warnings.ts';

type Deps = Pick<EngineDeps, 'access' | 'clock' | 'resolveName'>;

/** Lists the HTTP routes of services. Docker has no such endpoint. */
export function httpRouteRoutes(deps: Deps): Route[] {
  return [['GET /routes', (call) => list(deps, call)]];
}

async function list(deps: Deps, call: Call): Promise<Reply> {
  const filters = parseFilters(call.query, ['service', 'host']);
  const listed = await deps.access
    .control(call.caller)
    .listRoutes(call.signal, call.query.getAll('probe'));
  const routes = listed.routes.filter(
    ({ serviceId, serviceName, hosts }) =>
      anyOf(filters, 'service', (value) => value === serviceId || value === serviceName) &&
      anyOf(filters, 'host', (value) =>
        hosts.some(({ host }) => serves(host, value.toLowerCase())),
      ),
  );
  return json(await withDns(deps, call, routesJson({ ...listed, routes }, deps.clock.now())));
}

/** Looks up the host names of the services in the parameter `dns`. */
async function withDns(deps: Deps, call: Call, listed: RoutesJson): Promise<RoutesJson> {
  const ids = call.query.getAll('dns');
  const names = listed.Routes.filter(({ ServiceID }) => ids.includes(ServiceID))
    .flatMap(({ Hosts }) => Hosts.map(({ Host }) => Host))
    .filter(isDnsName);
  if (names.length === 0) return listed;
  const { cluster } = await deps.access.control(call.caller).getCluster(call.signal);
  const found = await lookUpNames(deps, cluster, names);
  const withState = (host: RouteHostJson): RouteHostJson => {
    if (!found.has(host.Host)) return host;
    const addresses = found.get(host.Host);
    if (addresses === undefined) return { ...host, Dns: 'unknown' };
    return { ...host, Dns: addresses.length > 0 ? 'found' : 'missing' };
  };
  const Routes = listed.Routes.map((route) => ({ ...route, Hosts: route.Hosts.map(withState) }));
  return { ...listed, Routes };
}

/** Reports whether a route's host name, which can be a wildcard, matches `name`. */
function serves(host: string, name: string): boolean {
  return host === name || host === name.replace(/^[^.]+/, '*');
}
