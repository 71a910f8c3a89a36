import { causeText, objectText } from '../shared/dashboard/problem-text.ts';
import {
  certificateText,
  isExpired,
  percentText,
  problemsOfRoute,
  trafficTexts,
} from '../shared/dashboard/route-text.ts';
import type { Level } from '../shared/dashboard/tasks.ts';
import type { ProblemJson } from '../shared/docker/api/problems.ts';
import type { RouteJson } from '../shared/docker/api/routes.ts';
import { addressesOf } from './addresses.ts';

const LEVEL_ORDER: readonly Level[] = ['bad', 'busy', 'ok', 'off'];

export type HttpRouteRow = ReturnType<typeof rowOf>;

/** Returns a row for each route, with the problems first. */
export function httpRouteRows(
  routes: readonly RouteJson[],
  problems: readonly ProblemJson[],
  nowMs: number,
  httpsPort?: number,
): HttpRouteRow[] {
  const rank = ({ level }: HttpRouteRow) => LEVEL_ORDER.indexOf(level);
  return routes
    .map((route) => rowOf(route, problems, nowMs, httpsPort))
    .sort((a, b) => rank(a) - rank(b));
}

function rowOf(
  route: RouteJson,
  problems: readonly ProblemJson[],
  nowMs: number,
  httpsPort: number | undefined,
) {
  const { ServiceID, ServiceName, Name, Hosts, Port, ReadyBackends, DesiredBackends } = route;
  const problem = problemOf(route, problems);
  const error = errorOf(route);
  const shown = Hosts.find((host) => host.CertificateError || isExpired(host, nowMs)) ?? Hosts[0];
  const { Canary } = route;
  const canary = trafficTexts(Canary?.Traffic);
  const traffic = trafficTexts(route.Traffic);
  const notes = [
    route.RedirectTo ? `redirects to ${route.RedirectTo}` : `${ServiceName}:${Port}`,
    problem ? `${objectText(problem)}: ${causeText(problem)}` : error,
    isQueueing(route) && `${route.Traffic?.Waiting ?? 0} waiting, ${traffic.rejected} rejected`,
    Canary &&
      `canary gets ${percentText(Canary.Share)}, errors ${canary.errors}, abandoned ${canary.abandoned}, p95 ${canary.p95}`,
  ];
  return {
    key: `${ServiceID}/${Name}`,
    serviceId: ServiceID,
    serviceName: ServiceName,
    addresses:
      Hosts.length === 0
        ? [{ text: '(internal)', url: undefined }]
        : addressesOf(
            Hosts.map(({ Host }) => Host),
            route.Path,
            httpsPort,
          ),
    level: problem ? 'bad' : error === '' ? levelOf(route) : 'busy',
    note: notes.filter(Boolean).join(' · '),
    ready: ReadyBackends,
    desired: DesiredBackends,
    certificate: shown === undefined ? '' : certificateText(shown, nowMs),
    issuer: shown?.Certificate?.Issuer ?? '',
    ...traffic,
  };
}

function isQueueing({ Traffic }: RouteJson): boolean {
  return Boolean(Traffic?.Waiting || Traffic?.RejectedPerSecond);
}

function levelOf(route: RouteJson): Level {
  const { ReadyBackends, DesiredBackends, Canary, Traffic } = route;
  if (DesiredBackends === 0) return 'off';
  if (isQueueing(route)) return 'busy';
  if (Traffic?.AbandonedPerSecond && Traffic.RequestsPerSecond === 0) return 'busy';
  return ReadyBackends < DesiredBackends || Canary !== undefined ? 'busy' : 'ok';
}

/** Returns the most severe problem of a route. A route that lacks backends also has the problems of its service. */
function problemOf(route: RouteJson, problems: readonly ProblemJson[]): ProblemJson | undefined {
  const { ServiceID, ReadyBackends, DesiredBackends, RedirectTo } = route;
  const own = problemsOfRoute(route, problems);
  const isShort = ReadyBackends < DesiredBackends && !RedirectTo;
  return problems.find((one) => own.includes(one) || (isShort && one.Object.ID === ServiceID));
}

/** Returns an error that the managers report for a route before it has lasted long enough to be a problem. */
function errorOf(route: RouteJson) {
  const { PortProblem, Failure, Hosts, ReadyBackends, DesiredBackends, RedirectTo } = route;
  if (PortProblem) return PortProblem;
  if (Failure) return Failure;
  if (ReadyBackends === 0 && DesiredBackends > 0 && !RedirectTo) return 'no task is ready';
  const failed = Hosts.find(({ CertificateError }) => CertificateError);
  return failed ? `certificate of ${failed.Host}: ${failed.CertificateError}` : '';
}
