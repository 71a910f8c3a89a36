import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import type { ManagerStart } from '../../../../shared/process/manager-start.ts';
import { deleteLog, readLogOwner } from '../../../raft/io/log-owner.ts';
import type { ConsensusStart } from '../../../raft/io/start.ts';
import {
  bootstrapCluster,
  type InitialStateDeps,
  memberOf,
  restoreCluster,
} from '../initial-state.ts';
import { type JoinDeps, joinCluster } from './join.ts';

/**
 * Determines how this manager starts Raft, given the log in `directory`. An existing log takes precedence over a
 * bootstrap or restore. A manager that was removed, or that has lost acknowledged entries, joins as a new member.
 */
export async function prepareRaftStart(
  deps: InitialStateDeps & JoinDeps,
  start: ManagerStart,
  directory: string,
  signal: AbortSignal,
  join = joinCluster,
): Promise<ConsensusStart> {
  const { mode } = start;
  const owner = readLogOwner(directory);
  if (mode.kind === 'force-new') {
    if (owner === undefined || owner.removed) {
      throw new ShoalError(
        'failed-precondition',
        'this node has no Raft log, or was removed from the managers: run --force-new-cluster on another manager',
      );
    }
    return { kind: 'force-new', member: memberOf(start, owner.raftId) };
  }
  if (owner?.removed) {
    deps.log.warn('this manager was removed from the cluster, deleting its Raft log', {
      raftId: owner.raftId,
    });
    await deleteLog(directory);
  } else if (owner !== undefined) {
    if (owner.lostEntries === undefined) return { kind: 'restart' };
    deps.log.warn(
      "this manager's Raft log lacks entries that it has acknowledged, probably because its disk was restored from a snapshot. It rejoins as soon as the other managers have a quorum",
      { raftId: owner.raftId },
    );
    const remotes = mode.kind === 'run' ? mode.remotes : [];
    // The log can be the last copy of the cluster's state, until the join proves that the others have a quorum.
    const joined = await join(deps, start, remotes, signal).catch((error: unknown) => {
      if (signal.aborted || owner.lostEntries === 'barred') throw error;
      deps.log.warn('restarting with the Raft log, because the other manager needs its vote', {
        error: messageOf(error),
      });
    });
    if (joined === undefined) return { kind: 'restart' };
    await deleteLog(directory);
    return joined;
  }
  if (mode.kind === 'bootstrap') return bootstrapCluster(deps, start, mode.bootstrap);
  if (mode.kind === 'restore') return restoreCluster(deps, start, mode.restore);
  return join(deps, start, mode.remotes, signal);
}
