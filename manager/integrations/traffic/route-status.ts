import type { ForwardAuth, HttpRoute } from '../../../shared/gen/shoal/v1/ingress.ts';
import type { Node, Service, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import type {
  ListRoutesResponse,
  ProxyProblem,
  RouteStatus,
  RouteTraffic,
} from '../../../shared/gen/shoal/v1/route_status.ts';
import { ingressSettingsOf } from '../../../shared/model/http/ingress-settings.ts';
import { isPublic } from '../../../shared/model/http/internal-routes.ts';
import { routesOfSpec } from '../../../shared/model/http/service-routes.ts';
import { meetsConstraints, parseConstraints } from '../../../shared/model/service/constraint.ts';
import { slotName } from '../../../shared/model/service/task-name.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { displayName } from '../../model/find.ts';
import { takesTraffic } from '../../model/nodes/items.ts';
import { certificateStatus } from '../../model/routes/certificates.ts';
import { internalRouteObstacle } from '../../model/routes/internal-routes.ts';
import { portProblemOf } from '../../model/routes/route-readiness.ts';
import { proxyNodeFilter } from '../../model/routes/routes.ts';
import { canarySplitOf } from '../../model/services/canary.ts';
import { replicaTasks } from '../../model/services/replica-tasks.ts';
import { ANY_ROUTE, INTERNAL_ROUTE } from '../../store/route-keys.ts';
import type { ReadView } from '../../store/types.ts';
import { backendsOf } from './backends.ts';
import { abandonedOf, latencyQuantileMs } from './counts.ts';
import type { TrafficMonitor } from './monitor.ts';
import { isFailing, isMostlyAbandoned, type RouteHealth } from './route-health.ts';
import { targetsOf } from './targets.ts';
import type { QueueState, TrafficWindow } from './types.ts';

const WINDOW_MS = 30_000;
/** Without this minimum, a single error would be all other requests of a site that has only static files. */
const MIN_DYNAMIC_SHARE = 0.1;

export type Traffic = Pick<
  TrafficMonitor,
  'recent' | 'recentSince' | 'queue' | 'isSilent' | 'healthOf'
>;

/** Returns all routes with their backends, certificates and recent traffic, and the problems of the proxies. */
export function listRoutes(view: ReadView, traffic: Traffic): ListRoutesResponse {
  const services = view.byKey('service', 'route', ANY_ROUTE);
  const address = ({ hosts: [first], path, serviceName, port }: RouteStatus) =>
    // Internal routes come last.
    first ? `${first.host} ${path}` : `~${serviceName} ${port}`;
  const routes = services
    .flatMap((service) => routeStatuses(view, traffic, service))
    .sort((a, b) => (address(a) < address(b) ? -1 : 1));
  if (routes.length === 0) return { routes, proxies: 0, problems: [], visits: [] };
  const proxies = [...view.all('node')].filter(proxyNodeFilter(view)).length;
  return { routes, proxies, problems: proxyProblems(view, traffic), visits: [] };
}

/** Returns why nodes do not serve the routes. */
export function proxyProblems(view: ReadView, traffic: Traffic): ProxyProblem[] {
  const problemOf = proxyCheck(view, traffic);
  return [...view.all('node')]
    .flatMap((node) => {
      const message = problemOf(node);
      return message ? { nodeId: node.id, hostname: displayName('node', node), message } : [];
    })
    .sort((a, b) => (a.hostname < b.hostname ? -1 : 1));
}

/** Returns a function that returns why a node does not serve the routes. Without routes, no node runs a proxy. */
export function proxyCheck(view: ReadView, traffic: Traffic): (node: Node) => string | undefined {
  if (view.countByKey('service', 'route', ANY_ROUTE) === 0) return () => undefined;
  const constraints = parseConstraints(ingressSettingsOf(view.cluster()?.spec).constraints);
  const isOnAllNodes = view.countByKey('service', 'route', INTERNAL_ROUTE) > 0;
  return (node) => {
    if (node.description === undefined || !(isOnAllNodes || meetsConstraints(constraints, node)))
      return undefined;
    const { proxyProblem, haproxyProblem } = node.description;
    if (!takesTraffic(node)) return 'the node is down';
    const silence = traffic.isSilent(node.id)
      ? 'the proxy has not reported in the last 10 s'
      : undefined;
    return proxyProblem || haproxyProblem || silence;
  };
}

export function routeStatuses(view: ReadView, traffic: Traffic, service: Service): RouteStatus[] {
  const wanted = replicaTasks(view, service.id).filter((task) => isWanted(task.desiredState));
  const split = canarySplitOf(view, service);
  // Earlier samples of the canary group belong to the canary of another update.
  const startedAtMs = service.updateStatus?.startedAtMs ?? 0;
  const obstacle = service.spec && internalRouteObstacle(view, service.spec);
  return routesOfSpec(service.spec).map((route) => {
    const { name, hosts, path, port, redirectTo, forwardAuth } = route;
    const readyBackends = backendsOf(view, service, route).length;
    return {
      serviceId: service.id,
      serviceName: service.spec?.name ?? '',
      name,
      hosts: hosts.map((host) => certificateStatus(view, host)),
      path,
      port,
      readyBackends,
      ...(redirectTo ? { redirectTo: redirectTo.url } : portProblem(wanted, port)),
      ...(forwardAuth && authProblem(view, service, forwardAuth)),
      ...(route.internal && obstacle && { portProblem: obstacle }),
      ...(readyBackends > 0 && !redirectTo && failureOf(route, traffic.healthOf(service.id, name))),
      desiredBackends: wanted.length,
      traffic: summaryOf(
        traffic.recent(service.id, WINDOW_MS, { route: name }),
        traffic.queue(service.id, { route: name }),
      ),
      canary: split && {
        share: split.share,
        traffic: summaryOf(
          traffic.recentSince(service.id, WINDOW_MS, { route: name, canary: true }, startedAtMs),
          traffic.queue(service.id, { route: name, canary: true }),
        ),
      },
    };
  });
}

export const addressOf = ({ hosts: [first], path, serviceName, port }: RouteStatus) =>
  first ? `${first.host}${path}` : `${serviceName}:${port}`;

/** Returns the recent errors of a route as a fraction of its requests. Static files count for little, because they would hide failing pages. */
export function errorRatio(traffic: Traffic, { serviceId, name }: RouteStatus): number {
  const window = traffic.recent(serviceId, WINDOW_MS, { route: name });
  if (!window?.requestsPerSecond) return 0;
  const { requestsPerSecond, errorsPerSecond, counts, windowMs } = window;
  const others = requestsPerSecond - (counts.staticFiles * 1000) / windowMs;
  return errorsPerSecond / Math.max(others, MIN_DYNAMIC_SHARE * requestsPerSecond);
}

/** Reports whether clients have recently given up on nearly all requests to a route that has a ready task. */
export function isAbandoned(
  traffic: Traffic,
  { serviceId, name, readyBackends }: RouteStatus,
): boolean {
  const window = readyBackends > 0 && traffic.recent(serviceId, WINDOW_MS, { route: name });
  return window ? isMostlyAbandoned(window.counts) : false;
}

/** Adds the visits of the routes and published web ports of the given services. */
export async function withVisits(
  view: ReadView,
  traffic: Pick<TrafficMonitor, 'visit'>,
  listed: ListRoutesResponse,
  serviceIds: readonly string[],
  signal: AbortSignal,
): Promise<ListRoutesResponse> {
  const started = [...new Set(serviceIds)]
    .flatMap((id) => view.get('service', id) ?? [])
    .flatMap((service) => targetsOf(service).map((one) => traffic.visit(service, one, signal)));
  const visits = (await Promise.all(started)).filter((visit) => visit !== undefined);
  const routes = listed.routes.map((status) => {
    const visit = visits.find(
      (one) => one.serviceId === status.serviceId && one.route === status.name,
    );
    return visit?.error === undefined ? status : { ...status, probeError: visit.error };
  });
  return { ...listed, routes, visits };
}

function failureOf(
  { hosts, path, port, internal }: HttpRoute,
  health: RouteHealth | undefined,
): Pick<RouteStatus, 'failure'> {
  if (health === undefined || !isFailing(health)) return {};
  const probe = health.probe?.error ? `, and ${health.probe.error}` : '';
  const address = internal ? `port ${port}` : `${hosts[0]}${path}`;
  return { failure: `the last requests to ${address} have all failed${probe}` };
}

function portProblem(tasks: readonly Task[], port: number): Pick<RouteStatus, 'portProblem'> {
  const task = tasks.find((each) => portProblemOf(each, port));
  return task ? { portProblem: `task ${slotName(task)}: ${portProblemOf(task, port)}` } : {};
}

/** Deployments accept a missing target, because the services of a stack are created one at a time. */
function authProblem(
  view: ReadView,
  { spec }: Service,
  { service, port }: ForwardAuth,
): Pick<RouteStatus, 'portProblem'> {
  const target = view.byName('service', service)?.spec;
  if (
    target?.name === service &&
    routesOfSpec(target).some((route) => isPublic(route) && route.port === port)
  )
    return {};
  return {
    portProblem: `service ${spec?.name} denies requests, because its forward-auth target ${service} does not exist or has no route with port ${port}`,
  };
}

function summaryOf(
  window: TrafficWindow | undefined,
  queue: QueueState | undefined,
): RouteTraffic | undefined {
  if (window === undefined) return undefined;
  const { counts, ...rates } = window;
  const [p50Ms, p95Ms, p99Ms] = [0.5, 0.95, 0.99].map((each) => latencyQuantileMs(counts, each));
  const abandonedPerSecond = (abandonedOf(counts) * 1000) / rates.windowMs;
  const rejectedPerSecond = (counts.shed * 1000) / rates.windowMs;
  const waiting = queue && { waiting: queue.waiting };
  return { ...rates, abandonedPerSecond, rejectedPerSecond, ...waiting, p50Ms, p95Ms, p99Ms };
}
