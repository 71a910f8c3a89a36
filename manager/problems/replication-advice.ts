import type { Service } from '../../shared/gen/shoal/v1/objects.ts';
import { PLACE_VOLUME_LABEL, STACK_LABEL } from '../../shared/labels/names.ts';
import { replicatedNameOf } from '../../shared/model/volume/auto-replication.ts';
import { copyObstacle } from '../../shared/model/volume/copy-support.ts';
import { blockingNode } from '../../shared/version-gates/support.ts';
import { meets } from '../model/nodes/node-state.ts';
import { hostnameOf } from '../model/volumes/claims.ts';
import type { ReadView } from '../store/types.ts';

/**
 * Returns what to do instead of adding `x-replicate`, if a deployment would refuse it or would leave the volume local.
 * The caller has checked the number of managers.
 */
export function adviceBeforeReplication(
  view: ReadView,
  service: Service | undefined,
  volume: string,
): string | undefined {
  const { name, labels = {}, task } = service?.spec ?? {};
  const mount = task?.container?.mounts.find(({ source }) => replicatedNameOf(source) === volume);
  const { driver = '', driverOptions = {}, labels: own = {} } = mount?.volume ?? {};
  const isLeftLocal =
    !(STACK_LABEL in labels) ||
    labels[PLACE_VOLUME_LABEL] === 'ignore' ||
    !(STACK_LABEL in own) ||
    !['', 'local'].includes(driver) ||
    Object.keys(driverOptions).length > 0;
  if (isLeftLocal)
    return `keep a backup of volume ${volume}, which Shoal cannot replicate automatically`;
  const nodes = [...view.sorted('node')];
  if (blockingNode(nodes, 'volume-conversion') !== undefined)
    return 'upgrade the managers with "shoal cluster upgrade", so that volumes can be replicated';
  const unable = nodes.filter((node) => copyObstacle(node) !== undefined);
  const [first] = unable;
  if (first !== undefined && nodes.length - unable.length < 2)
    return `prepare two nodes for replicated volumes with "shoal cluster prepare" (${hostnameOf(view, first.id)}: ${copyObstacle(first)})`;
  const constraints = task?.placement?.constraints ?? [];
  if (nodes.filter((node) => meets(constraints, node)).length < 2)
    return `let a second node meet the constraints of ${name}, so that its volume can be replicated`;
  return undefined;
}
