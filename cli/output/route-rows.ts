import { causeText, objectText } from '../../shared/dashboard/problem-text.ts';
import {
  addressText,
  certificateText,
  isProxyProblem,
  percentText,
  problemsOfRoute,
  trafficTexts,
} from '../../shared/dashboard/route-text.ts';
import type { ProblemJson } from '../../shared/docker/api/problems.ts';
import type { RouteJson, RoutesJson, RouteTrafficJson } from '../../shared/docker/api/routes.ts';
import type { ProblemKind } from '../../shared/problems/kinds.ts';
import type { Listing } from './rows.ts';

/** Lists each route. Its further host names and its canary follow on rows of their own. */
export function routeRows(routes: readonly RouteJson[], nowMs: number): Listing {
  return {
    headings: [
      'ROUTE',
      'SERVICE',
      'READY',
      'CERTIFICATE',
      'REQ/S',
      'ERRORS',
      'P50',
      'P95',
      'ABANDONED',
      'WAITING',
      'REJECTED',
    ],
    rows: routes.flatMap((route) => {
      const { ServiceName, Port, ReadyBackends, DesiredBackends, Traffic, Canary } = route;
      const served = [`${ServiceName}:${Port}`, `${ReadyBackends}/${DesiredBackends}`];
      const rows = route.Hosts.map((host, index) => {
        const [address, certificate] = [addressText(host, route), certificateText(host, nowMs)];
        if (index > 0) return [` \\_ ${address}`, '', '', certificate];
        if (route.RedirectTo)
          return [address, `${ServiceName} -> ${route.RedirectTo}`, '', certificate];
        return [address, ...served, certificate, ...trafficCells(Traffic)];
      });
      if (rows.length === 0) rows.push(['(internal)', ...served, '', ...trafficCells(Traffic)]);
      if (Canary === undefined) return rows;
      const name = ` \\_ canary (${percentText(Canary.Share)})`;
      return [...rows, [name, '', '', '', ...trafficCells(Canary.Traffic)]];
    }),
  };
}

/**
 * Returns a message for each problem of the listed routes. An error that the managers report for a route or proxy is
 * included even if it has not lasted long enough to be a problem.
 */
export function routeWarnings(listed: RoutesJson, problems: readonly ProblemJson[]): string[] {
  const { Routes, ProxyProblems } = listed;
  const own = [
    ...new Set(Routes.flatMap((route) => problemsOfRoute(route, problems))),
    ...(Routes.length > 0 ? problems.filter(isProxyProblem) : []),
  ];
  const isNew = (kind: ProblemKind, id: string) =>
    !own.some(({ Kind, Object: subject }) => Kind === kind && subject.ID === id);
  const errors = [
    ...Routes.filter(({ ServiceID }) => isNew('route-failing', ServiceID)).flatMap(
      ({ PortProblem }) => PortProblem ?? [],
    ),
    ...Routes.filter(({ ServiceID }) => isNew('route-down', ServiceID)).flatMap(
      ({ Failure }) => Failure ?? [],
    ),
    ...Routes.flatMap(({ Hosts }) => Hosts)
      .filter(({ Host, CertificateError }) => CertificateError && isNew('certificate-failed', Host))
      .map(({ Host, CertificateError }) => `certificate of ${Host}: ${CertificateError}`),
    ...ProxyProblems.filter(({ NodeID }) => isNew('proxy-failing', NodeID)).map(
      ({ Hostname, Message }) => `proxy on ${Hostname}: ${Message}`,
    ),
  ];
  const isUnserved = Routes.length > 0 && listed.Proxies === 0 && !own.some(isProxyProblem);
  return [
    ...own.map((one) => `${objectText(one)}: ${causeText(one)}\n  -> ${one.Remedy}`),
    ...new Set(errors),
    ...(isUnserved
      ? ['no node runs a proxy: see the constraints in "shoal route proxy inspect"']
      : []),
  ];
}

function trafficCells(traffic: RouteTrafficJson | undefined): string[] {
  const { requests, errors, p50, p95, abandoned, waiting, rejected } = trafficTexts(traffic);
  return [requests, errors, p50, p95, abandoned, waiting, rejected];
}
