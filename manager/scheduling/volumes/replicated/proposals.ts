/** Commits the changes that nodes propose. */
import { isChangedOrRemoved, retryConflicts } from '../../../../shared/async/retry-conflicts.ts';
import type {
  Replication,
  ReplicationCopyState,
  ReplicationProposal,
  ReplicationVerdict,
} from '../../../../shared/gen/shoal/v1/replication.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { COPY_DISKS, COPY_LINKS } from '../../../../shared/model/volume/copy-state.ts';
import type { Random } from '../../../../shared/random.ts';
import { holdersOf } from '../../../../shared/replication/record.ts';
import { applyProposal, type Outcome } from '../../../../shared/replication/transitions.ts';
import { PROPOSALS } from '../../../../shared/replication/types.ts';
import { invalid } from '../../../model/errors.ts';
import type { ReadView, Writer } from '../../../store/types.ts';
import { settlePromotion } from './promotion.ts';
import { knownStates, MAX_SIZE_BYTES, newSecret, recordActions, roundSize } from './records.ts';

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
      const outcome = outcomeOf(store, record, nodeId, proposal, random);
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
  view: ReadView,
  record: Replication,
  nodeId: string,
  proposal: ReplicationProposal,
  random: Random,
): Outcome {
  if (proposal.kind === 'error') return { record: withError(record, nodeId, proposal.error) };
  if (proposal.kind === 'usage') {
    if (record.primary !== nodeId) return { rejected: 'the node is not the primary' };
    const { usedBytes = 0, wantedBytes = 0, isStalled = false } = proposal.usage ?? {};
    // A node cannot make a volume grow by more than its own size in one step.
    const usage = {
      nodeId,
      usedBytes: Math.min(usedBytes, record.sizeBytes),
      wantedBytes,
      isStalled,
    };
    return { record: { ...record, usage } };
  }
  if (proposal.kind === 'state') return withState(view, record, nodeId, proposal.state);
  const kind = PROPOSALS.find((known) => known === proposal.kind);
  if (kind === undefined) throw invalid('unknown kind of replication proposal');
  const deviceBytes = roundSize(Math.min(proposal.deviceBytes ?? 0, MAX_SIZE_BYTES));
  const request = { kind, nodeId, epoch: proposal.epoch, deviceBytes };
  const outcome = applyProposal(record, request, () => newSecret(random));
  if ('rejected' in outcome) return outcome;
  return { record: settlePromotion(record, outcome.record, request, random) };
}

function withState(
  view: ReadView,
  record: Replication,
  nodeId: string,
  state: ReplicationCopyState | undefined,
): Outcome {
  if (state === undefined || !isValidState(state)) throw invalid('invalid state of a copy');
  if (sameValue(record.states[nodeId], state)) return { record };
  const next = { ...record, states: { ...record.states, [nodeId]: state } };
  return nodeId in knownStates(view, next)
    ? { record: next }
    : { rejected: 'the node is down, or has no such copy' };
}

function isValidState(state: ReplicationCopyState): boolean {
  const { disk, link, sizeBytes, resyncBytes, resyncTotalBytes } = state;
  return (
    COPY_DISKS.some((known) => known === disk) &&
    COPY_LINKS.some((known) => known === link) &&
    Math.min(sizeBytes, resyncBytes, resyncTotalBytes - resyncBytes) >= 0
  );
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
