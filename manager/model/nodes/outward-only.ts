// The placement rules for nodes that can only connect outward, so that overlay traffic does not reach them.
import {
  type Node,
  NodeAvailability,
  OverlayReach,
  type Service,
  type Task,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { CSI_TYPE_LABEL } from '../../../shared/labels/names.ts';
import { routesOfTask } from '../../../shared/model/http/service-routes.ts';
import { isNodeLocal } from '../../../shared/model/network/node-local.ts';
import { meetsConstraints, parseConstraints } from '../../../shared/model/service/constraint.ts';
import type { ReadView } from '../../store/types.ts';
import { isJoining } from './node-state.ts';

type View = Pick<ReadView, 'get' | 'all' | 'byKey'>;

/** Reports whether the node's last check failed. Such a node receives no new task that other nodes must reach. */
export function isOutwardOnly(node: Node | undefined): boolean {
  return Boolean(node?.description?.overlayReach);
}

/** Reports whether several checks in a row failed. Only then does a node lose its traffic and its running tasks. */
export function isUnreachable(node: Node | undefined): boolean {
  return node?.description?.overlayReach === OverlayReach.UNREACHABLE;
}

export function outwardOnlyNodes(view: Pick<View, 'byKey'>): readonly Node[] {
  return view.byKey('node', 'overlay', 'outward-only');
}

/**
 * Reports whether a task must stay off the nodes that can only connect outward. A task that only opens connections on
 * an overlay network counts too, because the replies are inbound packets. A global service runs on every node anyway.
 */
export function needsInbound(view: View, service: Service | undefined, task: Task): boolean {
  if (service === undefined || outwardOnlyNodes(view).length === 0) return false;
  if (service.spec?.mode?.$case.startsWith('global')) return false;
  const isPublished = task.ports.some(({ publishMode }) => publishMode !== 'host');
  const isController = service.spec?.labels[CSI_TYPE_LABEL] === 'controller';
  if (isPublished || isController || routesOfTask(task).length > 0)
    return hasReachableNode(view, () => true);
  return (task.spec?.networks ?? []).some(({ target }) => {
    const network = view.get('network', target);
    if (network === undefined || isNodeLocal(network.spec)) return false;
    const services = [service, ...view.byKey('service', 'network', target)];
    return services.some((each) => hasReachableNode(view, allowedBy(each)));
  });
}

/** Reports whether a reachable node that is not drained passes `accepts`. */
export function hasReachableNode(view: View, accepts: (node: Node) => boolean): boolean {
  for (const node of view.all('node')) {
    if (isOutwardOnly(node) || node.spec?.availability === NodeAvailability.DRAIN) continue;
    if (!isJoining(node) && accepts(node)) return true;
  }
  return false;
}

function allowedBy({ spec }: Service): (node: Node) => boolean {
  const constraints = parseConstraints(spec?.task?.placement?.constraints ?? []);
  return (node) => meetsConstraints(constraints, node);
}
