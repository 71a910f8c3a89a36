// Finds the services whose tasks a reboot must not move, because their containers have data outside their mounts.
import type { Node, Task } from '../../shared/gen/shoal/v1/objects.ts';
import { isWanted } from '../../shared/model/service/task-state.ts';
import { isDown } from '../model/nodes/node-state.ts';
import { acceptsRestartRequest } from '../model/services/restart-request.ts';
import { staysThroughReboot } from '../model/volumes/reboot.ts';
import type { ReadView } from '../store/types.ts';
import { askContents, type ContentsDeps, readyTimesOf } from './ask-contents.ts';

const TIMEOUT_MS = 30_000;

/** Returns the tasks that a reboot would move, but that could keep their containers instead. */
export function tasksToSearch(view: ReadView, node: Node): Task[] {
  if (isDown(node) || node.description?.contents === undefined) return [];
  return [...view.tasksOfNode(node.id)].filter((task) => {
    const service = view.get('service', task.serviceId);
    if (service === undefined || staysThroughReboot(service, task, node, [])) return false;
    const hasBeenReady = task.status?.readyAtMs !== undefined;
    return hasBeenReady && isWanted(task.desiredState) && acceptsRestartRequest(task, node);
  });
}

/** Returns the ids of those services. A task that cannot be searched counts as one with data. The function never rejects. */
export async function servicesWithFiles(
  deps: ContentsDeps & Readonly<{ store: ReadView }>,
  node: Node,
  signal?: AbortSignal,
): Promise<string[]> {
  const tasks = tasksToSearch(deps.store, node);
  if (tasks.length === 0) return [];
  const readyMs = readyTimesOf(tasks);
  const query = { readyMs, timeoutMs: TIMEOUT_MS };
  const { storage, problem } = await askContents(deps, node, query, signal);
  const names = new Set(storage.flatMap(({ kind, service }) => (kind === 'files' ? service : [])));
  const found = tasks.filter(({ serviceName }) => problem !== '' || names.has(serviceName));
  return [...new Set(found.map(({ serviceId }) => serviceId))];
}
