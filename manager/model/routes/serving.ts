// Which nodes can serve visitors.

import { type Node, NodeState } from '../../../shared/gen/shoal/v1/objects.ts';
import { isCordoned, phaseOf } from '../../../shared/maintenance/plan.ts';
import type { ReadView } from '../../store/types.ts';
import { isJoining } from '../nodes/node-state.ts';
import { missingPaths } from '../nodes/paths.ts';
import { proxyNodeFilter } from './routes.ts';

export function isUp(node: Node): boolean {
  return node.status?.state === NodeState.READY && !isJoining(node);
}

/** Returns the reachable nodes whose proxy works. If none has a path to every other node, it returns those with the most paths. */
export function workingProxies(view: ReadView, isReachable: (node: Node) => boolean): Node[] {
  const runsProxy = proxyNodeFilter(view);
  const running = [...view.sorted('node')].filter((node) => {
    const { proxyProblem, haproxyProblem } = node.description ?? {};
    return isUp(node) && isReachable(node) && runsProxy(node) && !proxyProblem && !haproxyProblem;
  });
  const missing = missingPaths(view);
  const missingOf = ({ id }: Node) => missing.get(id) ?? 0;
  const fewest = Math.min(...running.map(missingOf));
  return running.filter((node) => missingOf(node) === fewest);
}

export function isRebooting(node: Node): boolean {
  return (
    isCordoned(node) ||
    (node.maintenance?.kind === 'reboot' && phaseOf(node.maintenance) === 'verifying')
  );
}
