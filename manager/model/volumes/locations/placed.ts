// The records that bind a volume set to a node, and the state of their moves.

import {
  CopyStart,
  MovePhase,
  type Node,
  type Task,
  TaskState,
  type VolumeLocation,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { phaseOf } from '../../../../shared/maintenance/plan.ts';
import { isHostPath } from '../../../../shared/model/volume/bind-paths.ts';
import { taskSpecOf } from '../../../../shared/model/volume/kept-mounts.ts';
import { mountsDerivedVolume } from '../../../../shared/model/volume/unwritten.ts';
import type { Reason } from '../../../../shared/reasons/codes.ts';
import { moveReason, stopReasonOf } from '../../../../shared/reasons/read.ts';
import { reasonText } from '../../../../shared/reasons/text.ts';
import { hostnameOf } from '../claims.ts';
import { staysThroughReboot } from '../reboot.ts';
import type { LocationView } from './copies.ts';
import { activeTasks, type VolumeSet } from './volume-set.ts';

/**
 * Reports whether a set moves off a node that is being emptied for a reboot, as a task without data does. Its unwritten
 * volumes are copied, because the task can still write to them, for example when it stops.
 */
export function leavesForReboot(set: VolumeSet, node: Node | undefined): boolean {
  if (node === undefined || phaseOf(node.maintenance) !== 'moving') return false;
  const [member, other] = set.members;
  if (member === undefined || other !== undefined) return false;
  if (!mountsDerivedVolume(taskSpecOf(member.service))) return false;
  if (set.locations.some(({ move }) => move?.phase === MovePhase.STOPPING)) return true;
  const pinnedIds = node.maintenance?.pinnedServiceIds ?? [];
  return activeTasks(set).some(
    (task) => !staysThroughReboot(member.service, task, node, pinnedIds),
  );
}

/** Reports whether a task was stopped for the final pass of a move or a carry, or for the replacement of its data. */
export function wasStoppedForMove(task: Task): boolean {
  const code = stopReasonOf(task)?.code;
  return code === 'volume-moving' || code === 'data-carried' || code === 'content-replaced';
}

/** Returns the records of a set that bind it to a node. */
export function placedLocations(set: VolumeSet): VolumeLocation[] {
  return set.locations.filter((location) => location.nodeId !== '' && !isVoid(set, location));
}

/** Returns the host paths that tie a set to its node. */
export function hostPathsOf(set: VolumeSet): VolumeLocation[] {
  return placedLocations(set).filter(({ volume }) => isHostPath(volume));
}

/** Reports whether a set has several copies of one name, which cannot be on one node. */
export function hasRivalCopies(set: VolumeSet): boolean {
  const placed = placedLocations(set);
  return new Set(placed.map(({ volume }) => volume)).size < placed.length;
}

/** Describes the state of a record's move. */
export function moveText(view: LocationView, location: VolumeLocation): string {
  return reasonText(moveProgress(view, location));
}

export function moveProgress(view: LocationView, { volume, move }: VolumeLocation): Reason {
  const cause = moveReason(move);
  if (cause !== undefined) return { code: 'move-blocked', volume, cause };
  const to = move?.toNodeId ? hostnameOf(view, move.toNodeId) : undefined;
  return { code: 'move-running', volume, to };
}

/** Reports whether the node rejected every task that was to create the volume, so that the volume has no data there. */
function isVoid({ members }: VolumeSet, { start, copyId, move }: VolumeLocation): boolean {
  if ((start !== CopyStart.REUSE && start !== CopyStart.EMPTY) || move !== undefined) return false;
  const tried = members
    .flatMap(({ tasks }) => tasks)
    .filter(({ localVolumes }) => localVolumes?.uses.some((use) => use.copyId === copyId));
  return tried.length > 0 && tried.every(({ status }) => status?.state === TaskState.REJECTED);
}
