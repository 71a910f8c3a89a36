// Joins a server that has Shoal to the cluster, and undoes the steps that fail.

import type { InfoJson } from '../../../shared/docker/api/engine.ts';
import type { NodeJson, SwarmJson } from '../../../shared/docker/api/swarm.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { isMember } from '../facts.ts';
import { type Api, apiOf, waitFor } from './nodes.ts';
import { isReachable, promote } from './roles.ts';
import { callApi, report, type Server, step } from './server.ts';

const READY_TIMEOUT_MS = 180_000;
/** Two election timeouts, within which the leader notices a member that does not respond. */
const STABLE_MS = 2_000;

export function joinToken({ JoinTokens }: SwarmJson, isManager: boolean): string {
  const token = isManager ? JoinTokens.Manager : JoinTokens.Worker;
  if (!token) throw new Error('only administrators can add nodes');
  return token;
}

/** Joins a server unless it is a node already, and returns its ID once it can receive tasks. Otherwise, it leaves again. */
export async function joinServer(
  api: Engine,
  server: Server,
  remotes: readonly string[],
  isManager: boolean,
): Promise<string> {
  const isNew = !isMember(server.facts);
  if (!isNew) report(server, 'the server is already in the cluster');
  else {
    const role = isManager ? 'manager' : 'worker';
    await step(server, `joining as a ${role} at ${server.advertise}`, async () => {
      // The token can have been rotated during the installation.
      const JoinToken = joinToken(await api.get<SwarmJson>('/swarm'), isManager);
      const request = { AdvertiseAddr: server.advertise, RemoteAddrs: remotes, JoinToken };
      await callApi(server, '/swarm/join', request);
    });
  }
  const id = (await callApi<InfoJson>(server, '/info')).Swarm.NodeID;
  const statusNow = async () => (await api.get<NodeJson>(`/nodes/${id}`)).Status;
  let shown: string | undefined;
  try {
    await waitFor('the node to be ready', READY_TIMEOUT_MS, async () => {
      const { State, Joining, Message } = await statusNow();
      if (Joining && Message !== shown) report(server, `waiting: ${Message}`);
      shown = Message;
      return State === 'ready' && !Joining;
    });
    return id;
  } catch (cause) {
    const { State, Joining, Message } = await statusNow();
    // Only a node that has never had a task is removed.
    if (!Joining && !(isNew && State === 'unknown')) throw cause;
    await callApi(server, '/swarm/leave?force=1', {});
    await api.remove(`/nodes/${id}?force=1`);
    throw new Error(`${Message || messageOf(cause)}\nThe server has left the cluster again`, {
      cause,
    });
  }
}

/** Promotes a server's node, and waits until it votes. */
export async function makeVoter(api: Api, server: Server, id: string): Promise<void> {
  const before = await api.get<NodeJson>(`/nodes/${id}`);
  if (before.Spec.Role !== 'manager') report(server, 'promoting the node');
  await promote(api, before, () => isVoter(api, server, id));
}

/** Waits until a manager has been a voter for a few seconds without an interruption. */
export async function confirmVoter(api: Api, server: Server, id: string): Promise<void> {
  let sinceMs: number | undefined;
  await waitFor('the manager to keep its vote', READY_TIMEOUT_MS, async () => {
    const nowMs = performance.now();
    sinceMs = (await isVoter(api, server, id)) ? (sinceMs ?? nowMs) : undefined;
    return sinceMs !== undefined && nowMs - sinceMs >= STABLE_MS;
  });
}

/** Also asks the new manager, which has to have caught up. */
async function isVoter(api: Api, server: Server, id: string): Promise<boolean> {
  if (!(await isReachable(api, id))) return false;
  // The server rejects the request until its manager has started and caught up.
  return isReachable(apiOf(server), id).catch(() => false);
}
