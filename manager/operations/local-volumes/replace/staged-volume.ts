// Creates the replicated volume that receives new content, and mounts a replicated volume without a task.

import { formatBinarySize } from '../../../../shared/docker/size.ts';
import { messageOf } from '../../../../shared/errors.ts';
import {
  type ReplacedVolume,
  Volume,
  VolumeClaim,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { ClaimState, type VolumeSpec } from '../../../../shared/gen/shoal/v1/storage.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import { newStorageId } from '../../../../shared/ids.ts';
import { VOLUME_BACKUP_LABEL } from '../../../../shared/labels/names.ts';
import { initialSize } from '../../../../shared/model/volume/auto-replication.ts';
import { stagedName } from '../../../../shared/model/volume/volume-name.ts';
import type { Random } from '../../../../shared/random.ts';
import { isRedundant } from '../../../../shared/replication/record.ts';
import { claimId, hostnameOf, isReleased } from '../../../model/volumes/claims.ts';
import { replicatedRefusal } from '../../../model/volumes/replicated-placement.ts';
import { newReplication } from '../../../scheduling/volumes/replicated/admission.ts';
import { createAction, updateAction } from '../../../store/tables.ts';
import type { ReadView } from '../../../store/types.ts';
import { TransferError } from '../transfer.ts';

type Staging = Readonly<{ replacementId: string; spec: VolumeSpec; usedBytes: number }>;

/** Returns the new volume, with its first copy on the target's node. Throws a TransferError if the cluster cannot hold it. */
export function stagedVolume(
  view: ReadView,
  { volume, nodeId }: ReplacedVolume,
  { replacementId, spec, usedBytes }: Staging,
  random: Random,
): Volume {
  const requiredBytes = initialSize(usedBytes, spec.requiredBytes, spec.limitBytes);
  if (usedBytes >= requiredBytes)
    throw new TransferError(
      `volume ${volume} has ${formatBinarySize(usedBytes, ' ')} of data, which exceeds its limit`,
    );
  const sized = { ...spec, requiredBytes };
  try {
    return Volume.fromPartial({
      id: newStorageId(random),
      spec: withoutUse(sized, stagedName(volume, replacementId)),
      replication: newReplication(view, sized, random, view.get('node', nodeId)),
      stagedFor: replacementId,
    });
  } catch (cause) {
    throw new TransferError(messageOf(cause), { cause });
  }
}

/** Returns the spec of a volume that no service mounts through its group, and that no backup selects by its label. */
export function withoutUse(spec: VolumeSpec, name: string): VolumeSpec {
  const { [VOLUME_BACKUP_LABEL]: _, ...labels } = spec.labels;
  return { ...spec, name, labels, group: '' };
}

export type Mounting = Readonly<{ waiting?: string; actions?: readonly StoreAction[] }>;

/** Returns the next step to mount a replicated volume on the target's node. The result is empty once it is mounted. */
export function mountingOf(view: ReadView, volumeId: string, target: ReplacedVolume): Mounting {
  const { volume: name, nodeId, nodeName } = target;
  const volume = view.get('volume', volumeId);
  const record = volume?.replication;
  if (volume === undefined || record === undefined || volume.pendingDelete)
    throw new TransferError(`the replicated volume for ${name} was removed`);
  if (!record.copies.includes(nodeId))
    throw new TransferError(`${nodeName} no longer has a copy of volume ${name}`);
  const claims = view.byKey('claim', 'volume', volumeId);
  const foreign = claims.find((claim) => claim.nodeId !== nodeId && !isReleased(claim));
  if (foreign !== undefined)
    throw new TransferError(`volume ${name} has moved to ${hostnameOf(view, foreign.nodeId)}`);
  const hosts = record.copies.map((id) => hostnameOf(view, id)).join(' and ');
  const waiting =
    volume.problem ||
    `the copies on ${hosts} are not ready. If that lasts, check that they reach each other on port ${record.port}`;
  const [claim] = claims;
  if (claim !== undefined) return claim.state === ClaimState.PUBLISHED ? {} : { waiting };
  const isReady = volume.stagedFor === undefined || isRedundant(record);
  if (!isReady || replicatedRefusal(volume, nodeId) !== undefined) return { waiting };
  const created = { id: claimId(volumeId, nodeId), volumeId, nodeId, generation: view.index };
  const actions = [
    // As in an assignment, the volume's version keeps two nodes from claiming it at once.
    updateAction('volume', volume),
    createAction('claim', VolumeClaim.fromPartial(created)),
  ];
  return { waiting, actions };
}
