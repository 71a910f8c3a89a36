import type { ServiceUsageJson } from '../../../shared/docker/api/advice.ts';
import type { ServiceUsageNodes } from '../../../shared/gen/shoal/v1/advice.ts';
import type { TaskUsage } from '../../containers/usage/recorder.ts';
import type { NodeResult } from './collect.ts';

/** Sums the current usage of a service's tasks. A sum is absent if one of the tasks lacks that value. */
export function serviceUsageJson(
  { serviceId, nodeIds, skippedNodes }: ServiceUsageNodes,
  results: readonly NodeResult<TaskUsage[]>[],
): ServiceUsageJson {
  const own = results.filter(({ node }) => nodeIds.includes(node.nodeId));
  const tasks = own.flatMap(({ value = [] }) =>
    value.filter((task) => task.serviceId === serviceId),
  );
  const cores = tasks.flatMap((task) => task.cores ?? []);
  const memory = tasks.flatMap((task) => task.memoryBytes ?? []);
  const isComplete = ({ length }: readonly number[]) => length > 0 && length === tasks.length;
  const sum = (values: readonly number[]) => values.reduce((total, value) => total + value, 0);
  return {
    ServiceID: serviceId,
    Tasks: tasks.length,
    ...(isComplete(cores) && { CPU: sum(cores) }),
    ...(isComplete(memory) && { MemoryBytes: sum(memory), MaxMemoryBytes: Math.max(...memory) }),
    Warnings: [
      ...own.flatMap(({ node, problem }) => (problem ? `${node.nodeName}: ${problem}` : [])),
      ...(skippedNodes > 0 ? [`${skippedNodes} further nodes were not queried`] : []),
    ],
  };
}
