import type { NodeJson, TaskJson } from '../../../shared/docker/api/swarm.ts';
import type { Engine } from '../../engine/io/engine.ts';

/** Maximum number of ids in a filter, so that the request stays below the 16 KiB limit for HTTP headers. */
const MAX_FILTER_IDS = 200;

/** Returns at least the nodes that the tasks are assigned to. */
export async function nodesOfTasks(
  engine: Engine,
  tasks: readonly TaskJson[],
): Promise<NodeJson[]> {
  const id = [...new Set(tasks.flatMap(({ NodeID }) => (NodeID ? [NodeID] : [])))];
  if (id.length === 0) return [];
  return await engine.get<NodeJson[]>('/nodes', id.length <= MAX_FILTER_IDS ? { id } : undefined);
}
