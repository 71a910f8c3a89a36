import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import type { ReadView } from '../../store/types.ts';

/** Returns the tasks of other nodes that would fail over to a node, because it has a copy of their replicated volume. */
export function standbyTasks(view: ReadView, nodeId: string): Task[] {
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
