import {
  addressText,
  certificateText,
  errorRate,
  isExpired,
  percentText,
  trafficTexts,
} from '../shared/dashboard/route-text.ts';
import type { Level } from '../shared/dashboard/tasks.ts';
import type { RouteJson } from '../shared/docker/api/routes.ts';

/** A route with a higher fraction of errors is shown as a problem. */
const MAX_ERROR_RATE = 0.05;
const LEVEL_ORDER: readonly Level[] = ['bad', 'busy', 'ok', 'off'];

export type HttpRouteRow = ReturnType<typeof rowOf>;

/** Returns a row for each route, with the problems first. */
export function httpRouteRows(routes: readonly RouteJson[], nowMs: number): HttpRouteRow[] {
  const rank = ({ level }: HttpRouteRow) => LEVEL_ORDER.indexOf(level);
  return routes.map((route) => rowOf(route, nowMs)).sort((a, b) => rank(a) - rank(b));
}

function rowOf(route: RouteJson, nowMs: number) {
  const { ServiceID, ServiceName, Name, Hosts, Port, ReadyBackends, DesiredBackends } = route;
  const problem = problemOf(route, nowMs);
  const shown = Hosts.find((host) => host.CertificateError || isExpired(host, nowMs)) ?? Hosts[0];
  const { Canary } = route;
  const canary = trafficTexts(Canary?.Traffic);
  const notes = [
    route.RedirectTo ? `redirects to ${route.RedirectTo}` : `${ServiceName}:${Port}`,
    problem,
    Canary &&
      `canary gets ${percentText(Canary.Share)}, errors ${canary.errors}, p95 ${canary.p95}`,
  ];
  return {
    key: `${ServiceID}/${Name}`,
    serviceId: ServiceID,
    serviceName: ServiceName,
    addresses: Hosts.map((host) => addressText(host, route)).join(', '),
    level: problem === '' ? levelOf(route) : 'bad',
    note: notes.filter(Boolean).join(' · '),
    ready: ReadyBackends,
    desired: DesiredBackends,
    certificate: shown === undefined ? '' : certificateText(shown, nowMs),
    issuer: shown?.Certificate?.Issuer ?? '',
    ...trafficTexts(route.Traffic),
  };
}

function levelOf({ ReadyBackends, DesiredBackends, Canary }: RouteJson): Level {
  if (DesiredBackends === 0) return 'off';
  return ReadyBackends < DesiredBackends || Canary !== undefined ? 'busy' : 'ok';
}

function problemOf(route: RouteJson, nowMs: number): string {
  const { Hosts, ReadyBackends, DesiredBackends, Traffic } = route;
  if (route.PortProblem) return route.PortProblem;
  if (ReadyBackends === 0 && DesiredBackends > 0 && !route.RedirectTo) return 'no task is ready';
  if (errorRate(Traffic) > MAX_ERROR_RATE)
    return `${percentText(errorRate(Traffic))} of the requests fail`;
  for (const host of Hosts) {
    if (host.CertificateError) return `certificate of ${host.Host}: ${host.CertificateError}`;
    if (isExpired(host, nowMs)) return `the certificate of ${host.Host} has expired`;
  }
  return '';
}
