import { VolumeClaim } from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { leaseMsOf } from '../../../shared/model/volume/lease.ts';
import { batchUnits, type Unit } from '../../model/loop/loop.ts';
import { claimId, driverOn, isReplicated } from '../../model/volumes/claims.ts';
import { createAction, updateAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';

/** Limits for the tasks of one transaction, which leave space for their volumes and claims. */
const LIMITS = { maxActions: 100, maxBytes: 256 * 1024 };

export type VolumeAssignment = Readonly<{
  /** The update that assigns the task, with the records of its local volumes. */
  actions: Unit;
  nodeId: string;
  volumeIds: readonly string[];
}>;

/**
 * Returns one transaction that assigns the first tasks together with their claims. It rewrites each volume and
 * existing claim unchanged. The transaction therefore fails if a claim was released, a volume was removed, or an earlier
 * assignment with an unknown outcome took effect in the meantime.
 */
export function withClaims(view: ReadView, assignments: readonly VolumeAssignment[]): Unit {
  const units = assignments.map(({ actions }) => actions);
  const [tasks = []] = batchUnits(units, LIMITS);
  const taken = new Set(tasks);
  const included = assignments.filter(({ actions }) => actions.every((one) => taken.has(one)));
  const actions = new Map<string, StoreAction>();
  for (const { nodeId, volumeIds } of included) {
    for (const volume of volumeIds.flatMap((id) => view.get('volume', id) ?? [])) {
      const id = claimId(volume.id, nodeId);
      const stored = view.get('claim', id);
      const created = VolumeClaim.fromPartial({
        id,
        volumeId: volume.id,
        nodeId,
        driverNodeId: driverOn(view.get('node', nodeId), volume)?.node?.nodeId ?? '',
        generation: view.index,
        leaseMs: isReplicated(volume) ? 0 : (leaseMsOf(volume.spec?.labels ?? {}) ?? 0),
      });
      actions.set(volume.id, updateAction('volume', volume));
      actions.set(id, stored ? updateAction('claim', stored) : createAction('claim', created));
    }
  }
  return [...actions.values(), ...tasks];
}
