import { rm } from 'node:fs/promises';
import { ShoalError } from '../../../../shared/errors.ts';
import type { ManagerStart } from '../../../../shared/process/manager-start.ts';
import { readLogOwner } from '../../../raft/io/log-owner.ts';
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
 * bootstrap or restore. If the manager was removed from the cluster, its log is deleted and it joins as a new member.
 */
export async function prepareRaftStart(
  deps: InitialStateDeps & JoinDeps,
  start: ManagerStart,
  directory: string,
  signal: AbortSignal,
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
  if (owner !== undefined && !owner.removed) return { kind: 'restart' };
  if (owner !== undefined) {
    deps.log.warn('this manager was removed or has lost entries, deleting its Raft log', {
      raftId: owner.raftId,
    });
    await rm(directory, { recursive: true });
  }
  if (mode.kind === 'bootstrap') return bootstrapCluster(deps, start, mode.bootstrap);
  if (mode.kind === 'restore') return restoreCluster(deps, start, mode.restore);
  return joinCluster(deps, start, mode.remotes, signal);
}
