import type { Node, Service } from '../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import { replicatedNameOf } from '../../shared/model/volume/auto-replication.ts';
import { hasCacheVolumes } from '../../shared/model/volume/classify.ts';
import { copyObstacle } from '../../shared/model/volume/copy-support.ts';
import { NodeFinder } from '../model/nodes/node-finder.ts';
import { hostnameOf } from '../model/volumes/claims.ts';
import type { ReadView } from '../store/types.ts';

/**
 * Returns what to do instead of adding `x-replicate`, if a deployment would refuse it or would leave the volume local.
 * The caller has checked the number of managers.
 */
export type ReplicationAdvice = (
  service: Service | undefined,
  volume: string,
) => string | undefined;

/** Reads the nodes once, so that the advice for a service needs no pass over them. */
export function replicationAdviceOf(view: ReadView): ReplicationAdvice {
  const nodes = [...view.all('node')];
  const [finder, ofCluster] = [new NodeFinder(nodes), clusterAdvice(view, nodes)];
  return (service, volume) => {
    if (isLeftLocal(service, volume))
      return `keep a backup of volume ${volume}, which Shoal cannot replicate automatically`;
    if (ofCluster !== undefined) return ofCluster;
    const { name, task } = service?.spec ?? {};
    return finder.first(2, task?.placement?.constraints ?? []).length < 2
      ? `let a second node meet the constraints of ${name}, so that its volume can be replicated`
      : undefined;
  };
}

function isLeftLocal(service: Service | undefined, volume: string): boolean {
  const { labels = {}, task } = service?.spec ?? {};
  const mount = task?.container?.mounts.find(({ source }) => replicatedNameOf(source) === volume);
  const { driver = '', driverOptions = {}, labels: own = {} } = mount?.volume ?? {};
  return (
    !(STACK_LABEL in labels) ||
    hasCacheVolumes(labels) ||
    !(STACK_LABEL in own) ||
    !['', 'local'].includes(driver) ||
    Object.keys(driverOptions).length > 0
  );
}

function clusterAdvice(view: ReadView, nodes: readonly Node[]): string | undefined {
  const isUnable = (node: Node) => copyObstacle(node) !== undefined;
  if (
    nodes
      .values()
      .filter((node) => !isUnable(node))
      .take(2)
      .toArray().length === 2
  )
    return undefined;
  const [first] = view.sorted('node', isUnable);
  return (
    first &&
    `prepare two nodes for replicated volumes with "shoal cluster prepare" (${hostnameOf(view, first.id)}: ${copyObstacle(first)})`
  );
}
