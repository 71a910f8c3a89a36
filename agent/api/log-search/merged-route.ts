// The steps that the routes of all merged logs have in common.

import type { Clock } from '../../../shared/clock.ts';
import type { LogWarningJson } from '../../../shared/docker/api/merged-log.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { Service } from '../../../shared/gen/shoal/v1/objects.ts';
import type {
  AccessLogNode,
  FindAccessLogsResponse,
} from '../../../shared/gen/shoal/v1/route_status.ts';
import type { ControlAccess } from '../engine/control-access.ts';
import { type Call, errorResponse, HttpError, type Reply } from '../http/http.ts';
import type { TaskHosts } from '../relay/relayed-routes.ts';
import { ClusterReader, type LogKind, type Targets } from './cluster-reader.ts';
import { JSON_LINES, jsonLines, type NodeEndpoint, type NodeLog, remoteLog } from './node-route.ts';
import type { Timed } from './order.ts';
import type { LogRange } from './range.ts';

export type MergedRouteDeps = Readonly<{
  access: Pick<ControlAccess, 'control'>;
  hosts: TaskHosts;
  /** Returns the id of this node. */
  nodeId: () => string;
  clock: Clock;
}>;

/** A client's request for a merged log. */
export type MergedRequest<Q, R, E> = Readonly<{
  kind: LogKind<Q, R, E>;
  endpoint: NodeEndpoint<Q>;
  /** The log of this node. */
  local: NodeLog<Q, R>;
  query: Q;
  /** The names or IDs of the nodes to read. If there are none, all nodes are read. */
  nodes: readonly string[];
  isRequired(node: AccessLogNode): boolean;
  scopeOf(found: FindAccessLogsResponse): Partial<Q>;
  /** Returns the warnings that precede the entries. Throws to reject the request. */
  check(found: FindAccessLogsResponse): Promise<readonly LogWarningJson[]>;
  /** Whether an idle response has empty lines, so that proxies keep the connection open. */
  hasHeartbeats: boolean;
}>;

const HEARTBEAT_MS = 5_000;

/** Returns the response with the entries of all nodes, as one JSON object per line. */
export async function mergedLogReply<Q extends LogRange, R, E extends Timed>(
  deps: MergedRouteDeps,
  call: Call,
  request: MergedRequest<Q, R, E>,
): Promise<Reply> {
  const { access, clock } = deps;
  // Only the manager has the caller's scope, because this host does not store the scopes of users with certificates.
  const find = async (signal: AbortSignal) => access.control(call.caller).findAccessLogs(signal);
  const targetsOf = (found: FindAccessLogsResponse) => findTargets(deps, call, request, found);
  const found = await find(call.signal);
  const unknown = request.nodes.find((name) => !found.nodes.some((node) => isNamed(node, name)));
  if (unknown !== undefined) throw new HttpError(404, `node ${unknown} not found`);
  const warnings = await request.check(found);
  const refresh = (signal: AbortSignal) =>
    find(signal).then(targetsOf, (error: unknown) => {
      if ([401, 403].includes(errorResponse(error).status)) throw error;
      return undefined;
    });
  const reader = new ClusterReader(
    { kind: request.kind, refresh, clock },
    request.query,
    targetsOf(found),
  );
  async function* chunks() {
    yield jsonLines(warnings);
    let sentMs = clock.monotonicMs();
    try {
      for await (const lines of reader.read(call.signal)) {
        const isDue = request.hasHeartbeats && clock.monotonicMs() - sentMs >= HEARTBEAT_MS;
        if (lines.length === 0 && !isDue) continue;
        yield jsonLines(lines) || '\n';
        sentMs = clock.monotonicMs();
      }
    } catch (error) {
      if (!call.signal.aborted) yield jsonLines([{ Warning: messageOf(error), Incomplete: true }]);
    }
  }
  return { kind: 'stream', status: 200, contentType: JSON_LINES, chunks: chunks() };
}

/** Returns the current service with a name or a full ID, if there is one. Throws if it is outside the caller's scope. */
export async function currentService(
  { access }: Pick<MergedRouteDeps, 'access'>,
  call: Call,
  name: string,
): Promise<Service | undefined> {
  const service = await access
    .control(call.caller)
    .get('service', name, call.signal)
    .catch((error: unknown) => {
      if (errorResponse(error).status !== 404) throw error;
      return undefined;
    });
  return service?.id === name || service?.spec?.name === name ? service : undefined;
}

function findTargets<Q, R, E>(
  { hosts, nodeId }: MergedRouteDeps,
  call: Call,
  request: MergedRequest<Q, R, E>,
  found: FindAccessLogsResponse,
): Targets<Q, R> {
  const isSelective = request.nodes.length > 0;
  const remote = (node: AccessLogNode) =>
    node.address === ''
      ? undefined
      : remoteLog<Q, R>(request.endpoint, hosts, { ...node, containerId: '' }, call);
  const nodes = found.nodes
    .filter((node) => !isSelective || request.nodes.some((name) => isNamed(node, name)))
    .map((node) => ({
      id: node.nodeId,
      name: node.nodeName,
      isRequired: isSelective || request.isRequired(node),
      log: node.nodeId === nodeId() ? request.local : remote(node),
    }));
  return { nodes, scope: request.scopeOf(found) };
}

function isNamed({ nodeId, nodeName }: AccessLogNode, reference: string): boolean {
  return nodeId === reference || nodeName === reference;
}
