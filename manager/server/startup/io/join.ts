import { type Clock, sleep } from '../../../../shared/clock.ts';
import { isShoalError, messageOf, ShoalError } from '../../../../shared/errors.ts';
import {
  type JoinRaftRequest,
  type JoinRaftResponse,
  PeerService,
} from '../../../../shared/gen/shoal/v1/peer.ts';
import type { Log } from '../../../../shared/log.ts';
import type { IdentityHolder } from '../../../../shared/pki/identity.ts';
import type { ManagerStart } from '../../../../shared/process/manager-start.ts';
import { clusterCredentials, openChannel, unary } from '../../../../shared/rpc/io/client.ts';
import { FEATURES } from '../../../../shared/version-gates/table.ts';
import type { ConsensusStart } from '../../../raft/io/start.ts';
import { memberOf } from '../initial-state.ts';

export type JoinDeps = Readonly<{ identity: IdentityHolder; clock: Clock; log: Log }>;

const JOIN_RETRY_MS = 500;
const JOIN_TIMEOUT_MS = 30_000;
const REQUEST_TIMEOUT_MS = 20_000;

/**
 * Asks the known managers to add this one until one succeeds. It gives up after `JOIN_TIMEOUT_MS`, because a restart
 * may get a newer list of managers.
 */
export async function joinCluster(
  { identity, clock, log }: JoinDeps,
  start: ManagerStart,
  remotes: readonly string[],
  signal: AbortSignal,
): Promise<ConsensusStart> {
  if (remotes.length === 0) {
    throw new Error(
      'cannot join the Raft cluster: this node has no Raft log and no address of another manager',
    );
  }
  const request = {
    nodeId: start.nodeId,
    address: start.advertiseAddress,
    raftAddress: start.raftAdvertiseAddress,
    raftId: '',
    features: [...FEATURES],
  };
  const untilMs = clock.monotonicMs() + JOIN_TIMEOUT_MS;
  while (clock.monotonicMs() < untilMs) {
    for (const target of remotes) {
      try {
        const response = await joinAt(identity, target, request, signal);
        const members = response.members.filter(({ raftId }) => raftId !== response.raftId);
        return { kind: 'join', member: memberOf(start, response.raftId), members };
      } catch (error) {
        if (!isShoalError(error) || signal.aborted) throw error;
        log.warn('failed to join the Raft cluster, retrying', {
          manager: target,
          error: messageOf(error),
        });
      }
    }
    await sleep(clock, JOIN_RETRY_MS, signal);
  }
  throw new ShoalError(
    'unavailable',
    `cannot join the Raft cluster through any of these managers: ${remotes.join(', ')}`,
  );
}

/** Sends a join request to the manager at `target`, which forwards it to the leader. */
export async function joinAt(
  identity: IdentityHolder,
  target: string,
  request: JoinRaftRequest,
  signal: AbortSignal,
): Promise<JoinRaftResponse> {
  const channel = openChannel(target, clusterCredentials(identity));
  try {
    const options = { signal, deadlineMs: REQUEST_TIMEOUT_MS };
    return await unary(channel, PeerService.joinRaft, request, options);
  } finally {
    channel.close();
  }
}
