// Makes the volumes safe after a restore or `--force-new-cluster`, when the store can be older than the nodes' state.
import { type Volume, VolumeClaim } from '../../../shared/gen/shoal/v1/objects.ts';
import { ClaimState } from '../../../shared/gen/shoal/v1/storage.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { leaseMsOf } from '../../../shared/model/volume/lease.ts';
import { afterRestore } from '../../../shared/replication/transitions.ts';
import {
  ANY_GENERATION,
  claimId,
  driverOn,
  isWithin,
  RESTORED,
} from '../../model/volumes/claims.ts';
import { createAction, updateAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';
import { recordActions } from './replicated/records.ts';

const UNCONFIRMED =
  'the cluster was restored, and the node has not confirmed that the volume is unmounted';

/** Returns the writes that mark the volumes as possibly outdated. Commit them before the manager serves any node. */
export function distrustActions(view: ReadView, nowMs: number): StoreAction[] {
  return [...view.sorted('volume')].flatMap((volume) =>
    volume.replication
      ? recordActions(view, volume, afterRestore(volume.replication, nowMs))
      : distrustClaims(view, volume),
  );
}

/**
 * Any node with the driver can have mounted the volume in the lost history, so each one gets a released claim. Such a
 * claim ends like any other, with the node's report or a fence. A published claim stays for its running task.
 */
function distrustClaims(view: ReadView, volume: Volume): StoreAction[] {
  const leaseMs = leaseMsOf(volume.spec?.labels ?? {}) ?? 0;
  const released = {
    state: ClaimState.PENDING_NODE_UNPUBLISH,
    generation: ANY_GENERATION,
    problem: UNCONFIRMED,
    fencedBy: '',
  };
  const actions = view.byKey('claim', 'volume', volume.id).map((claim) => {
    const change = claim.state === ClaimState.PUBLISHED ? { fencedBy: RESTORED } : released;
    // A node that was confirmed to be off can have been started since, unless it was removed.
    const detachRequested = claim.detachRequested && view.get('node', claim.nodeId) === undefined;
    return updateAction('claim', { ...claim, ...change, detachRequested });
  });
  for (const node of view.sorted('node')) {
    const id = claimId(volume.id, node.id);
    const service = driverOn(node, volume)?.node;
    if (service === undefined || view.get('claim', id) !== undefined) continue;
    if (!isWithin(service.topology, volume.info?.accessible ?? [])) continue;
    const claim = {
      id,
      volumeId: volume.id,
      nodeId: node.id,
      driverNodeId: service.nodeId,
      leaseMs,
    };
    actions.push(createAction('claim', VolumeClaim.fromPartial({ ...claim, ...released })));
  }
  return actions;
}
