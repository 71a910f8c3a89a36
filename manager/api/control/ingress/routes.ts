// Validates HTTP routes against the other objects of the cluster. The checks use the store's indexes, and their callers
// hold the exclusive lock, because the store does not detect these conflicts when it applies a write.

import { isShoalError, ShoalError } from '../../../../shared/errors.ts';
import type { HttpRoute } from '../../../../shared/gen/shoal/v1/ingress.ts';
import type { ClusterSpec, Service, ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { HTTP_PREFIX } from '../../../../shared/labels/names.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { zoneOf } from '../../../../shared/model/http/dns-settings.ts';
import { isWildcard, wildcardOf } from '../../../../shared/model/http/host-name.ts';
import { parseHtpasswd } from '../../../../shared/model/http/htpasswd.ts';
import { ingressSettingsOf } from '../../../../shared/model/http/ingress-settings.ts';
import { isPublic } from '../../../../shared/model/http/internal-routes.ts';
import {
  routeAddresses,
  routeErrors,
  routeLabel,
  routesOf,
} from '../../../../shared/model/http/routes.ts';
import { routesOfSpec, unroutableReason } from '../../../../shared/model/http/service-routes.ts';
import { CONTROL_PORT, IMAGE_PORT, RAFT_PORT } from '../../../../shared/process/manager-start.ts';
import { invalid, precondition } from '../../../model/errors.ts';
import { displayName } from '../../../model/find.ts';
import { internalRouteObstacle } from '../../../model/routes/internal-routes.ts';
import { proxyNodeFilter, usersLoadMs } from '../../../model/routes/routes.ts';
import { secretData } from '../../../model/secret-data.ts';
import { FIRST_DYNAMIC_PORT, LAST_DYNAMIC_PORT } from '../../../scheduling/allocator/ports.ts';
import { publishedPorts } from '../../../store/indexes.ts';
import { claimedRoutes, PUBLIC_ROUTE } from '../../../store/route-keys.ts';
import type { ReadView } from '../../../store/types.ts';
import { checkDefaultHosts, checkNotDefault } from './default-hosts.ts';

/** Reports whether a service is in the caller's scope. Undefined stands for a caller without a scope. */
export type InScope = ((spec: ServiceSpec | undefined) => boolean) | undefined;

const MAX_LISTED_ERRORS = 5;
/** Maximum time in which a proxy loads all htpasswd files. Routes that need a reload wait that long. */
const MAX_USERS_LOAD_MS = 10_000;

/** Validates the routes of a new or updated service, and its published ports against the proxies' ports. */
export function checkRoutes(
  view: ReadView,
  spec: ServiceSpec,
  stored: Service | undefined,
  inScope: InScope,
): void {
  checkRouteLabels(spec, stored);
  checkPublishedPorts(view, spec, stored);
  const routes = routesOfSpec(spec);
  if (routes.length === 0) return;
  if (view.countByKey('network', 'role', 'ingress') === 0) {
    throw precondition(
      'an HTTP route needs the ingress network, but no ingress network is present: create one with "docker network create --ingress --driver overlay ingress"',
    );
  }
  checkInternal(view, spec, stored);
  const before = stored === undefined ? [] : claimedRoutes(stored);
  const claimed = new Set(routeAddresses(before));
  if (claimed.size === 0 && routes.some(isPublic))
    checkUnpublished(view, proxyPorts(view.cluster()?.spec), stored, inScope);
  if (before.length === 0) checkHaproxy(view);
  for (const { hosts, path } of routes) {
    for (const host of hosts) {
      if (claimed.has(host + path)) continue;
      if (inScope !== undefined) {
        checkHostScope(view, host, inScope);
        checkNotDefault(view, host);
        checkDelegated(view, host);
      }
      checkUnrouted(view, host + path);
    }
  }
  for (const route of routes) checkSecrets(view, route);
  checkUsersLoad(view, routes, stored);
}

/** Returns a service's `scopedHosts` after a change. A host name keeps its origin while a rollback can restore it. */
export function scopedHostsOf(
  spec: ServiceSpec,
  stored: Service | undefined,
  inScope: InScope,
): Pick<Service, 'scopedHosts'> {
  const before = stored?.scopedHosts?.names;
  if (inScope === undefined && before === undefined) return {};
  const hostsOf = (one: ServiceSpec | undefined) => routesOfSpec(one).flatMap(({ hosts }) => hosts);
  const known = new Set([stored?.spec, stored?.previousSpec].flatMap(hostsOf));
  const added = inScope === undefined ? [] : hostsOf(spec).filter((host) => !known.has(host));
  const names = [...new Set([...(before ?? []).filter((host) => known.has(host)), ...added])];
  return { scopedHosts: names.length > 0 ? { names } : undefined };
}

/** An obstacle that the service already has is reported as a problem, and does not block its other changes. */
function checkInternal(view: ReadView, spec: ServiceSpec, stored: Service | undefined): void {
  const obstacle = internalRouteObstacle(view, spec);
  if (obstacle === undefined) return;
  if (obstacle !== (stored?.spec && internalRouteObstacle(view, stored.spec)))
    throw precondition(obstacle);
}

/** Throws if every node that would run a proxy lacks a supported HAProxy. */
function checkHaproxy(view: ReadView): void {
  const isProxyNode = proxyNodeFilter(view);
  let example: string | undefined;
  for (const node of view.all('node')) {
    if (!isProxyNode(node)) continue;
    const problem = node.description?.haproxyProblem;
    if (!problem) return;
    example ??= `on ${displayName('node', node)}, ${problem}`;
  }
  if (example !== undefined) throw precondition(`no node can serve HTTP routes: ${example}`);
}

/** Reports whether a cluster spec moves the proxies to other ports. */
export function changesProxyPorts(spec: ClusterSpec | undefined, view: ReadView): boolean {
  return (
    spec?.httpIngress !== undefined &&
    !sameValue(proxyPorts(spec), proxyPorts(view.cluster()?.spec))
  );
}

/** Checks new settings of the proxies against the nodes and the published ports. */
export function checkProxySettings(view: ReadView, spec: ClusterSpec): void {
  checkProxyPorts(view, spec);
  checkDefaultHosts(view, spec);
  const { constraints } = ingressSettingsOf(spec);
  if (sameValue(constraints, ingressSettingsOf(view.cluster()?.spec).constraints)) return;
  if (view.countByKey('service', 'route', PUBLIC_ROUTE) === 0) return;
  if ([...view.all('node')].some(proxyNodeFilter(view, spec))) return;
  throw precondition(
    'HTTP ingress: no node meets these constraints, so all routes would become unreachable: label the nodes first',
  );
}

function checkProxyPorts(view: ReadView, spec: ClusterSpec): void {
  if (!changesProxyPorts(spec, view)) return;
  const ports = proxyPorts(spec);
  for (const port of ports) {
    if ([CONTROL_PORT, RAFT_PORT, IMAGE_PORT].includes(port)) {
      throw invalid(`HTTP ingress: port ${port} is reserved for the cluster: use another port`);
    }
    if (port >= FIRST_DYNAMIC_PORT && port <= LAST_DYNAMIC_PORT) {
      throw invalid(
        `HTTP ingress: ports ${FIRST_DYNAMIC_PORT} to ${LAST_DYNAMIC_PORT} are reserved for published ports: use another port`,
      );
    }
  }
  if (view.countByKey('service', 'route', PUBLIC_ROUTE) > 0) checkUnpublished(view, ports);
}

/** Invalid labels that are already stored have no effect, and are accepted while they are unchanged. */
function checkRouteLabels(spec: ServiceSpec, stored: Service | undefined): void {
  const errors = routeErrors(spec.labels);
  const reason = routesOf(spec.labels).length > 0 ? unroutableReason(spec) : undefined;
  if (errors.length === 0 && reason === undefined) return;
  const before = stored?.spec;
  const isUnchanged =
    before !== undefined &&
    routesOfSpec(before).length === 0 &&
    sameValue(routeLabelsOf(before), routeLabelsOf(spec));
  if (isUnchanged) return;
  throw invalid(reason ?? `labels: ${errors.slice(0, MAX_LISTED_ERRORS).join('; ')}`);
}

function routeLabelsOf({ labels }: ServiceSpec): Record<string, string> {
  return Object.fromEntries(Object.entries(labels).filter(([key]) => key.startsWith(HTTP_PREFIX)));
}

function proxyPorts(spec: ClusterSpec | undefined): number[] {
  const { httpPort, httpsPort } = ingressSettingsOf(spec);
  return [httpPort, httpsPort];
}

/** Rejects a new published port that the proxies listen on. They listen only while a route has a host name. */
function checkPublishedPorts(view: ReadView, spec: ServiceSpec, stored: Service | undefined): void {
  const reserved = proxyPorts(view.cluster()?.spec);
  const conflicts = (ports: NonNullable<ServiceSpec['endpoint']>['ports']) =>
    ports
      .filter((port) => (port.protocol || 'tcp') === 'tcp' && reserved.includes(port.publishedPort))
      .map(({ publishedPort }) => publishedPort);
  const wanted = conflicts(spec.endpoint?.ports ?? []);
  if (wanted.length === 0) return;
  const hadRoutes = stored !== undefined && claimedRoutes(stored).some(isPublic);
  const hasRoutes = routesOfSpec(spec).some(isPublic);
  const others = view.countByKey('service', 'route', PUBLIC_ROUTE) - Number(hadRoutes);
  if (!hasRoutes && others === 0) return;
  const held = stored && (hadRoutes || !hasRoutes) ? conflicts(publishedPorts(stored)) : [];
  const port = wanted.find((each) => !held.includes(each));
  if (port === undefined) return;
  throw invalid(
    `port '${port}' is already in use by the proxies that serve HTTP routes: publish another port, or serve this service through a route only`,
  );
}

/** Rejects proxy ports that a service other than `own` publishes. */
function checkUnpublished(
  view: ReadView,
  ports: readonly number[],
  own?: Service,
  inScope?: InScope,
): void {
  for (const port of ports) {
    const other = view.byKey('service', 'port', `tcp/${port}`).find(({ id }) => id !== own?.id);
    if (other === undefined) continue;
    const name = inScope?.(other.spec) === false ? 'another service' : nameOf(other);
    throw invalid(
      `HTTP routes need port '${port}', which is already in use by ${name}: stop publishing that port, or choose other ports with "shoal route proxy update"`,
    );
  }
}

/** A host name overlaps with itself, with the wildcard that matches it, and with the names that it matches. */
function checkHostScope(view: ReadView, host: string, inScope: NonNullable<InScope>): void {
  const overlapping = isWildcard(host)
    ? view.byKey('service', 'routeDomain', host)
    : [host, wildcardOf(host) ?? host].flatMap((name) => view.byKey('service', 'route', name));
  if (overlapping.every(({ spec }) => inScope(spec))) return;
  throw new ShoalError(
    'permission-denied',
    `the host name ${host} overlaps with a route outside the scope of this user or token: use another name, or ask an administrator`,
  );
}

/** A new name in a zone that the leader keeps would get records and certificates. The caller has checked the scope. */
function checkDelegated(view: ReadView, host: string): void {
  const dns = view.cluster()?.spec?.dns;
  if (!dns?.provider || zoneOf(dns, host) === undefined) return;
  const isAllowed = (name: string) =>
    dns.delegated.includes(name) || view.countByKey('service', 'route', name) > 0;
  if ([host, wildcardOf(host) ?? host].some(isAllowed)) return;
  throw new ShoalError(
    'permission-denied',
    `the host name ${host} would get DNS records, which this user or token cannot create: ask an administrator to run "shoal dns enable --delegate '${host}'"`,
  );
}

function checkUnrouted(view: ReadView, address: string): void {
  const [other] = view.byKey('service', 'route', address);
  if (other === undefined) return;
  throw invalid(
    routeAddresses(routesOfSpec(other.spec)).includes(address)
      ? `the route ${address} is already in use by ${nameOf(other)}: use another host name or path`
      : `the route ${address} is reserved for a rollback of ${nameOf(other)}: wait until its update has finished`,
  );
}

function checkSecrets(view: ReadView, { name, basicAuth, certificateSecret }: HttpRoute): void {
  if (certificateSecret !== '')
    requireSecret(view, routeLabel(name, 'certificate'), certificateSecret);
  if (basicAuth === undefined) return;
  const label = routeLabel(name, 'basic-auth');
  const data = requireSecret(view, label, basicAuth.secret);
  try {
    parseHtpasswd(data);
  } catch (error) {
    if (!isShoalError(error, 'invalid-argument')) throw error;
    throw invalid(
      `${label}: secret ${basicAuth.secret} is not a usable htpasswd file: ${error.message}`,
    );
  }
}

/** A cluster that already exceeds the limit accepts every change that does not add to the time. */
function checkUsersLoad(view: ReadView, routes: HttpRoute[], stored: Service | undefined): void {
  const own = routesOfSpec(stored?.spec);
  const known = new Set(own.map(({ basicAuth }) => basicAuth?.secret));
  if (routes.every(({ basicAuth }) => basicAuth === undefined || known.has(basicAuth.secret)))
    return;
  const others = view
    .byKey('service', 'route', PUBLIC_ROUTE)
    .flatMap(({ id, spec }) => (id === stored?.id ? [] : routesOfSpec(spec)));
  const loadMs = usersLoadMs(view, [...others, ...routes]);
  if (loadMs <= MAX_USERS_LOAD_MS || loadMs <= usersLoadMs(view, [...others, ...own])) return;
  throw precondition(
    `the proxies would need more than ${MAX_USERS_LOAD_MS / 1000} s to load the htpasswd files of all routes in the cluster: use fewer users, the default cost of "htpasswd -B", or the same file for several routes`,
  );
}

function requireSecret(view: ReadView, label: string, name: string): Uint8Array {
  const data = secretData(view, name);
  if (data === undefined) throw invalid(`${label}: secret not found: ${name}`);
  return data;
}

function nameOf({ id, spec }: Service): string {
  return `service '${spec?.name}' (${id})`;
}
