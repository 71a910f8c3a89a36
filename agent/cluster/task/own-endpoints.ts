// Without a leader, nobody updates the endpoints of a node's own tasks. The node then derives their readiness from its own
// statuses, by the same rules as the managers.

import type { AssignmentChange } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Task, TaskStatus } from '../../../shared/gen/shoal/v1/objects.ts';
import { endpointStateOf, listensOnNoRoute } from '../../../shared/model/serving/serving.ts';
import { keyOf } from '../../../shared/topics/keys.ts';
import { type AssignmentSet, valueOfKind } from './assignment-set.ts';

type Items = Pick<AssignmentSet, 'item'>;

/** Returns the changes that make the endpoints and routes of a local task match its status. */
export function changesForStatus(set: Items, task: Task, status: TaskStatus): AssignmentChange[] {
  const state = endpointStateOf({ ...task, status });
  const [ready, starting] = [state === 'ready', state === 'starting' || undefined];
  const keys = task.networks.map(({ networkId }) => keyOf.endpoint(networkId, task.id));
  return [
    ...keys.flatMap((key) => endpointChange(set, key, ready, starting)),
    ...(ready ? routeChanges(set, { ...task, status }) : []),
  ];
}

/** Returns the changes that take a node's tasks without a process out of load balancing. */
export function changesForStopped(
  set: Pick<AssignmentSet, 'item' | 'items'>,
  nodeId: string,
  isStopped: (taskId: string) => boolean,
): AssignmentChange[] {
  return [...set.items()].flatMap(({ key, item }) => {
    const endpoint = valueOfKind('endpoint', item);
    const isDown = endpoint?.nodeId === nodeId && isStopped(endpoint.taskId);
    return isDown ? endpointChange(set, key, false, undefined) : [];
  });
}

function endpointChange(
  set: Items,
  key: string,
  ready: boolean,
  starting: true | undefined,
): AssignmentChange[] {
  const endpoint = valueOfKind('endpoint', set.item(key));
  if (endpoint === undefined) return [];
  if (endpoint.ready === ready && !endpoint.starting === !starting) return [];
  return [{ key, item: { item: { $case: 'endpoint', value: { ...endpoint, ready, starting } } } }];
}

function routeChanges(set: Items, task: Task): AssignmentChange[] {
  const keys = [keyOf.routes(task.serviceId), keyOf.internalRoutes(task.serviceId)];
  return keys.flatMap((key): AssignmentChange[] => {
    const service = valueOfKind('routes', set.item(key));
    if (service === undefined) return [];
    const listed = service.notListening?.taskIds ?? [];
    const isClosed = listensOnNoRoute(task);
    if (listed.includes(task.id) === isClosed) return [];
    const taskIds = isClosed ? [...listed, task.id] : listed.filter((id) => id !== task.id);
    const value = { ...service, notListening: { taskIds } };
    return [{ key, item: { item: { $case: 'routes', value } } }];
  });
}
