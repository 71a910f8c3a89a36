/** Writes a volume's replication record together with everything that depends on it. */
import type { Volume } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { Replication } from '../../../../shared/gen/shoal/v1/replication.ts';
import { VolumeInfo } from '../../../../shared/gen/shoal/v1/storage.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import { copyStateOf } from '../../../../shared/model/volume/copy-state.ts';
import type { Random } from '../../../../shared/random.ts';
import { holdersOf } from '../../../../shared/replication/record.ts';
import { claimId } from '../../../model/volumes/claims.ts';
import { removeAction, updateAction } from '../../../store/tables.ts';
import type { ReadView } from '../../../store/types.ts';
import { addressOf } from './placement.ts';
import { problemOf } from './problem.ts';

const MIB = 2 ** 20;
export const MAX_SIZE_BYTES = 4 * 2 ** 40;
/** Each step of growth resizes both backing stores and the file system, so smaller ones are not worthwhile. */
export const MIN_GROWTH = 256 * MIB;

/** DRBD limits a shared secret to 63 characters. */
export function newSecret(random: Random): string {
  return Array.from(random.bytes(24), (byte) => byte.toString(16).padStart(2, '0')).join('');
}

export function roundSize(bytes: number): number {
  return Math.ceil(bytes / MIB) * MIB;
}

/** Returns the reported states that still apply. The state of a node that returns is unknown until its next report. */
export function knownStates(view: ReadView, record: Replication): Replication['states'] {
  return Object.fromEntries(
    record.copies.flatMap((id) => {
      const state = copyStateOf(record, id, (nodeId) => view.get('node', nodeId));
      return state ? [[id, state]] : [];
    }),
  );
}

/**
 * Returns the transaction that stores a record. The volume's version makes it a compare-and-swap. A failover also deletes
 * the claim of the deposed node.
 */
export function recordActions(view: ReadView, volume: Volume, next: Replication): StoreAction[] {
  const holders = holdersOf(next);
  const replication = {
    ...next,
    addresses: Object.fromEntries(
      next.copies.map((id) => [id, next.addresses[id] ?? addressOf(view.get('node', id))]),
    ),
    usage: next.usage?.nodeId === next.primary ? next.usage : undefined,
    states: knownStates(view, next),
    beforePromotion: next.forced === '' ? undefined : next.beforePromotion,
    errors: Object.fromEntries(Object.entries(next.errors).filter(([id]) => holders.includes(id))),
  };
  const info = next.formatted
    ? VolumeInfo.fromPartial({
        volumeId: volume.id,
        capacityBytes: next.capacityBytes || (volume.info?.capacityBytes ?? 0),
      })
    : undefined;
  const updated = { ...volume, replication, info };
  const actions = [updateAction('volume', { ...updated, problem: problemOf(view, updated) })];
  const before = volume.replication?.primary ?? '';
  const deposed =
    next.primary !== '' && next.primary !== before && view.get('claim', claimId(volume.id, before));
  return deposed ? [...actions, removeAction('claim', deposed.id)] : actions;
}
