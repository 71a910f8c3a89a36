// Keeps tasks away from a deleted copy that its node still has. A task would start with the old data, and then lose its writes.
import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { mountsVolume } from '../../../shared/model/volume/service-volumes.ts';
import { other } from '../../../shared/reasons/codes.ts';
import { deletingText, unfinishedDeletions } from '../../model/volumes/locations/deletions.ts';
import { volumesOfTask } from '../../safety/written-data.ts';
import type { ReadView } from '../../store/types.ts';
import { type Filter, unmet } from './filter.ts';

/** The reason for each node, by node id. */
export type DeletingNodes = ReadonlyMap<string, string>;

/** Returns undefined if no deletion concerns the tasks, which belong to one service. */
export function deletingNodesOf(
  view: ReadView,
  tasks: readonly [Task, ...Task[]],
): DeletingNodes | undefined {
  const deletions = unfinishedDeletions(view);
  if (deletions.length === 0) return undefined;
  const names = new Set(tasks.flatMap(volumesOfTask));
  const service = view.get('service', tasks[0].serviceId);
  // The name of a volume can depend on the node.
  const perNode = (tasks[0].spec?.container?.mounts ?? []).filter(({ source }) =>
    source.includes('.Node.'),
  );
  const reasons = deletions.flatMap(({ volume, pending }) =>
    pending
      .filter(
        ({ nodeId }) =>
          names.has(volume) ||
          perNode.some(
            (one) => service && mountsVolume(service, one, volume, view.get('node', nodeId)),
          ),
      )
      .map(
        ({ nodeId, problem }) =>
          [nodeId, `${deletingText(volume)}${problem && `: ${problem}`}`] as const,
      ),
  );
  return reasons.length === 0 ? undefined : new Map(reasons);
}

export function deletionFilter(nodes: DeletingNodes): Filter {
  return {
    key: `deleting ${JSON.stringify([...nodes])}`,
    isStatic: false,
    changes: false,
    passes: ({ node }) => !nodes.has(node.id),
    explain: unmet('volume-copy'),
    detail: ({ node }) => other(nodes.get(node.id) ?? ''),
  };
}
