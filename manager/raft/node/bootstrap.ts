import type { RaftMember } from '../../../shared/gen/shoal/v1/peer.ts';
import { changeConf, EMPTY_CONF, isJoint, members } from '../core/conf-change.ts';
import { decodeConfChange, encodeConfChange } from '../core/conf-codec.ts';
import type { DurableBatch, LoadedState } from '../core/durable-log.ts';
import type { ConfState, ConfTransition, HardState, RaftId, SnapshotMeta } from '../core/types.ts';
import { encodeMember, idOf } from './members.ts';
import type { NodeStorage } from './ports.ts';

/**
 * Returns the initial state of a new cluster, which is a snapshot that lists the first voters. Its index is 1, or,
 * after a restore from backup, higher than any index in the backup. The log starts after this snapshot, so every later
 * member receives a snapshot first and no member ever uses a log without its initial configuration.
 */
export function bootstrapState(
  voters: readonly RaftId[],
  index = 1,
): {
  hardState: HardState;
  snapshot: SnapshotMeta;
} {
  return {
    hardState: { term: 1, vote: undefined, commit: index },
    snapshot: { index, term: 1, confState: { ...EMPTY_CONF, voters } },
  };
}

/**
 * Makes this member the only one after the others are permanently lost. A single batch marks the whole log as committed
 * and appends committed removals of the other members. A member that returns under one of those ids is notified of its
 * removal. Do not call this while the log is in use.
 *
 * Entries past the known commit index are kept. On a follower that index lags by one message, so the tail may hold the
 * only copy of an acknowledged write. Unacknowledged writes may take effect too, which is allowed because their outcome
 * was unknown. The exception is an uncommitted removal of this member, which is dropped with everything after it.
 */
export function forceNewCluster(storage: NodeStorage, state: LoadedState, self: RaftMember): void {
  storage.append(forcedBatch(state, self));
}

/** Builds the batch for `forceNewCluster`. It always has at least one entry, with this member's addresses. */
export function forcedBatch(state: LoadedState, self: RaftMember): DurableBatch {
  const { hardState } = state;
  const { last, conf } = endFor(idOf(self), state);
  // Use a new term, so that no entry that this log has from the old cluster can have the same term.
  const term = hardState.term + 1;
  const changes = forcedChanges(conf, self);
  return {
    hardState: { term, vote: undefined, commit: last + changes.length },
    entries: changes.map((change, i) => ({
      index: last + 1 + i,
      term,
      type: 'conf-change',
      data: encodeConfChange(change),
    })),
  };
}

/**
 * Returns the changes that leave this member as the only one. They end any joint configuration first, and make this
 * member a voter before removing the others so that there is always a voter.
 */
function forcedChanges(conf: ConfState, self: RaftMember): ConfTransition[] {
  const id = idOf(self);
  const own: ConfTransition = { kind: 'add-voter', id, context: encodeMember(self) };
  const changes: ConfTransition[] = isJoint(conf) ? [{ kind: 'leave-joint' }] : [];
  changes.push(own);
  for (const other of members(conf)) {
    if (other !== id) changes.push({ kind: 'remove', id: other, context: new Uint8Array(0) });
  }
  return changes;
}

/** Returns the last index to keep and the configuration at that index. */
function endFor(
  id: RaftId,
  { hardState, snapshot, entries, compacted }: LoadedState,
): { last: number; conf: ConfState } {
  let last = compacted.index;
  let conf = snapshot?.confState ?? EMPTY_CONF;
  for (const { index, type, data } of entries) {
    if (type === 'conf-change' && index > (snapshot?.index ?? 0)) {
      const next = changeConf(conf, decodeConfChange(data));
      const takesOut = remainsMember(conf, id) && !remainsMember(next, id);
      if (takesOut && index > hardState.commit) break;
      conf = next;
    }
    last = index;
  }
  return { last, conf };
}

/** Reports whether `id` is a member and remains one after any joint configuration ends. */
function remainsMember({ voters, learners, learnersNext }: ConfState, id: RaftId): boolean {
  return [voters, learners, learnersNext].some((ids) => ids.includes(id));
}
