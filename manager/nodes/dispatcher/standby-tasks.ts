import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { activeTasks, setOfLocation } from '../../model/volumes/locations/volume-set.ts';
import type { ReadView } from '../../store/types.ts';

/** Returns the tasks of other nodes whose images a node can fetch, because it would take over their volumes. */
export function standbyTasks(view: ReadView, nodeId: string): Task[] {
  return [...failingOver(view, nodeId), ...arriving(view, nodeId)];
}

/** Returns the tasks whose local volumes are being copied to the node. */
function arriving(view: ReadView, nodeId: string): Task[] {
  const tasks = view
    .byKey('location', 'state', 'moving')
    .filter(({ move }) => move?.toNodeId === nodeId)
    .flatMap((location) => activeTasks(setOfLocation(view, location)));
  return [...new Set(tasks)].filter((task) => task.nodeId !== nodeId);
}

/** Returns the tasks of whose replicated volumes the node has a copy. */
function failingOver(view: ReadView, nodeId: string): Task[] {
  return view
    .byKey('volume', 'copy', nodeId)
    .filter(({ replication }) => replication?.copies.includes(nodeId))
    .flatMap(({ id }) => view.byKey('claim', 'volume', id))
    .filter((claim) => claim.nodeId !== nodeId)
    .flatMap((claim) =>
      [...view.tasksOfNode(claim.nodeId)].filter(
        ({ desiredState, volumes }) =>
          isWanted(desiredState) &&
          volumes?.attachments.some(({ volumeId }) => volumeId === claim.volumeId),
      ),
    );
}
