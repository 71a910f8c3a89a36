import type { Cluster, Node, PoolHost } from '../../../shared/gen/shoal/v1/objects.ts';
import { formatJoinToken } from '../../../shared/pki/join-token.ts';
import { agentClusterInfo } from '../../model/nodes/agent-cluster-info.ts';
import type { ReadView } from '../../store/types.ts';
import type { ProgramAction } from './step.ts';

/** The operator's executable that provisions and removes hosts for node autoscaling. */
export interface HostProgram {
  /**
   * Runs the program and resolves with an error message, or undefined on success. `secret` occurs in the input and must
   * be redacted from logs. The program is killed if the signal aborts.
   */
  call(
    action: ProgramAction,
    input: Readonly<{ text: string; secret: string }>,
    signal: AbortSignal,
  ): Promise<string | undefined>;
}

/** Builds the JSON document for the program's standard input. */
export function programInput(
  view: ReadView,
  host: PoolHost,
  action: ProgramAction,
  rootDigest: (certificatePem: string) => string,
): Readonly<{ text: string; secret: string }> {
  const cluster = view.cluster();
  const { name, reason } = host;
  const base = { action, name, reason, cluster: cluster?.id ?? '' };
  const rest = action === 'add' ? joinOf(view, cluster, host, rootDigest) : nodeOf(view, host);
  return { text: `${JSON.stringify({ ...base, ...rest })}\n`, secret: host.joinSecret };
}

function joinOf(
  view: ReadView,
  cluster: Cluster | undefined,
  { joinSecret }: PoolHost,
  rootDigest: (certificatePem: string) => string,
) {
  const digest = rootDigest(cluster?.rootCa?.certificatePem ?? '');
  const managers = agentClusterInfo(view).managers.map(({ address }) => address);
  return { token: formatJoinToken({ rootDigest: digest, secret: joinSecret }), managers };
}

function nodeOf(view: ReadView, { nodeId }: PoolHost) {
  const node: Node | undefined = nodeId === '' ? undefined : view.get('node', nodeId);
  if (node === undefined) return {};
  const { description, status } = node;
  return {
    node: { id: nodeId, hostname: description?.hostname ?? '', address: status?.address ?? '' },
  };
}
