/** Finds the nodes on which the copies of a volume of `x-replicate` are useful to its services. */
import type { Node, Service, Volume } from '../../../../shared/gen/shoal/v1/objects.ts';
import { isAutoReplicated } from '../../../../shared/model/volume/auto-replication.ts';
import { clusterMounts } from '../../../../shared/model/volume/cluster-mounts.ts';
import { boundServices } from '../../../../shared/model/volume/copy-records.ts';
import { meets } from '../../../model/nodes/node-state.ts';
import { peersOf } from '../../../model/volumes/locations/bindings.ts';
import type { ReadView } from '../../../store/types.ts';

/** Rates a node for a copy. Lower is better, and 0 means that the volume's tasks can fail over to it. */
export type Misfit = (node: Node) => number;

export const NO_MISFIT: Misfit = () => 0;

/**
 * Returns the rating for a volume. A node must meet the constraints of all services that run together with the volume. Of
 * the volumes that those services mount, one leads, and the others follow its copies.
 */
export function misfitOf(view: ReadView, name: string): Misfit {
  const { services, volumes } = usedWith(view, name);
  const isFixed = ({ spec }: Volume) => Number(!isAutoReplicated(spec?.labels));
  const [leading] = volumes.sort((a, b) => isFixed(b) - isFixed(a) || (a.id < b.id ? -1 : 1));
  const followed = leading?.spec?.name === name ? [] : (leading?.replication?.copies ?? []);
  const constraints = services.flatMap(({ spec }) => spec?.task?.placement?.constraints ?? []);
  return (node) =>
    2 * Number(!meets(constraints, node)) +
    Number(followed.length === 2 && !followed.includes(node.id));
}

/** Returns the services and the replicated volumes that have to be on one node with a volume. */
function usedWith(view: ReadView, name: string): { services: Service[]; volumes: Volume[] } {
  const names = new Set([name]);
  const services = new Set<Service>();
  // The iteration also visits the names that it adds.
  for (const each of names) {
    const ofLocal = view.byKey('location', 'volume', each).flatMap(boundServices);
    const users = [
      ...view.byKey('service', 'volume', each),
      ...ofLocal.flatMap((service) => view.byName('service', service) ?? []),
    ];
    for (const service of users.flatMap((user) => peersOf(view, user))) {
      services.add(service);
      for (const { source } of clusterMounts(service.spec?.task)) names.add(source);
    }
  }
  const volumes = [...names].flatMap((each) => view.byName('volume', each) ?? []);
  return { services: [...services], volumes: volumes.filter(({ replication }) => replication) };
}
