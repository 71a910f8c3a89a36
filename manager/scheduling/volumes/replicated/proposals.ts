/** Commits the changes that nodes propose. */
import { isChangedOrRemoved, retryConflicts } from '../../../../shared/async/retry-conflicts.ts';
import type {
  Replication,
  ReplicationProposal,
  ReplicationVerdict,
} from '../../../../shared/gen/shoal/v1/replication.ts';
import type { Random } from '../../../../shared/random.ts';
import { holdersOf } from '../../../../shared/replication/record.ts';
import { applyProposal, type Outcome } from '../../../../shared/replication/transitions.ts';
import { PROPOSALS } from '../../../../shared/replication/types.ts';
import { invalid } from '../../../model/errors.ts';
import type { ReadView, Writer } from '../../../store/types.ts';
import { newSecret, recordActions } from './records.ts';

const MAX_ERROR_CHARACTERS = 500;

type Deps = Readonly<{ store: ReadView; writer: Writer; random: Random }>;

/** Accepts a proposal only after it has been committed. `nodeId` is the authenticated caller. */
export async function proposeReplication(
  { store, writer, random }: Deps,
  nodeId: string,
  proposal: ReplicationProposal,
  signal: AbortSignal,
): Promise<ReplicationVerdict> {
  // Other writers change the volume's version without changing its epoch.
  return await retryConflicts(
    async () => {
      const volume = store.get('volume', proposal.volumeId);
      const record = volume?.replication;
      if (volume === undefined || record === undefined || !holdersOf(record).includes(nodeId)) {
        return { accepted: false, reason: 'the node has no copy of the volume' };
      }
      const outcome = outcomeOf(record, nodeId, proposal, random);
      if ('rejected' in outcome) {
        return {
          accepted: false,
          reason: outcome.rejected,
          replication: visibleTo(record, nodeId),
        };
      }
      if (outcome.record !== record)
        await writer.write(recordActions(store, volume, outcome.record), signal);
      // Return the proposal's own epoch, because the node's next report must fail after any later change.
      return { accepted: true, reason: '', replication: visibleTo(outcome.record, nodeId) };
    },
    { isConflict: isChangedOrRemoved },
  );
}

function outcomeOf(
  record: Replication,
  nodeId: string,
  proposal: ReplicationProposal,
  random: Random,
): Outcome {
  if (proposal.kind === 'error') return { record: withError(record, nodeId, proposal.error) };
  if (proposal.kind === 'usage') {
    if (record.primary !== nodeId) return { rejected: 'the node is not the primary' };
    const { usedBytes = 0, isStalled = false } = proposal.usage ?? {};
    // A node cannot make a volume grow by more than its own size in one step.
    const usage = { nodeId, usedBytes: Math.min(usedBytes, record.sizeBytes), isStalled };
    return { record: { ...record, usage } };
  }
  const kind = PROPOSALS.find((known) => known === proposal.kind);
  if (kind === undefined) throw invalid('unknown kind of replication proposal');
  return applyProposal(record, { kind, nodeId, epoch: proposal.epoch }, () => newSecret(random));
}

function withError(record: Replication, nodeId: string, error: string): Replication {
  const message = error.slice(0, MAX_ERROR_CHARACTERS).replace(/\p{Cc}+/gu, ' ');
  const { [nodeId]: before = '', ...others } = record.errors;
  if (message === before) return record;
  return { ...record, errors: message === '' ? others : { ...others, [nodeId]: message } };
}

function visibleTo(record: Replication, nodeId: string): Replication {
  return record.copies.includes(nodeId) ? record : { ...record, secret: '' };
}
