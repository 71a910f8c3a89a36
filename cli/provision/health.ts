import type { FindingJson } from '../../shared/docker/api/extensions.ts';

/** The checks of the cluster's workloads. Their problems can be the reason for adding a node, such as a lost volume. */
const WORKLOAD_CHECKS = ['data', 'volumes', 'https'];

/**
 * Returns why the findings of `shoal doctor` do not show a working node. A node with `hasMeshPeers` must report its paths,
 * and none of them can be unknown, which the doctor reports as a warning.
 */
export function healthProblem(
  findings: readonly FindingJson[],
  hasMeshPeers: boolean,
): string | undefined {
  const ofNode = findings.filter(({ Check }) => !WORKLOAD_CHECKS.includes(Check));
  if (ofNode.some(({ Level }) => Level === 'problem')) return 'shoal doctor found a problem';
  if (!hasMeshPeers) return undefined;
  const paths = findings.filter(({ Check }) => Check === 'mesh');
  if (paths.length > 0 && paths.every(({ Level }) => Level === 'ok')) return undefined;
  return 'the mesh has not connected this node to all other nodes';
}
