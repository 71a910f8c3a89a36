import type { Service, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { clusterMounts, REPLICATED_DRIVER } from '../../../shared/model/volume/cluster-mounts.ts';
import { isTrusted, peerOf } from '../../../shared/replication/record.ts';
import { takesNewTasks } from '../../model/nodes/node-state.ts';
import { peersOf } from '../../model/volumes/locations/bindings.ts';
import type { ReadView } from '../../store/types.ts';

/**
 * Returns the nodes to which the replicated volumes of a task or of its placement group fail over. A copy has its space
 * already, so disk pressure does not exclude these nodes. A node is left out while the other copy is the better choice.
 */
export function failoverNodes(view: ReadView, service: Service | undefined, task: Task): string[] {
  if (view.countByKey('volume', 'driver', REPLICATED_DRIVER) === 0) return [];
  const peers = service ? peersOf(view, service) : [];
  const records = [task.spec, ...peers.map(({ spec }) => spec?.task)]
    .flatMap((spec) => clusterMounts(spec))
    .flatMap(({ source }) => view.byName('volume', source)?.replication ?? []);
  const nodeIds = records.flatMap((record) =>
    record.current.filter((id) => {
      const other = view.get('node', peerOf(record, id) ?? '');
      // A task leaves the primary only if it cannot stay there.
      if (other === undefined || other.id === record.primary) return true;
      return (
        !isTrusted(record, other.id) || !takesNewTasks(other) || other.description?.diskPressure
      );
    }),
  );
  return [...new Set(nodeIds)];
}
