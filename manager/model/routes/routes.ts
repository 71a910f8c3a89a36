import { isShoalError } from '../../../shared/errors.ts';
import type { HttpRoute, ServiceRoutes } from '../../../shared/gen/shoal/v1/ingress.ts';
import type { ClusterSpec, Node, Service } from '../../../shared/gen/shoal/v1/objects.ts';
import { estimatedLoadMs, parseHtpasswd } from '../../../shared/model/http/htpasswd.ts';
import { ingressSettingsOf } from '../../../shared/model/http/ingress-settings.ts';
import { isInternal } from '../../../shared/model/http/internal-routes.ts';
import { routesOfSpec } from '../../../shared/model/http/service-routes.ts';
import { meetsConstraints, parseConstraints } from '../../../shared/model/service/constraint.ts';
import type { ReadView } from '../../store/types.ts';
import { textData } from '../secret-data.ts';
import { canarySplitOf } from '../services/canary.ts';
import { holdsConnections, queuesByDefault } from '../services/scaling.ts';
import { closingRoutesOf, internalAddressesOf } from './internal-routes.ts';
import { plannedGapOf } from './planned-gap.ts';
import { awaitsFirstListener, notListeningIds } from './route-readiness.ts';
import { previousTargetsOf } from './route-targets.ts';

type Hashes = Record<string, string>;

const parsedSecrets = new WeakMap<Uint8Array, Hashes>();

/** Returns a function that reports whether a node serves the routes with host names. All nodes serve the internal routes. */
export function proxyNodeFilter(
  view: ReadView,
  cluster: ClusterSpec | undefined = view.cluster()?.spec,
): (node: Node) => boolean {
  const constraints = parseConstraints(ingressSettingsOf(cluster).constraints);
  // A node without a description has never connected.
  return (node) => node.description !== undefined && meetsConstraints(constraints, node);
}

/** Returns the assignment item `routes/SERVICE`, or undefined if the service has neither routes nor closing ones. */
export function serviceRoutesOf(view: ReadView, service: Service): ServiceRoutes | undefined {
  const routes = routesOfSpec(service.spec);
  const tasks = [...view.tasksOfService(service.id)];
  const closing = closingRoutesOf(service, tasks);
  if (routes.length + closing.length === 0) return undefined;
  const canary = canarySplitOf(view, service);
  const taskIds = notListeningIds(tasks);
  const internal =
    [...routes, ...closing].some(isInternal) && internalAddressesOf(view, service, tasks);
  return {
    serviceId: service.id,
    serviceName: service.spec?.name ?? '',
    routes: routes.map((route) => withHashes(view, route)),
    hold:
      holdsConnections(service) ||
      plannedGapOf(view, service) !== undefined ||
      awaitsFirstListener(tasks),
    ...(canary && { canary }),
    ...(queuesByDefault(service) && { queuesByDefault: true }),
    ...(internal && { internal }),
    ...(closing.length > 0 && { closing: { routes: closing } }),
    previousTargets: previousTargetsOf(service, tasks),
    ...(taskIds.length > 0 && { notListening: { taskIds } }),
  };
}

/**
 * Returns the item for the proxies that serve only internal routes, or undefined if the service has none. The other routes
 * stay without their host names and users, because they determine which identity headers all routes remove.
 */
export function internalRoutesOf(all: ServiceRoutes): ServiceRoutes | undefined {
  if (!all.routes.some(isInternal) && all.closing === undefined) return undefined;
  const routes = all.routes.map((route) => ({
    ...route,
    hosts: [],
    allow: [],
    basicAuth: undefined,
  }));
  return { ...all, routes };
}

/** Returns the time in which a proxy loads the users of these routes. Routes with the same users share one list. */
export function usersLoadMs(view: ReadView, routes: readonly HttpRoute[]): number {
  const secrets = new Set(routes.flatMap(({ basicAuth }) => basicAuth?.secret ?? []));
  const lists = new Map<string, Hashes>();
  for (const secret of secrets) {
    const hashes = hashesOfSecret(view, secret);
    lists.set(Object.entries(hashes).sort().join(), hashes);
  }
  return [...lists.values()].reduce((sum, hashes) => sum + estimatedLoadMs(hashes), 0);
}

function withHashes(view: ReadView, route: HttpRoute): HttpRoute {
  if (route.basicAuth === undefined) return route;
  const { secret } = route.basicAuth;
  return { ...route, basicAuth: { secret, hashes: hashesOfSecret(view, secret) } };
}

/** Returns no hashes for a missing or invalid file, which makes the proxies reject all requests. */
function hashesOfSecret(view: ReadView, name: string): Hashes {
  const secret = view.byName('secret', name);
  if (secret === undefined) return {};
  const data = textData(secret);
  let hashes = parsedSecrets.get(data);
  try {
    hashes ??= parseHtpasswd(data);
  } catch (error) {
    if (!isShoalError(error, 'invalid-argument')) throw error;
    hashes = {};
  }
  parsedSecrets.set(data, hashes);
  return hashes;
}
