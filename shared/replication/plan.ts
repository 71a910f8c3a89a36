/** The changes that the leader makes on its own. None of them declares a copy current, or deposes a primary. */
import type { Replication } from '../gen/shoal/v1/replication.ts';
import { isRedundant, isTrusted, minimumSize, peerOf, without } from './record.ts';
import { advance } from './transitions.ts';

/** The state of the cluster around one volume. Outdated facts can delay the volume, but cannot lose data. */
export type Facts = Readonly<{
  /** The node with a claim that has not been released. */
  claimant: string | undefined;
  /** Reports whether a node is down or was removed. */
  isLost(nodeId: string): boolean;
  isRemoved(nodeId: string): boolean;
  /** Reports whether a copy's node is drained, or the copy has been unavailable for too long. */
  isDue(nodeId: string): boolean;
  /** Returns the best node for a copy next to `remaining`. It can be a former copy, but not one of `copies`. */
  candidate(remaining: string): string | undefined;
  newSecret(): string;
}>;
type Change = Partial<Replication> | undefined;

/** Returns the record after the leader's next change, or undefined if there is nothing to change. */
export function plan(record: Replication, facts: Facts): Replication | undefined {
  const change =
    forgetRemoved(record, facts) ?? (record.formatted ? planReady(record, facts) : undefined);
  return change && advance(record, change);
}

function planReady(record: Replication, facts: Facts): Change {
  if (record.unverified) return undefined;
  return (
    grant(record, facts) ??
    nameSuccessor(record, facts) ??
    addCopy(record, facts) ??
    nameLeaving(record, facts) ??
    dropRetired(record) ??
    growAlone(record)
  );
}

/** Rule 11. Turns every copy into one that has to delete its data. The caller has checked that no claim is left. */
export function planDeletion(record: Replication, facts: Facts): Replication | undefined {
  const { copies, retired, obsolete } = record;
  if (copies.length === 0) {
    const change = forgetRemoved(record, facts);
    return change && advance(record, change);
  }
  const cleared = {
    copies: [],
    current: [],
    retired: [],
    primary: '',
    successor: '',
    leaving: '',
    forced: '',
  };
  return advance(record, { ...cleared, obsolete: [...copies, ...retired, ...obsolete] });
}

function forgetRemoved({ retired, obsolete }: Replication, facts: Facts): Change {
  const removed = [...retired, ...obsolete].find(facts.isRemoved);
  if (removed === undefined) return undefined;
  return { retired: without(retired, removed), obsolete: without(obsolete, removed) };
}

/** Rules 1 and 9. */
function grant(record: Replication, { claimant }: Facts): Change {
  if (claimant === undefined || record.primary !== '') return undefined;
  return isTrusted(record, claimant) ? { primary: claimant, leaving: '' } : undefined;
}

/** Rule 3. The successor takes over only once its own kernel has lost the primary too. */
function nameSuccessor(record: Replication, facts: Facts): Change {
  const { primary } = record;
  const peer = peerOf(record, primary) ?? '';
  const needed = primary !== '' && (facts.isLost(primary) || !isTrusted(record, primary));
  const successor = needed && isTrusted(record, peer) ? peer : '';
  return successor === record.successor ? undefined : { successor };
}

/** Rule 10. A former copy deletes its old data before it gets a new copy. */
function addCopy(record: Replication, facts: Facts): Change {
  const [remaining, other] = record.copies;
  if (remaining === undefined || other !== undefined) return undefined;
  const added = facts.candidate(remaining);
  if (added === undefined || record.obsolete.includes(added)) return undefined;
  if (!record.retired.includes(added))
    return { copies: [remaining, added], secret: facts.newSecret() };
  if (facts.isLost(remaining)) return undefined;
  return { retired: without(record.retired, added), obsolete: [...record.obsolete, added] };
}

/** Rule 10. A copy is kept while no other node can take its place, because it might still return. */
function nameLeaving(record: Replication, facts: Facts): Change {
  const canLeave = (id: string) => {
    const remaining = peerOf(record, id);
    if (remaining === undefined || id === record.primary || id === facts.claimant) return false;
    if (!isTrusted(record, remaining) || facts.isLost(remaining)) return false;
    return facts.isRemoved(id) || (facts.isDue(id) && facts.candidate(remaining) !== undefined);
  };
  const leaving = record.copies.find(canLeave) ?? '';
  return leaving === record.leaving ? undefined : { leaving };
}

function dropRetired(record: Replication): Change {
  const { retired, obsolete } = record;
  if (retired.length === 0 || !isRedundant(record)) return undefined;
  return { retired: [], obsolete: [...obsolete, ...retired] };
}

/** Rule 11. The only current copy has its space, and does not wait for the other one. */
function growAlone(record: Replication): Change {
  const { current, extended, sizeBytes } = record;
  if (isRedundant(record) || minimumSize(record) >= sizeBytes) return undefined;
  const hasSpace = current.every((id) => extended.includes(id));
  return hasSpace ? { deviceBytes: sizeBytes } : undefined;
}
