import type { FindingJson } from '../../shared/docker/api/extensions.ts';
import { legacyManagerAddress } from '../../shared/reasons/legacy.ts';

/** The checks of the whole cluster. Their problems can be the reason for adding a node, such as a lost volume or manager. */
const CLUSTER_CHECKS = ['data', 'volumes', 'https', 'quorum'];

/** The other nodes of the cluster. */
export type Peers = Readonly<{
  hasMesh: boolean;
  /** The `HOST:PORT` of each manager that the leader cannot reach either. */
  downManagers: readonly string[];
}>;

export const NO_PEERS: Peers = { hasMesh: false, downManagers: [] };

/**
 * Returns why the findings of `shoal doctor` do not show a working node. A node with peers in a mesh must report its paths,
 * and none of them can be unknown, which the doctor reports as a warning.
 */
export function healthProblem(
  findings: readonly FindingJson[],
  { hasMesh, downManagers }: Peers,
): string | undefined {
  const isOfDownManager = ({ Check, Text, Address }: FindingJson) =>
    Check === 'managers' && downManagers.includes(Address ?? legacyManagerAddress(Text));
  const ofNode = findings.filter(
    (one) => !CLUSTER_CHECKS.includes(one.Check) && !isOfDownManager(one),
  );
  if (ofNode.some(({ Level }) => Level === 'problem')) return 'shoal doctor found a problem';
  if (!hasMesh) return undefined;
  const paths = findings.filter(({ Check }) => Check === 'mesh');
  if (paths.length > 0 && paths.every(({ Level }) => Level === 'ok')) return undefined;
  return 'the mesh has not connected this node to all other nodes';
}
