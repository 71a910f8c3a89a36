import type {
  RouteHostJson,
  RouteJson,
  RoutesJson,
  RouteTrafficJson,
  VisitJson,
} from '../../../../shared/docker/api/routes.ts';
import { msToNs } from '../../../../shared/docker/units.ts';
import type { Visit } from '../../../../shared/gen/shoal/v1/objects.ts';
import type {
  ListRoutesResponse,
  RouteHost,
  RouteStatus,
  RouteTraffic,
} from '../../../../shared/gen/shoal/v1/route_status.ts';

export function routesJson(
  { routes, proxies, problems, visits }: ListRoutesResponse,
  nowMs: number,
): RoutesJson {
  return {
    Now: new Date(nowMs).toISOString(),
    Routes: routes.map(routeJson),
    Proxies: proxies,
    ProxyProblems: problems.map(({ nodeId, hostname, message }) => ({
      NodeID: nodeId,
      Hostname: hostname,
      Message: message,
    })),
    ...(visits.length > 0 && { Visits: visits.map(visitJson) }),
  };
}

export function visitJson(visit: Visit): VisitJson {
  return {
    ServiceID: visit.serviceId,
    ServiceName: visit.serviceName,
    ...(visit.route ? { Route: visit.route } : { PublishedPort: visit.publishedPort }),
    ...(visit.status > 0 && { Status: visit.status }),
    ...(visit.title && { Title: visit.title }),
    ...(visit.path !== '/' && { Path: visit.path }),
    ...(visit.location && { Location: visit.location }),
    ...(visit.error && { Error: visit.error }),
    TaskID: visit.taskId,
    Time: new Date(visit.atMs).toISOString(),
  };
}

function routeJson({ traffic, canary, ...route }: RouteStatus): RouteJson {
  return {
    ServiceID: route.serviceId,
    ServiceName: route.serviceName,
    Name: route.name,
    Hosts: route.hosts.map(hostJson),
    Path: route.path,
    Port: route.port,
    ReadyBackends: route.readyBackends,
    DesiredBackends: route.desiredBackends,
    ...(route.portProblem && { PortProblem: route.portProblem }),
    ...(route.failure && { Failure: route.failure }),
    ...(route.probeError && { ProbeError: route.probeError }),
    ...(route.redirectTo && { RedirectTo: route.redirectTo }),
    ...(traffic && { Traffic: trafficJson(traffic) }),
    ...(canary && {
      Canary: {
        Share: canary.share,
        ...(canary.traffic && { Traffic: trafficJson(canary.traffic) }),
      },
    }),
  };
}

function hostJson({ host, source, issuer, notAfterMs, pending, error }: RouteHost): RouteHostJson {
  const NotAfter = new Date(notAfterMs).toISOString();
  return {
    Host: host,
    ...(source !== '' && { Certificate: { Source: source, Issuer: issuer, NotAfter } }),
    CertificatePending: pending,
    ...(error !== '' && { CertificateError: error }),
  };
}

function trafficJson({ p50Ms, p95Ms = 0, p99Ms = 0, ...traffic }: RouteTraffic): RouteTrafficJson {
  const ns = (ms: number) => Math.round(msToNs(ms));
  return {
    Window: ns(traffic.windowMs),
    RequestsPerSecond: traffic.requestsPerSecond,
    ErrorsPerSecond: traffic.errorsPerSecond,
    ...(traffic.abandonedPerSecond !== undefined && {
      AbandonedPerSecond: traffic.abandonedPerSecond,
    }),
    ...(traffic.rejectedPerSecond !== undefined && {
      RejectedPerSecond: traffic.rejectedPerSecond,
    }),
    ...(traffic.waiting !== undefined && { Waiting: traffic.waiting }),
    Concurrent: traffic.concurrent,
    ...(p50Ms !== undefined && { Latency: { P50: ns(p50Ms), P95: ns(p95Ms), P99: ns(p99Ms) } }),
  };
}
