import { retryConflicts } from '../../../../shared/async/retry-conflicts.ts';
import { formatExactSize } from '../../../../shared/docker/size.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import type { VolumeAction, VolumePromotion } from '../../../../shared/gen/shoal/v1/control.ts';
import { NodeState, type Volume } from '../../../../shared/gen/shoal/v1/objects.ts';
import { VolumeSnapshot, VolumeSpec } from '../../../../shared/gen/shoal/v1/storage.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import { newStorageId } from '../../../../shared/ids.ts';
import { invalid, precondition } from '../../../model/errors.ts';
import { find } from '../../../model/find.ts';
import { claimId, hostnameOf } from '../../../model/volumes/claims.ts';
import { checkGrowth } from '../../../scheduling/volumes/replicated/admission.ts';
import { overrideActions } from '../../../scheduling/volumes/replicated/promotion.ts';
import { updateAction } from '../../../store/tables.ts';
import type { ReadView } from '../../../store/types.ts';
import type { ControlDeps } from '../deps.ts';
import { checkCapacity, checkName } from '../validation/volume-spec.ts';
import { findSnapshot, writeVolume } from './volumes.ts';

/** The snapshots are stored in the volume, which is rewritten on every change. */
const MAX_SNAPSHOTS = 100;

/** Stores the intent of an action, which the leader then carries out. The caller must hold the exclusive lock. */
export async function actOnVolume(
  deps: ControlDeps,
  reference: string,
  action: VolumeAction,
  signal?: AbortSignal,
): Promise<string> {
  // The leader records progress in volumes and claims, so their versions can change between a read and a write.
  return await retryConflicts(async () => {
    const volume = find(deps.store, 'volume', reference);
    await act(deps, volume, action, signal);
    return volume.id;
  });
}

async function act(
  deps: ControlDeps,
  volume: Volume,
  { kind }: VolumeAction,
  signal: AbortSignal | undefined,
): Promise<unknown> {
  const { store, writer } = deps;
  switch (kind?.$case) {
    case 'expand':
      return writeVolume(deps, expanded(store, volume, kind.value), signal);
    case 'limit':
      return writeVolume(deps, limited(volume, kind.value), signal);
    case 'snapshot':
      return writeVolume(deps, withSnapshot(deps, volume, kind.value), signal);
    case 'removeSnapshot':
      return writeVolume(deps, withoutSnapshot(store, volume, kind.value), signal);
    case 'detach':
      return writer.write([detachAction(store, volume, kind.value)], signal);
    case 'promote':
      return writer.write([...promotion(deps, volume, kind.value)], signal);
    default:
      throw invalid('the volume action is missing or unknown');
  }
}

function limited(volume: Volume, limitBytes: number): Volume {
  if (volume.replication === undefined)
    throw invalid(`only the limit of a replicated volume can be changed`);
  const spec = VolumeSpec.fromPartial({ ...volume.spec, limitBytes });
  checkCapacity(spec);
  return { ...volume, spec };
}

/** The size can be lowered as far as the current capacity, which cancels an expansion that the driver rejects. */
function expanded(view: ReadView, volume: Volume, requiredBytes: number): Volume {
  const { spec = VolumeSpec.fromPartial({}), info, replication } = volume;
  if (requiredBytes <= 0) throw invalid('the new size of the volume must be positive');
  checkCreated(volume);
  if (requiredBytes === spec.requiredBytes) return volume;
  const currentBytes = replication ? spec.requiredBytes : info?.capacityBytes || spec.requiredBytes;
  if (requiredBytes < currentBytes) {
    throw invalid(`volume ${spec.name} has ${formatExactSize(currentBytes)} and cannot shrink`);
  }
  const size = replication && { size: formatExactSize(requiredBytes) };
  const next = { ...spec, requiredBytes, driverOptions: { ...spec.driverOptions, ...size } };
  checkCapacity(next);
  if (replication) checkGrowth(view, volume, requiredBytes);
  return { ...volume, spec: next };
}

function withSnapshot({ random, clock }: ControlDeps, volume: Volume, name: string): Volume {
  const { spec, snapshots, replication } = volume;
  checkName('snapshot', name);
  if (replication)
    throw invalid('replicated volumes have no snapshots: use "shoal backup create volume"');
  checkCreated(volume);
  if (snapshots.some((each) => each.name === name)) {
    throw new ShoalError('already-exists', `volume ${spec?.name} already has a snapshot ${name}`);
  }
  if (snapshots.length >= MAX_SNAPSHOTS) {
    throw precondition(`volume ${spec?.name} has ${MAX_SNAPSHOTS} snapshots: remove one first`);
  }
  const snapshot = { id: newStorageId(random), name, requestedAtMs: clock.now() };
  return { ...volume, snapshots: [...snapshots, VolumeSnapshot.fromPartial(snapshot)] };
}

function withoutSnapshot(view: ReadView, volume: Volume, reference: string): Volume {
  const { id, name } = findSnapshot(volume, reference);
  // A volume whose removal has started also counts, because its creation is finished before it is deleted.
  for (const { spec, info } of view.all('volume')) {
    if (spec?.source?.snapshot !== id || info !== undefined) continue;
    throw precondition(`volume ${spec.name} is still being created from snapshot ${name}`);
  }
  const snapshots = volume.snapshots.map((each) =>
    each.id === id ? { ...each, pendingDelete: true } : each,
  );
  return { ...volume, snapshots };
}

function detachAction(view: ReadView, { id, spec, replication }: Volume, reference: string) {
  if (replication) {
    throw invalid(
      'a replicated volume fails over automatically when that is safe: to override that, see "shoal volume promote"',
    );
  }
  // A claim can outlive its node, in which case only the id identifies it.
  const nodeId =
    view.get('claim', claimId(id, reference))?.nodeId ?? find(view, 'node', reference).id;
  const claim = view.get('claim', claimId(id, nodeId));
  if (claim === undefined) {
    throw precondition(`volume ${spec?.name} is not attached to node ${reference}`);
  }
  if (view.get('node', nodeId)?.status?.state === NodeState.READY) {
    throw precondition(
      `node ${reference} is running and can still write to volume ${spec?.name}: drain the node, or turn it off first`,
    );
  }
  return updateAction('claim', { ...claim, detachRequested: true });
}

function promotion(
  { store: view, random }: ControlDeps,
  volume: Volume,
  { node, acceptsLoss }: VolumePromotion,
): StoreAction[] {
  const { spec, replication, pendingDelete } = volume;
  if (replication === undefined) throw invalid(`${spec?.name} is not a replicated volume`);
  if (pendingDelete) throw precondition(`volume ${spec?.name} is being removed`);
  const { id } = find(view, 'node', node);
  const host = hostnameOf(view, id);
  if (![...replication.copies, ...replication.retired].includes(id))
    throw precondition(`node ${host} has no copy of volume ${spec?.name}`);
  // A promotion that is not possible is rejected before the user is asked to accept a loss.
  const actions = overrideActions(view, volume, id, random);
  if (acceptsLoss) return actions;
  const others = replication.copies
    .filter((each) => each !== id)
    .map((each) => hostnameOf(view, each));
  const state = replication.current.includes(id) ? 'may be outdated' : 'is outdated';
  throw precondition(
    `the copy of volume ${spec?.name} on ${host} ${state}: promoting it permanently discards every write that only ${others.join(', ') || 'the lost copy'} has. Add --accept-data-loss to confirm`,
  );
}

/** A pending creation must be repeated with the same fields, so its size cannot change. */
function checkCreated({ spec, info, pendingDelete }: Volume): void {
  if (pendingDelete) throw precondition(`volume ${spec?.name} is being removed`);
  if (info === undefined) throw precondition(`volume ${spec?.name} has not been created yet`);
}
