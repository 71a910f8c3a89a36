// Decides whether a load balancer should send visitors to this node.

import type { Endpoint, ServiceVip } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { PathProber } from '../../network/paths/prober.ts';
import type { ProxyController } from '../proxy/controller.ts';
import { valueOfKind } from '../task/assignment-set.ts';
import { isReady } from '../task/local-tasks.ts';
import type { TaskManager } from '../task/manager.ts';

/**
 * Within this time, the managers list a node that no other node reaches. Its services are then down for all nodes, which
 * is no reason to avoid this one.
 */
const ATTRIBUTION_MS = 35_000;

export type ServingFacts = Readonly<{
  nodeId: string;
  tasks: Pick<TaskManager, 'hasRoutes' | 'hasWaitingRoutes'> &
    Readonly<{ reach: Pick<TaskManager['reach'], 'cutOffNodes' | 'isListed'> }>;
  proxy: Pick<ProxyController, 'isMissing' | 'problem'>;
  paths: Pick<PathProber, 'isIsolated' | 'brokenFor'>;
}>;

/** The address and port at which the HTTP proxy connects to a task. */
export type Backend = Readonly<{ address: string; port: number }>;

/** Returns why this node cannot serve a route or a published port that other nodes can, or undefined if there is no reason. */
export function servingProblem({ nodeId, tasks, proxy, paths }: ServingFacts): string | undefined {
  if (proxy.isMissing && tasks.hasRoutes())
    return proxy.problem ?? 'the HTTP proxy of this node has no routes yet';
  if (tasks.hasWaitingRoutes)
    return 'routes of this node wait for a leader, which has their certificates and credentials';
  const cutOff = tasks.reach.cutOffNodes();
  if (cutOff.size === 0) return undefined;
  if (tasks.reach.isListed(nodeId) || paths.isIsolated)
    return 'this node cannot reach the tasks on other nodes: run "shoal doctor" on it';
  const peer = paths
    .brokenFor(ATTRIBUTION_MS)
    .find(({ host }) => cutOff.has(host.nodeId) && !tasks.reach.isListed(host.nodeId));
  return (
    peer &&
    `this node cannot reach ${peer.host.hostname}, which has the only tasks of a service: run "shoal doctor" on both`
  );
}

/**
 * Returns the tasks on other nodes of which one must accept connections for this node to serve any visitor. Without a
 * session, their readiness in the assignments can be outdated. The first task of each service comes first.
 *
 * Returns `not-needed` if the cluster publishes nothing, or if the node has a task for visitors that needs no such check.
 */
export function visitorBackends({
  nodeId,
  tasks,
}: Readonly<{ nodeId: string; tasks: Pick<TaskManager, 'localTasks' | 'reach'> }>):
  | Backend[]
  | 'not-needed' {
  const local = tasks.localTasks();
  const onHostPorts = local.filter(({ task }) =>
    task.ports.some(({ publishMode }) => publishMode === 'host'),
  );
  const published = publishedServices(tasks.reach);
  if (published.length + onHostPorts.length === 0 || onHostPorts.some(isReady)) return 'not-needed';
  const readyServices = new Set(local.filter(isReady).map(({ task }) => task.serviceId));
  const cutOff = tasks.reach.cutOffNodes();
  const ranked: (Backend & { rank: number })[] = [];
  for (const { vip, endpoints } of published) {
    if (readyServices.has(vip.serviceId)) return 'not-needed';
    const remote = endpoints.filter(
      (one) => one.ready && one.nodeId !== nodeId && !cutOff.has(one.nodeId),
    );
    const ports = vip.http?.ports ?? [];
    // The proxy's address is not allowed to connect to other ports, so the probes of the task's host decide.
    if (ports.length === 0 && remote.length > 0) return 'not-needed';
    for (const [rank, { address }] of remote.entries())
      ranked.push(...ports.map((port) => ({ address, port, rank })));
  }
  return ranked.sort((a, b) => a.rank - b.rank).map(({ address, port }) => ({ address, port }));
}

/** Returns the services that have a route or a port in ingress mode, with their endpoints on the ingress network. */
function publishedServices(reach: Pick<TaskManager['reach'], 'items'>) {
  const vips: ServiceVip[] = [];
  const endpoints: Endpoint[] = [];
  for (const { item } of reach.items()) {
    const [vip, endpoint] = [valueOfKind('vip', item), valueOfKind('endpoint', item)];
    if (vip && (vip.http !== undefined || vip.ports.length > 0)) vips.push(vip);
    if (endpoint) endpoints.push(endpoint);
  }
  const keyOf = (one: ServiceVip | Endpoint) => `${one.networkId}/${one.serviceId}`;
  const groups = Map.groupBy(endpoints, keyOf);
  return vips.map((vip) => ({ vip, endpoints: groups.get(keyOf(vip)) ?? [] }));
}
