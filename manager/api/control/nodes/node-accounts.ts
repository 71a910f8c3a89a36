import type { Metric, NodeAccount } from '../../../../shared/gen/shoal/v1/control.ts';
import type { NodeLoad } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { type Node, NodeState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { metric } from '../../../../shared/metrics/metrics.ts';
import { memoryBytesOf } from '../../../../shared/model/node/size.ts';
import type { Mirror } from '../../../scheduling/scheduler/mirror.ts';
import type { ReadView } from '../../../store/types.ts';

/** Returns the scheduler's account of a node's memory. The expected use is absent if none of its tasks is measured. */
export function nodeAccount(mirror: Mirror, { id, description }: Node): NodeAccount {
  const { tasks, tasksOfService, reservedMemoryBytes, expectedMemoryBytes } = mirror.usage(id);
  let unmeasuredTasks = 0;
  for (const serviceId of tasksOfService.keys())
    if (!mirror.sizes.isMeasured(serviceId)) unmeasuredTasks += tasksOfService.get(serviceId) ?? 0;
  return {
    totalBytes: memoryBytesOf(description),
    setAsideBytes: description?.memory?.setAsideBytes,
    reservedBytes: reservedMemoryBytes,
    expectedBytes: tasks > 0 && unmeasuredTasks === tasks ? undefined : expectedMemoryBytes,
    unmeasuredTasks,
  };
}

/** Returns the accounts by node id, or none while a new leader has not loaded all tasks. */
export function nodeAccounts(mirror: Mirror | undefined): Record<string, NodeAccount> {
  if (mirror === undefined) return {};
  return Object.fromEntries(
    Array.from(mirror.nodes(), (node) => [node.id, nodeAccount(mirror, node)]),
  );
}

/** Omits the last loads of nodes that are down. */
export function currentLoads(
  view: ReadView,
  loads: Readonly<Record<string, NodeLoad>>,
): Record<string, NodeLoad> {
  const isUp = (id: string) => view.get('node', id)?.status?.state === NodeState.READY;
  return Object.fromEntries(Object.entries(loads).filter(([id]) => isUp(id)));
}

/** Returns the metrics of the nodes' memory. An unknown figure has no sample. */
export function nodeMemoryMetrics(
  mirror: Mirror,
  loads: Readonly<Record<string, NodeLoad>>,
): Metric[] {
  const nodes = Array.from(mirror.nodes(), (node) => {
    const account = nodeAccount(mirror, node);
    const used = loads[node.id]?.memory;
    return {
      ...account,
      usedBytes: used === undefined ? undefined : Math.round(used * account.totalBytes),
      labels: { node_id: node.id, hostname: node.description?.hostname ?? '' },
    };
  }).filter(({ totalBytes }) => totalBytes > 0);
  const samples = (field: keyof NodeAccount | 'usedBytes') =>
    nodes.flatMap(({ labels, [field]: bytes }) =>
      bytes === undefined ? [] : [[labels, bytes] as const],
    );
  return [
    metric('shoal_node_memory_total_bytes', samples('totalBytes')),
    metric('shoal_node_memory_set_aside_bytes', samples('setAsideBytes')),
    metric('shoal_node_memory_reserved_bytes', samples('reservedBytes')),
    metric('shoal_node_memory_expected_bytes', samples('expectedBytes')),
    metric('shoal_node_memory_used_bytes', samples('usedBytes')),
  ];
}
