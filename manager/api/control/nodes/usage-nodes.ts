import type { Caller } from '../../../../shared/access/caller.ts';
import type {
  FindUsageNodesRequest,
  FindUsageNodesResponse,
  NodeOomKills,
  UsageNode,
} from '../../../../shared/gen/shoal/v1/advice.ts';
import { type Node, type Service, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { isJob } from '../../../../shared/model/jobs/jobs.ts';
import { sizeOfNode } from '../../../../shared/model/node/size.ts';
import { failureCause } from '../../../../shared/model/service/task-failure.ts';
import { find } from '../../../model/find.ts';
import { serverOf } from '../../../model/nodes/node-server.ts';
import { isDown } from '../../../model/nodes/node-state.ts';
import { toStoreObject } from '../../../store/tables.ts';
import type { ReadView } from '../../../store/types.ts';
import { checkPermission, subjectOf } from '../permissions/method-permissions.ts';
import { readableService, readableServices } from '../permissions/readable-service.ts';

/** Maximum number of nodes that one request queries. */
const MAX_NODES = 256;
/**
 * Nodes without tasks of the services are added up to this number. They can have the usage of tasks that were deleted
 * when a service scaled down.
 */
const MIN_NODES = 64;
/** Equal to the time for which agents keep OOM kills. */
const OOM_RETENTION_MS = 8 * 24 * 3_600_000;

/** Authorizes a request for usage, and selects the nodes to query. */
export function findUsageNodes(
  view: ReadView,
  caller: Caller,
  { services, running, node }: FindUsageNodesRequest,
  nowMs: number,
): FindUsageNodesResponse {
  if (node !== undefined) {
    const found = find(view, 'node', node);
    checkPermission(caller, 'read', subjectOf(view, toStoreObject('node', found)));
    return { services: [], nodes: [usageNode(found)] };
  }
  if (running) return runningUsageNodes(view, readableServices(view, caller, services));
  return usageNodes(
    view,
    services.map((service) => readableService(view, caller, service)),
    nowMs,
  );
}

/** Selects the nodes to query for the resource usage of services. Each service gets an equal share of the selection. */
export function usageNodes(
  view: ReadView,
  services: readonly Service[],
  nowMs: number,
): FindUsageNodesResponse {
  const histories = services.map((service) => ({
    service,
    nodes: nodesWithTasks(view, service.id, nowMs),
  }));
  const selected = new Set<string>();
  for (let round = 0; round < MAX_NODES; round++) {
    for (const { nodes } of histories) {
      const nodeId = nodes[round]?.nodeId;
      if (nodeId !== undefined && selected.size < MAX_NODES) selected.add(nodeId);
    }
  }
  for (const { id } of view.all('node')) {
    if (selected.size >= MIN_NODES) break;
    selected.add(id);
  }
  return {
    services: histories.map(({ service, nodes }) => {
      const queried = nodes.filter(({ nodeId }) => selected.has(nodeId));
      return {
        serviceId: service.id,
        isJob: isJob(service.spec),
        nodeIds: queried.map(({ nodeId }) => nodeId),
        skippedNodes: nodes.length - queried.length,
        oomKills: queried.filter(({ kills }) => kills > 0),
      };
    }),
    nodes: [...selected].flatMap((id) => view.get('node', id) ?? []).map(usageNode),
  };
}

/** Selects the nodes that are up and have running tasks of services. */
function runningUsageNodes(view: ReadView, services: readonly Service[]): FindUsageNodesResponse {
  const selected = new Map<string, Node>();
  const ofServices = services.map((service) => {
    const { id } = service;
    const running = [...view.tasksOfService(id)].filter(
      ({ status }) => status?.state === TaskState.RUNNING,
    );
    const nodes = [...new Set(running.map(({ nodeId }) => nodeId))]
      .flatMap((nodeId) => view.get('node', nodeId) ?? [])
      .filter((node) => !isDown(node));
    for (const node of nodes) if (selected.size < MAX_NODES) selected.set(node.id, node);
    const nodeIds = nodes.map((node) => node.id).filter((nodeId) => selected.has(nodeId));
    return {
      serviceId: id,
      nodeIds,
      skippedNodes: nodes.length - nodeIds.length,
      oomKills: [],
      isJob: isJob(service.spec),
    };
  });
  return { services: ofServices, nodes: [...selected.values()].map(usageNode) };
}

/** Returns the nodes that have current or past tasks of a service, those with the most OOM kills first. */
function nodesWithTasks(view: ReadView, serviceId: string, nowMs: number): NodeOomKills[] {
  const nodes = new Map<string, NodeOomKills>();
  for (const { nodeId, status, spec } of view.tasksOfService(serviceId)) {
    const known = nodes.get(nodeId) ?? { nodeId, kills: 0, limitBytes: 0 };
    const isKilled =
      status !== undefined &&
      failureCause(status) === 'out-of-memory' &&
      nowMs - status.atMs < OOM_RETENTION_MS;
    const limitBytes = Math.max(known.limitBytes, spec?.resources?.limits?.memoryBytes ?? 0);
    nodes.set(nodeId, isKilled ? { nodeId, kills: known.kills + 1, limitBytes } : known);
  }
  return [...nodes.values()]
    .filter(({ nodeId }) => view.get('node', nodeId) !== undefined)
    .sort((a, b) => b.kills - a.kills);
}

function usageNode(node: Node): UsageNode {
  const { nanoCpus, memoryBytes } = sizeOfNode(node.description);
  return { ...serverOf(node), nanoCpus, memoryBytes };
}
