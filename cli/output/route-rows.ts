import {
  addressText,
  certificateText,
  percentText,
  trafficTexts,
} from '../../shared/dashboard/route-text.ts';
import type { RouteJson, RoutesJson, RouteTrafficJson } from '../../shared/docker/api/routes.ts';
import type { Listing } from './rows.ts';

/** Lists each route. Its further host names and its canary follow on rows of their own. */
export function routeRows(routes: readonly RouteJson[], nowMs: number): Listing {
  return {
    headings: ['ROUTE', 'SERVICE', 'READY', 'CERTIFICATE', 'REQ/S', 'ERRORS', 'P50', 'P95'],
    rows: routes.flatMap((route) => {
      const { ServiceName, Port, ReadyBackends, DesiredBackends, Traffic, Canary } = route;
      const rows = route.Hosts.map((host, index) => {
        const [address, certificate] = [addressText(host, route), certificateText(host, nowMs)];
        if (index > 0) return [` \\_ ${address}`, '', '', certificate];
        if (route.RedirectTo)
          return [address, `${ServiceName} -> ${route.RedirectTo}`, '', certificate];
        const ready = `${ReadyBackends}/${DesiredBackends}`;
        return [address, `${ServiceName}:${Port}`, ready, certificate, ...trafficCells(Traffic)];
      });
      if (Canary === undefined) return rows;
      const name = ` \\_ canary (${percentText(Canary.Share)})`;
      return [...rows, [name, '', '', '', ...trafficCells(Canary.Traffic)]];
    }),
  };
}

/** Returns a message for each problem of a port, a certificate or a proxy. */
export function routeWarnings({ Routes, Proxies, ProxyProblems }: RoutesJson): string[] {
  const certificates = Routes.flatMap(({ Hosts }) => Hosts).flatMap(({ Host, CertificateError }) =>
    CertificateError === undefined ? [] : [`certificate of ${Host}: ${CertificateError}`],
  );
  const isUnserved = Routes.length > 0 && Proxies === 0;
  return [
    ...new Set(Routes.flatMap(({ PortProblem }) => PortProblem ?? [])),
    ...new Set(certificates),
    ...ProxyProblems.map(({ Hostname, Message }) => `proxy on ${Hostname}: ${Message}`),
    ...(isUnserved ? ['no node runs a proxy: see the constraints in "shoal ingress inspect"'] : []),
  ];
}

function trafficCells(traffic: RouteTrafficJson | undefined): string[] {
  const { requests, errors, p50, p95 } = trafficTexts(traffic);
  return [requests, errors, p50, p95];
}
