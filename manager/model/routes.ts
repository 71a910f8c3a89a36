import { isShoalError } from '../../shared/errors.ts';
import type { HttpRoute, ServiceRoutes } from '../../shared/gen/shoal/v1/ingress.ts';
import type { ClusterSpec, Node, Service } from '../../shared/gen/shoal/v1/objects.ts';
import { parseHtpasswd } from '../../shared/model/http/htpasswd.ts';
import { ingressSettingsOf } from '../../shared/model/http/ingress-settings.ts';
import { routesOfSpec } from '../../shared/model/http/service-routes.ts';
import { meetsConstraints, parseConstraints } from '../../shared/model/service/constraint.ts';
import { supports } from '../../shared/version-gates/support.ts';
import type { ReadView } from '../store/types.ts';
import { canarySplitOf } from './canary.ts';
import { holdsConnections } from './scaling.ts';

type Hashes = Record<string, string>;

const parsedSecrets = new WeakMap<Uint8Array, Hashes>();

/** Returns a function that reports whether a node runs a proxy while the cluster has routes. */
export function proxyNodeFilter(cluster: ClusterSpec | undefined): (node: Node) => boolean {
  const constraints = parseConstraints(ingressSettingsOf(cluster).constraints);
  return (node) =>
    supports(node.description?.features, 'http-routes') && meetsConstraints(constraints, node);
}

/** Returns the assignment item `routes/SERVICE`, or undefined if the service has no routes. */
export function serviceRoutesOf(view: ReadView, service: Service): ServiceRoutes | undefined {
  const routes = routesOfSpec(service.spec);
  if (routes.length === 0) return undefined;
  const state = service.updateStatus?.state;
  const canary = canarySplitOf(view, service);
  return {
    serviceId: service.id,
    serviceName: service.spec?.name ?? '',
    routes: routes.map((route) => withHashes(view, route)),
    // An update that stops a task before it starts the new one can leave the service without a backend.
    hold: holdsConnections(service) || state === 'updating' || state === 'rollback_started',
    ...(canary && { canary }),
  };
}

function withHashes(view: ReadView, route: HttpRoute): HttpRoute {
  if (route.basicAuth === undefined) return route;
  const { secret } = route.basicAuth;
  const data = view.byName('secret', secret)?.spec?.data;
  return { ...route, basicAuth: { secret, hashes: data === undefined ? {} : hashesOf(data) } };
}

/** Returns no hashes for an invalid file, which makes the proxies reject all requests. */
function hashesOf(data: Uint8Array): Hashes {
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
