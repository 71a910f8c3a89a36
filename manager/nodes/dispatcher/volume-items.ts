import type { AssignedVolume } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Volume } from '../../../shared/gen/shoal/v1/objects.ts';
import { ClaimState } from '../../../shared/gen/shoal/v1/storage.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { holdersOf } from '../../../shared/replication/record.ts';
import { keyOf } from '../../../shared/topics/keys.ts';
import { claimId, isReleased, isUnverified } from '../../model/volumes/claims.ts';
import { secretsOfVolume } from '../../model/volumes/volume-secrets.ts';
import type { Change, ReadView } from '../../store/types.ts';

/** Returns a node's item for a volume, or undefined if the node has neither a claim nor data of the volume. */
export function volumeItem(
  view: ReadView,
  volumeId: string,
  nodeId: string,
): AssignedVolume | undefined {
  const stored = view.get('volume', volumeId);
  const claim = view.get('claim', claimId(volumeId, nodeId));
  if (stored === undefined || (claim === undefined && !nodesWithData(stored).includes(nodeId))) {
    return undefined;
  }
  const { replication } = stored;
  const hidesSecret = replication !== undefined && !replication.copies.includes(nodeId);
  const volume = hidesSecret ? { ...stored, replication: { ...replication, secret: '' } } : stored;
  if (claim === undefined) return { volume, claim, secrets: {} };
  if (!isUnverified(claim)) return { volume, claim, secrets: secretsOfVolume(view, stored) };
  // To the node the claim is released, so it mounts nothing, and reports as soon as no container uses the volume.
  const state = isReleased(claim) ? claim.state : ClaimState.PENDING_NODE_UNPUBLISH;
  return { volume, claim: { ...claim, state }, secrets: {} };
}

export function volumeKeysOf(view: ReadView, nodeId: string): string[] {
  const claimed = view.byKey('claim', 'node', nodeId).map(({ volumeId }) => volumeId);
  const held = view.byKey('volume', 'copy', nodeId).map(({ id }) => id);
  return Array.from(new Set([...claimed, ...held]), (id) => keyOf.volume(id, nodeId));
}

/** Reports each volume item that a change affects. The scheduler's unchanged rewrites affect none. */
export function touchVolumeItems(
  view: ReadView,
  change: Extract<Change, { table: 'volume' | 'claim' }>,
  touch: (nodeId: string, key: string) => void,
): void {
  const { object, previous } = change;
  if (change.action === 'update' && sameValue({ ...previous, meta: object.meta }, object)) return;
  if (change.table === 'claim') {
    const { volumeId, nodeId } = change.object;
    touch(nodeId, keyOf.volume(volumeId, nodeId));
    return;
  }
  const claimants = view.byKey('claim', 'volume', object.id).map(({ nodeId }) => nodeId);
  const nodeIds = new Set([
    ...claimants,
    ...nodesWithData(change.previous),
    ...nodesWithData(change.object),
  ]);
  for (const nodeId of nodeIds) touch(nodeId, keyOf.volume(object.id, nodeId));
}

function nodesWithData(volume: Volume | undefined): readonly string[] {
  return volume?.replication ? holdersOf(volume.replication) : [];
}
