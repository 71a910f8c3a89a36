// Creates the results of a release's addresses.

import type { AddressResultJson, ResultSeverity } from '../../../shared/docker/api/release.ts';
import type {
  AddressResult,
  Release,
  Service,
  Visit,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { isUnprobedHttp2, PORT_TIMEOUT_MS } from '../../../shared/model/http/probe.ts';
import { routesOfSpec } from '../../../shared/model/http/service-routes.ts';
import {
  authorityOf,
  routeTarget,
  type Target,
  targetsOf,
  unprobedOf,
} from '../../integrations/traffic/targets.ts';
import type { ReadView } from '../../store/types.ts';

export type Address = Readonly<{ service: Service; target: Target }>;
/** The results of finished visits, by `addressKey`. */
export type Visited = ReadonlyMap<string, AddressResult>;

type Place = Readonly<{ service: Service; target: Pick<Target, 'route' | 'port'> }>;
type Outcome = Readonly<{
  result: AddressResultJson['Result'];
  severity: ResultSeverity;
  reason: string;
  visit?: Visit | undefined;
}>;

export const addressKey = ({ service, target }: Address): string => `${service.id} ${target.key}`;

/** Returns the addresses that receive probes. Includes those of unchanged services, because a change of a database can break a site. */
export function addressesOf(view: ReadView, release: Release): Address[] {
  return servicesIn(view, release).flatMap((service) =>
    [...targetsOf(service), ...switchedTargets(release, service)].map((target) => ({
      service,
      target,
    })),
  );
}

/** The key in a baseline for a port whose running tasks have served HTTP/1.1, and now get HTTP/2. */
export function switchKey({ spec }: Service, port: number): string {
  return `http2 ${spec?.name}:${port}`;
}

/** A gRPC server can fail a plain request, but a process that has responded to one also has to do so with HTTP/2. */
function switchedTargets({ respondingAddresses }: Release, service: Service): Target[] {
  return routesOfSpec(service.spec).flatMap((route) => {
    const isSwitched =
      isUnprobedHttp2(route) && respondingAddresses.includes(switchKey(service, route.port));
    const target = isSwitched && routeTarget(service, { ...route, protocol: 'http' });
    return target ? { key: target.key, path: target.path, route } : [];
  });
}

/** Returns a result for each route and each published port of a release. */
export function addressResults(
  view: ReadView,
  release: Release,
  visited: Visited,
): AddressResult[] {
  const probed = addressesOf(view, release).map(
    (one) => visited.get(addressKey(one)) ?? unchecked(one, 'the release ended first', 'none'),
  );
  const others = servicesIn(view, release).flatMap((service) =>
    unprobedOf(service)
      .filter(
        ({ route }) =>
          !switchedTargets(release, service).some((one) => one.route?.name === route?.name),
      )
      .map((target) => unchecked({ service, target }, target.reason, 'none')),
  );
  return [...probed, ...others];
}

/** Returns the result of a visit that does not fail the release. */
export function visitResult(place: Place, visit: Visit): AddressResult {
  if (visit.error !== undefined) return failed(place, visit.error, 'warning', visit);
  if (visit.status > 0)
    return resultOf(place, { result: 'responded', severity: 'none', reason: '', visit });
  const reason = `it sent no HTTP response within ${PORT_TIMEOUT_MS / 1000} s, and may use another protocol`;
  return resultOf(place, { result: 'unchecked', severity: 'warning', reason, visit });
}

export function failed(
  place: Place,
  reason: string,
  severity: ResultSeverity,
  visit?: Visit,
): AddressResult {
  return resultOf(place, { result: 'failed', severity, reason, visit });
}

export function unchecked(place: Place, reason: string, severity: ResultSeverity): AddressResult {
  return resultOf(place, { result: 'unchecked', severity, reason });
}

function resultOf({ service, target: { route, port } }: Place, outcome: Outcome): AddressResult {
  const declared = route
    ? authorityOf(service, route) + (route.path === '/' ? '' : route.path)
    : `port ${port?.publishedPort}/${port?.protocol}`;
  return {
    service: service.spec?.name ?? '',
    address: outcome.visit?.address ?? declared,
    route: route?.name ?? '',
    publishedPort: port?.protocol === 'tcp' ? port.publishedPort : 0,
    ...outcome,
  };
}

function servicesIn(view: ReadView, { services }: Release): Service[] {
  return services.flatMap(({ serviceId }) => view.get('service', serviceId) ?? []);
}
