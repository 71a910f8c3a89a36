// Chooses a task for a probe, and has a node send the requests. A proxy's node sends those of a route. The task's own
// node sends those of a published port, because a cluster without routes has no proxy.
import type { Clock } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { HttpRoute } from '../../../shared/gen/shoal/v1/ingress.ts';
import type {
  Node,
  PortConfig,
  Service,
  Task,
  Visit,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { parseJson } from '../../../shared/json/fields.ts';
import type { Log } from '../../../shared/log.ts';
import {
  hostOf,
  PORT_TIMEOUT_MS,
  PROBE_TIMEOUT_MS,
  type Probe,
  type ProbeResponse,
  probeJson,
  probeResponseJson,
  ROUTE_PROBE_PATH,
} from '../../../shared/model/http/probe.ts';
import { type Arrival, followRedirects, type Site } from '../../../shared/model/http/redirects.ts';
import { routesOfSpec } from '../../../shared/model/http/service-routes.ts';
import { joinHostPort } from '../../../shared/model/network/host-port.ts';
import { hostAddressesOf, LOOPBACK_ADDRESS } from '../../../shared/model/network/port-address.ts';
import {
  bodyOf,
  checkResponse,
  locationOf,
  type NodeGet,
} from '../../../shared/volumes/node-report.ts';
import { displayName } from '../../model/find.ts';
import { isIngress, takesTraffic } from '../../model/nodes/items.ts';
import { hasTarget } from '../../model/routes/port-targets.ts';
import { hasOtherTargets } from '../../model/routes/route-targets.ts';
import { proxyNodeFilter } from '../../model/routes/routes.ts';
import { ANY_ROUTE } from '../../store/route-keys.ts';
import type { ReadView } from '../../store/types.ts';
import { backendsOf } from './backends.ts';
import { authorityOf, isProbedByName, type Target } from './targets.ts';

export type ProbeDeps = Readonly<{ store: ReadView; clock: Clock; log: Log; getFromNode: NodeGet }>;

export type ProbeResult = Readonly<{
  visit: Visit;
  /** Set if the task is down. `visit.error` also covers a status of 400 and a redirect loop. */
  error: string | undefined;
  durationMs: number;
}>;

/** `containerId` is set if the node connects to the task without a proxy. */
type Plan = Readonly<{
  task: Task;
  nodes: readonly Node[];
  site: Site;
  probe: Omit<Probe, 'path'>;
  timeoutMs: number;
  containerId?: string;
}>;

const MAX_PROXIES_TRIED = 3;
const NODE_MARGIN_MS = 3_000;

/** Returns undefined if the target has no ready task, or no node can send a probe. `turn` selects the task. */
export async function probeTarget(
  deps: ProbeDeps,
  service: Service,
  target: Target,
  turn: number,
  signal: AbortSignal,
): Promise<ProbeResult | undefined> {
  const { store, clock, log } = deps;
  const { route, port, path } = target;
  const tasks = backendsOf(store, service, route ?? { port: port.targetPort }).filter(
    (one) => !hasOtherTargets(one, service) && (!port || hasTarget(one, port)),
  );
  const task = tasks[turn % tasks.length];
  const plan =
    task && (route ? routePlan(store, task, route, path) : portPlan(store, task, port, target));
  if (plan === undefined) return undefined;
  for (const node of plan.nodes) {
    try {
      const [startMs, atMs] = [clock.monotonicMs(), clock.now()];
      const arrival = await followRedirects(plan.site, (path, cookie) => {
        const leftMs = Math.round(startMs + plan.timeoutMs - clock.monotonicMs());
        return send(deps, node, plan, { path, cookie, timeoutMs: Math.max(1, leftMs) }, signal);
      });
      const visit = visitOf(service, target, plan, arrival, atMs);
      const isDown = visit.status === 0 || visit.status >= 500;
      const durationMs = clock.monotonicMs() - startMs;
      return { visit, error: isDown ? visit.error : undefined, durationMs };
    } catch (error) {
      if (signal.aborted) break;
      log.debug('cannot send a probe', { node: node.id, error: messageOf(error) });
    }
  }
  return undefined;
}

function routePlan(view: ReadView, task: Task, route: HttpRoute, path: string): Plan | undefined {
  const address = addressOf(
    task.networks.find((one) => isIngress(view.get('network', one.networkId))),
  );
  const { port, protocol, requestHeaders: headers, stripPrefix, redirect } = route;
  const host = hostOf(route);
  const url = URL.parse(`https://${host}${stripPrefix}${path}`);
  if (address === undefined || url === null) return undefined;
  const pathOf = (next: URL) => {
    // The proxy redirects plain HTTP back to HTTPS, unless the route serves both.
    const isSecure = next.protocol === 'https:' || (next.protocol === 'http:' && redirect);
    const isOwn = isSecure && next.host === host && servesPath(view, route, host, next.pathname);
    return isOwn ? next.pathname.slice(stripPrefix.length) || '/' : undefined;
  };
  return {
    task,
    nodes: proxiesOf(view).slice(0, MAX_PROXIES_TRIED),
    site: { url, path, pathOf },
    probe: { address, port, protocol, host, headers },
    timeoutMs: PROBE_TIMEOUT_MS,
  };
}

/** Reports whether the proxies send a path to this route, and not to one with a longer path. */
function servesPath(view: ReadView, route: HttpRoute, host: string, pathname: string): boolean {
  const matches = ({ path }: HttpRoute) => path === '/' || `${pathname}/`.startsWith(`${path}/`);
  const isCloser = (other: HttpRoute) =>
    other.path.length > route.path.length &&
    matches(other) &&
    other.hosts.some((name) => name === host || name === host.replace(/^[^.]+/, '*'));
  const services = view.byKey('service', 'route', ANY_ROUTE);
  return matches(route) && !services.some(({ spec }) => routesOfSpec(spec).some(isCloser));
}

function portPlan(
  view: ReadView,
  task: Task,
  port: PortConfig,
  { path, isHttp }: Pick<Target, 'path' | 'isHttp'>,
): Plan | undefined {
  const node = view.get('node', task.nodeId);
  const containerId = task.status?.container?.containerId;
  if (!node || !containerId) return undefined;
  const url = URL.parse(
    `http://${joinHostPort(publicAddress(view, node, port), port.publishedPort)}${path}`,
  );
  if (url === null) return undefined;
  // A server that listens only on the loopback address serves no visitor.
  const address = addressOf(task.networks[0]) ?? LOOPBACK_ADDRESS;
  return {
    task,
    nodes: [node],
    site: { url, path, pathOf: (next) => (next.origin === url.origin ? next.pathname : undefined) },
    probe: { address, port: port.targetPort, protocol: 'http', host: url.host, headers: [] },
    timeoutMs: isHttp ? PROBE_TIMEOUT_MS : PORT_TIMEOUT_MS,
    containerId,
  };
}

/** Returns the address that a deployment prints for a port, because a site can reject other host names. */
function publicAddress(view: ReadView, own: Node, port: PortConfig): string {
  const [manager] = view
    .byKey('node', 'raft', 'member')
    .filter((node) => port.publishMode !== 'host' && takesTraffic(node))
    .sort((a, b) => displayName('node', a).localeCompare(displayName('node', b), 'en'));
  return hostAddressesOf(port)[0] ?? ((manager ?? own).status?.address || LOOPBACK_ADDRESS);
}

function addressOf(attachment: Task['networks'][number] | undefined): string | undefined {
  return attachment?.addresses[0]?.split('/')[0];
}

/** Managers come first, because the leader is most likely to reach them. */
function proxiesOf(view: ReadView): Node[] {
  const isProxy = proxyNodeFilter(view);
  const nodes = new Set([...view.byKey('node', 'raft', 'member'), ...view.all('node')]);
  return [...nodes].filter(
    (node) => takesTraffic(node) && isProxy(node) && !node.description?.proxyProblem,
  );
}

async function send(
  { clock, getFromNode }: Pick<ProbeDeps, 'clock' | 'getFromNode'>,
  node: Node,
  { probe, containerId }: Plan,
  { path, cookie, timeoutMs }: Readonly<{ path: string; cookie: string; timeoutMs: number }>,
  signal: AbortSignal,
): Promise<ProbeResponse> {
  const headers = cookie ? [...probe.headers, { name: 'cookie', value: cookie }] : probe.headers;
  const query = new URLSearchParams({
    probe: JSON.stringify(probeJson.encode({ ...probe, path, headers })),
    timeout: String(timeoutMs),
    ...(containerId && { container: containerId }),
  });
  const late = new AbortController();
  const timer = clock.after(timeoutMs + NODE_MARGIN_MS, () => late.abort());
  try {
    const within = AbortSignal.any([signal, late.signal]);
    const response = await getFromNode(
      locationOf(node),
      `${ROUTE_PROBE_PATH}?${query}`,
      within,
      'POST',
    );
    await checkResponse(response);
    return probeResponseJson.decode(parseJson(await bodyOf(response)), '');
  } finally {
    timer.cancel();
  }
}

function visitOf(
  service: Service,
  target: Target,
  { task, site }: Plan,
  arrival: Arrival,
  atMs: number,
): Visit {
  const { id, spec } = service;
  const { route, port, isHttp } = target;
  const { status, title, path, location } = arrival;
  const host = route ? authorityOf(service, route) : site.url.host;
  const error = route?.internal ? internalErrorOf(route, arrival) : errorOf(arrival);
  const mayBeOtherProtocol = status === 0 && port && !isHttp;
  // A site such as Django rejects a node's address as its host. The visit of its route shows whether the page works.
  const rejectsAddress = status === 400 && isProbedByName(service, target);
  // A probe skips the guards, and the caller may not be allowed to pass them.
  const isGuarded = route && (route.basicAuth || route.forwardAuth || route.allow.length > 0);
  return {
    serviceId: id,
    serviceName: spec?.name ?? '',
    route: route?.name ?? '',
    publishedPort: port?.publishedPort ?? 0,
    address: host + (route && route.path !== '/' ? route.path : ''),
    status,
    title: isGuarded ? '' : title,
    path: route && path === (route.path.slice(route.stripPrefix.length) || '/') ? '/' : path,
    location,
    error: mayBeOtherProtocol || rejectsAddress ? undefined : error,
    taskId: task.id,
    atMs,
  };
}

function errorOf({ status, path, location, isLoop }: Arrival): string | undefined {
  if (status === 0) return `GET ${path} gets no response within ${PROBE_TIMEOUT_MS / 1000} s`;
  if (isLoop) return `GET ${path} is in a redirect loop, with status ${status} to ${location}`;
  return status >= 500 || status === 400 ? `GET ${path} gets status ${status}` : undefined;
}

/** The host name that the callers of an internal route send is unknown, and a server can reject or redirect any other. */
function internalErrorOf({ protocol }: HttpRoute, arrival: Arrival): string | undefined {
  if (arrival.status > 0 && arrival.status < 500) return undefined;
  return arrival.status === 502 && protocol === 'http'
    ? `${errorOf(arrival)}, so the port may not serve HTTP/1.1: set "protocol: grpc" for a gRPC server, and remove the route for other protocols`
    : errorOf(arrival);
}
