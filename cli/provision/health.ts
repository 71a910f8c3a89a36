import type { FindingJson } from '../../shared/docker/api/extensions.ts';

/** The checks of the whole cluster. Their problems can be the reason for adding a node, such as a lost volume or manager. */
const CLUSTER_CHECKS = ['data', 'volumes', 'https', 'quorum'];

/** The other nodes of the cluster. */
export type Peers = Readonly<{
  hasMesh: boolean;
  /** The address of each node that is down, and the `HOST:PORT` of each manager that the leader cannot reach either. */
  downAddresses: readonly string[];
}>;

export const NO_PEERS: Peers = { hasMesh: false, downAddresses: [] };

/**
 * Returns why the findings of `shoal doctor` do not show a working node. A node with peers in a mesh must report its paths,
 * and none of them can be unknown, which the doctor reports as a warning.
 */
export function healthProblem(findings: readonly FindingJson[], peers: Peers): string | undefined {
  const ofNode = findings.filter(
    (one) => !CLUSTER_CHECKS.includes(one.Check) && !isAboutDownNode(one, peers),
  );
  if (ofNode.some(({ Level }) => Level === 'problem')) return 'shoal doctor found a problem';
  if (!peers.hasMesh) return undefined;
  const paths = findings.filter(({ Check }) => Check === 'mesh');
  if (paths.length > 0 && paths.every(({ Level }) => Level === 'ok')) return undefined;
  return 'the mesh has not connected this node to all other nodes';
}

export function isAboutDownNode({ Address }: FindingJson, peers: Peers): boolean {
  return Address !== undefined && peers.downAddresses.includes(Address);
}
