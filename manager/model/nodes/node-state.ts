import {
  type Node,
  NodeAvailability,
  NodeState,
  type Placement,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { isCordoned, phaseOf } from '../../../shared/maintenance/plan.ts';
import { meetsConstraints, parseConstraints } from '../../../shared/model/service/constraint.ts';
import { hasPlatform } from './platform.ts';

export { isDown } from '../../../shared/model/node/down.ts';

export function isDrained(node: Node): boolean {
  return node.spec?.availability === NodeAvailability.DRAIN;
}

/** Reports whether a new node has reported that its paths do not work yet. It receives no task until they do. */
export function isJoining(node: Node | undefined): boolean {
  return node?.description?.joinProblem !== undefined;
}

/** Like `isJoining`, but includes a node that has never opened a session. */
export function awaitsAdmission(node: Node): boolean {
  return node.description === undefined || isJoining(node);
}

/** Reports whether a global service can start a task on the node. */
export function takesNewTasks(node: Node): boolean {
  return (
    node.status?.state === NodeState.READY &&
    node.spec?.availability === NodeAvailability.ACTIVE &&
    !isCordoned(node) &&
    !isJoining(node)
  );
}

export function meets(constraints: readonly string[], node: Node): boolean {
  if (constraints.length === 0) return true;
  try {
    return meetsConstraints(parseConstraints(constraints), node);
  } catch {
    return false; // the control API rejects invalid constraints
  }
}

/** Reports whether a node meets the constraints of a placement, and has one of its platforms. */
export function meetsPlacement(placement: Placement | undefined, node: Node): boolean {
  return meets(placement?.constraints ?? [], node) && hasPlatform(node, placement?.platforms ?? []);
}

/** Returns what a maintenance plan is doing to the node, from the moment it begins until the node has restarted. */
export function disruptionOf(node: Node | undefined): 'rebooted' | 'upgraded' | undefined {
  if (isCordoned(node)) return 'rebooted';
  return phaseOf(node?.maintenance) === 'installing' ? 'upgraded' : undefined;
}

/** Reports whether a node is drained, and its volumes are to move to other nodes. */
export function isLeaving(node: Node | undefined): boolean {
  return node?.spec?.availability === NodeAvailability.DRAIN && !node.spec.keepVolumes;
}
