import { type Node, NodeAvailability, NodeState } from '../../gen/shoal/v1/objects.ts';

/** Returns why a node cannot get a copy of any replicated volume, or undefined if it can. */
export function copyObstacle({ status, spec, description }: Node): string | undefined {
  const support = description?.storage?.replication;
  if (status?.state !== NodeState.READY) return 'the node is not ready';
  if (spec?.availability !== NodeAvailability.ACTIVE) return 'the node is paused or drained';
  if (support === undefined)
    return 'the node has not reported its support for replicated volumes yet';
  return support.problem || undefined;
}
