import type { VolumeLocationJson } from '../../../../shared/docker/api/volume-location.ts';
import type { LocationStatus } from '../../../../shared/gen/shoal/v1/locations.ts';
import { CopyState, MovePhase, VolumeLocation } from '../../../../shared/gen/shoal/v1/objects.ts';
import { leftCopiesAmong } from '../../../../shared/model/volume/copy-records.ts';
import { reasonField } from '../../../../shared/reasons/encoding.ts';
import { moveReason } from '../../../../shared/reasons/read.ts';

const PHASES = {
  [MovePhase.WAITING]: 'waiting',
  [MovePhase.COPYING]: 'copying',
  [MovePhase.STOPPING]: 'stopping',
} as const;

export function volumeLocationJson(status: LocationStatus): VolumeLocationJson {
  const { location = VolumeLocation.fromPartial({}) } = status;
  const { move } = location;
  return {
    ID: location.id,
    Volume: location.volume,
    NodeID: location.nodeId,
    NodeName: location.nodeName,
    CopyID: location.copyId,
    Services: status.services,
    ...(status.isPerNode && { PerNode: true }),
    ...(status.lacksDestination && { LacksDestination: true }),
    Policy: status.policy,
    Waiting: status.waiting,
    LeftOn: leftCopiesAmong(status.formerCopies, location).map(({ nodeName }) => nodeName),
    ...(status.formerVolumes.length > 0 && { FormerVolumes: status.formerVolumes }),
    ...(status.lastBackup && { LastBackup: status.lastBackup }),
    ...(status.isLeaving && {
      Move: {
        ID: move?.id ?? '',
        Phase: PHASES[move?.phase ?? MovePhase.WAITING],
        NodeName: status.toNodeName,
        Problem: move?.problem ?? '',
        ...reasonField(moveReason(move)),
        SizeBytes: move?.sizeBytes ?? 0,
        CopiedBytes: move?.copiedBytes ?? 0,
      },
    }),
    MoveError: location.moveError,
    PendingCleanups: status.formerCopies
      .filter(({ state }) => state === CopyState.OUTDATED || state === CopyState.STAGED)
      .map(({ nodeId }) => nodeId),
  };
}
