import { isChangedOrRemoved, retryConflicts } from '../../../shared/async/retry-conflicts.ts';
import type { VolumeLeases, VolumeReport } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { VolumeClaim } from '../../../shared/gen/shoal/v1/objects.ts';
import { ClaimState } from '../../../shared/gen/shoal/v1/storage.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { redact } from '../../../shared/text/redact.ts';
import { claimId, isReleased, isUnverified } from '../../model/volumes/claims.ts';
import { maskedValues } from '../../model/volumes/volume-secrets.ts';
import type { Consensus } from '../../raft/client/consensus.ts';
import { updateAction } from '../../store/tables.ts';
import type { ReadView, Writer } from '../../store/types.ts';

type Deps = Readonly<{
  store: ReadView;
  writer: Writer;
  consensus: Pick<Consensus, 'readBarrier'>;
}>;

/** Commits a node's report about one of its claims. It must run on the leader. */
export async function reportVolume(
  { store, writer, consensus }: Deps,
  nodeId: string,
  report: VolumeReport,
  signal: AbortSignal,
): Promise<void> {
  // A deposed leader could otherwise acknowledge a report that it ignores because its state is outdated.
  await consensus.readBarrier(signal);
  await retryConflicts(
    async () => {
      const claim = store.get('claim', claimId(report.volumeId, nodeId));
      if (claim?.generation !== report.generation) return;
      const changed = afterReport(store, claim, report);
      if (sameValue(claim, changed)) return;
      await writer.write([updateAction('claim', changed)], signal);
    },
    { isConflict: isChangedOrRemoved },
  );
}

function afterReport(view: ReadView, claim: VolumeClaim, { result }: VolumeReport): VolumeClaim {
  const isPublished = claim.state === ClaimState.PUBLISHED;
  if (!isPublished && claim.state !== ClaimState.PENDING_NODE_UNPUBLISH) return claim;
  switch (result?.$case) {
    case 'unpublished':
      if ((isPublished && !isUnverified(claim)) || !result.value) return claim;
      return { ...claim, state: ClaimState.PENDING_CONTROLLER_UNPUBLISH, problem: '' };
    case 'problem': {
      const volume = view.get('volume', claim.volumeId);
      return { ...claim, problem: redact(result.value, volume ? maskedValues(view, volume) : []) };
    }
    case 'expandedBytes':
      return { ...claim, expandedBytes: Math.max(claim.expandedBytes, result.value), problem: '' };
    case undefined:
      return claim;
  }
}

/**
 * Returns the leases that a node can extend, and the claims under which it can mount a volume. The read barrier ensures
 * that no request that was sent after the release of a claim lists that claim, on any manager. A renewal therefore needs
 * no write.
 */
export async function renewLeases(
  { store, consensus }: Omit<Deps, 'writer'>,
  nodeId: string,
  signal: AbortSignal,
): Promise<VolumeLeases> {
  await consensus.readBarrier(signal);
  const claims = store.byKey('claim', 'node', nodeId);
  const leases = claims
    .filter((claim) => claim.leaseMs > 0 && !isReleased(claim))
    .map(({ volumeId, generation, leaseMs }) => ({ volumeId, generation, leaseMs }));
  const published = claims
    .filter((claim) => claim.state === ClaimState.PUBLISHED && !isUnverified(claim))
    .map(({ volumeId, generation }) => [volumeId, generation]);
  return { leases, published: { generations: Object.fromEntries(published) } };
}
