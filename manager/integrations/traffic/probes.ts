// Chooses a task and a proxy for a probe, and has the proxy's node send it.
import type { Clock } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { HttpRoute } from '../../../shared/gen/shoal/v1/ingress.ts';
import type { Node, Service } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Log } from '../../../shared/log.ts';
import {
  PROBE_TIMEOUT_MS,
  type Probe,
  probeJson,
  probePathOf,
  ROUTE_PROBE_PATH,
} from '../../../shared/model/http/probe.ts';
import { supports } from '../../../shared/version-gates/support.ts';
import {
  bodyOf,
  checkResponse,
  locationOf,
  type NodeGet,
} from '../../../shared/volumes/node-report.ts';
import { isIngress, takesTraffic } from '../../model/nodes/items.ts';
import { hasOtherTargets } from '../../model/routes/route-targets.ts';
import { proxyNodeFilter } from '../../model/routes/routes.ts';
import type { ReadView } from '../../store/types.ts';
import { backendsOf } from './backends.ts';

export type ProbeDeps = Readonly<{ store: ReadView; clock: Clock; log: Log; getFromNode: NodeGet }>;

/** `error` is absent if the task has responded with a status below 500. */
export type ProbeResult = Readonly<{
  error: string | undefined;
  isTimeout: boolean;
  durationMs: number;
}>;

const MAX_PROXIES_TRIED = 3;
const NODE_TIMEOUT_MS = PROBE_TIMEOUT_MS + 3_000;

/** Returns undefined if the route receives no probes, has no ready task, or no proxy can send one. `turn` selects the task. */
export async function probeRoute(
  deps: ProbeDeps,
  service: Service,
  route: HttpRoute,
  turn: number,
  signal: AbortSignal,
): Promise<ProbeResult | undefined> {
  const probe = probeOf(deps.store, service, route, turn);
  if (probe === undefined) return undefined;
  for (const node of proxiesOf(deps.store).slice(0, MAX_PROXIES_TRIED)) {
    try {
      const startMs = deps.clock.monotonicMs();
      const status = await send(deps, node, probe, signal);
      return { ...resultOf(probe, status), durationMs: deps.clock.monotonicMs() - startMs };
    } catch (error) {
      if (signal.aborted) break;
      deps.log.debug('cannot probe a route', { node: node.id, error: messageOf(error) });
    }
  }
  return undefined;
}

function probeOf(
  view: ReadView,
  service: Service,
  route: HttpRoute,
  turn: number,
): Probe | undefined {
  const path = probePathOf(route);
  const tasks = backendsOf(view, service, route).filter((one) => !hasOtherTargets(one, service));
  const [address] =
    tasks[turn % tasks.length]?.networks
      .find(({ networkId }) => isIngress(view.get('network', networkId)))
      ?.addresses[0]?.split('/') ?? [];
  if (path === undefined || address === undefined) return undefined;
  const { hosts, port, protocol, requestHeaders: headers } = route;
  const host = hosts.find((name) => !name.startsWith('*')) ?? `www${hosts[0]?.slice(1)}`;
  return { address, port, protocol, host, path, headers };
}

/** Managers come first, because the leader is most likely to reach them. */
function proxiesOf(view: ReadView): Node[] {
  const isProxy = proxyNodeFilter(view);
  const nodes = new Set([...view.byKey('node', 'raft', 'member'), ...view.all('node')]);
  return [...nodes].filter(
    (node) =>
      takesTraffic(node) &&
      isProxy(node) &&
      !node.description?.proxyProblem &&
      supports(node.description?.features, 'route-probes'),
  );
}

async function send(
  { clock, getFromNode }: ProbeDeps,
  node: Node,
  probe: Probe,
  signal: AbortSignal,
): Promise<number> {
  const query = new URLSearchParams({ probe: JSON.stringify(probeJson.encode(probe)) });
  const late = new AbortController();
  const timer = clock.after(NODE_TIMEOUT_MS, () => late.abort());
  try {
    const within = AbortSignal.any([signal, late.signal]);
    const path = `${ROUTE_PROBE_PATH}?${query}`;
    const response = await getFromNode(locationOf(node), path, within, 'POST');
    await checkResponse(response);
    return Number(await bodyOf(response));
  } finally {
    timer.cancel();
  }
}

function resultOf({ path }: Probe, status: number): Omit<ProbeResult, 'durationMs'> {
  if (status === 0)
    return {
      error: `GET ${path} gets no response within ${PROBE_TIMEOUT_MS / 1000} s`,
      isTimeout: true,
    };
  return {
    error: status >= 500 ? `GET ${path} gets status ${status}` : undefined,
    isTimeout: false,
  };
}
