// Promotes and demotes nodes, and waits until Raft has applied the change.
import type { InfoJson } from '../../../shared/docker/api/engine.ts';
import type { NodeJson } from '../../../shared/docker/api/swarm.ts';
import { messageOf } from '../../../shared/errors.ts';
import { RAFT_PORT } from '../../../shared/process/manager-start.ts';
import { hostnameOf } from '../../output/hostname.ts';
import { printNote, warn } from '../../output/io/output.ts';
import { type Api, updateNode, waitFor } from './nodes.ts';

const TIMEOUT_MS = 180_000;

/** Reports whether the manager behind `api` has the node as a reachable voter. */
export async function isReachable(api: Api, id: string): Promise<boolean> {
  return (await api.get<NodeJson>(`/nodes/${id}`)).ManagerStatus?.Reachability === 'reachable';
}

/** Promotes a node unless it has the manager role, and waits until it votes. A node that gets no vote is demoted again. */
export async function promote(
  api: Api,
  { ID, Spec, Status }: NodeJson,
  isVoter = (): Promise<boolean> => isReachable(api, ID),
): Promise<void> {
  const wasWorker = Spec.Role !== 'manager';
  if (wasWorker) await updateNode(api, ID, (spec) => ({ ...spec, Role: 'manager' }));
  try {
    await waitFor('the manager to vote', TIMEOUT_MS, isVoter);
  } catch (cause) {
    if (!wasWorker) throw cause;
    await updateNode(api, ID, (spec) => ({ ...spec, Role: 'worker' }));
    throw new Error(
      `${messageOf(cause)}\nThe node is a worker again. Check that the managers can connect to ${Status.Addr} on ${RAFT_PORT}/tcp`,
      { cause },
    );
  }
}

export async function demote(api: Api, node: NodeJson): Promise<void> {
  const { ID } = node;
  printNote(`demoting ${hostnameOf(node)}\n`);
  await updateNode(api, ID, (spec) => ({ ...spec, Role: 'worker' }));
  await waitFor('the demotion', TIMEOUT_MS, async () => {
    const { Swarm } = await api.get<InfoJson>('/info');
    if (Swarm.NodeID === ID && !Swarm.ControlAvailable) return true;
    return (await api.get<NodeJson>(`/nodes/${ID}`)).ManagerStatus === undefined;
  });
}

/** Warns if the cluster has two managers, because it then needs both. */
export async function warnAboutQuorum(api: Api): Promise<void> {
  warnAboutManagers(await api.get<NodeJson[]>('/nodes'));
}

export function warnAboutManagers(nodes: readonly NodeJson[]): void {
  if (nodes.filter(({ ManagerStatus }) => ManagerStatus).length !== 2) return;
  warn('the cluster has two managers, and accepts no changes if either fails: add a third');
}
