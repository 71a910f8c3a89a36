import { type Call, json, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { routesJson } from '../json/http-routes.ts';
import { anyOf, parseFilters } from '../query/filters.ts';

type Deps = Pick<EngineDeps, 'access' | 'clock'>;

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
  return json(routesJson({ ...listed, routes }, deps.clock.now()));
}

/** Reports whether a route's host name, which can be a wildcard, matches `name`. */
function serves(host: string, name: string): boolean {
  return host === name || host === name.replace(/^[^.]+/, '*');
}
