import {
  CopyStart,
  LocationMove,
  MovePhase,
  NodeAvailability,
  type VolumeLocation,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { disruptionOf, isDown } from '../../model/nodes/node-state.ts';
import { hostnameOf } from '../../model/volumes/claims.ts';
import type { LocationView } from '../../model/volumes/locations/copies.ts';
import { needOf, sourceObstacle } from '../../model/volumes/locations/need.ts';
import { leavesForReboot, placedLocations } from '../../model/volumes/locations/placed.ts';
import { CopyDraft } from '../../model/volumes/locations/records.ts';
import { activeTasks, type VolumeSet } from '../../model/volumes/locations/volume-set.ts';
import { replacementObstacle } from '../../model/volumes/replacements.ts';
import { isOnNode } from '../../scheduling/scheduler/usage.ts';
import type { VolumeFacts } from './copier.ts';

/** The next step of moving a volume set. It follows from the store alone, so any leader can continue a move. */
export type Step =
  | Readonly<{ kind: 'idle' }>
  /** Starts a move, or starts it again with another id. */
  | Readonly<{ kind: 'begin'; problem: string }>
  /** Starts a move if the set does not fit on its node. */
  | Readonly<{ kind: 'consider' }>
  /** Ends a move whose source was removed. */
  | Readonly<{ kind: 'drop' }>
  /** Ends a move that has failed or is no longer needed, if its source is still reachable. */
  | Readonly<{ kind: 'end' }>
  | Readonly<{ kind: 'wait'; problem: string }>
  | Readonly<{ kind: 'advance'; move: LocationMove }>;

export function nextStep(view: LocationView, set: VolumeSet): Step {
  const placed = placedLocations(set);
  const move = set.locations.find((location) => location.move !== undefined)?.move;
  const need = needOf(view, set);
  // A reboot or an upgrade waits for a move whose tasks are stopping, and other moves wait for the node.
  const isStopping = move?.phase === MovePhase.STOPPING;
  const disrupted = (nodeId: string) => (isStopping ? undefined : disruptionText(view, nodeId));
  const obstacle =
    sourceObstacle(view, placed) ??
    replacementObstacle(view, placed) ??
    placed
      .filter(({ nodeId }) => !leavesForReboot(set, view.get('node', nodeId)))
      .map(({ nodeId }) => disrupted(nodeId))
      .find(Boolean);
  if (move === undefined) {
    if (need === undefined || placed.some(({ nodeId }) => isDown(view.get('node', nodeId)))) {
      return { kind: 'idle' };
    }
    return need === 'capacity' ? { kind: 'consider' } : { kind: 'begin', problem: '' };
  }
  const isWaiting = move.phase === MovePhase.WAITING;
  if (placed.some(({ nodeId }) => view.get('node', nodeId) === undefined)) return { kind: 'drop' };
  // A move whose source is down stays, so that no task starts without the data in the meantime.
  const isUnreachable = placed.some(({ nodeId }) => isDown(view.get('node', nodeId)));
  if (need === undefined && !isUnreachable) return { kind: 'end' };
  if (placed.some((one) => one.move?.id !== move.id || one.move.phase !== move.phase)) {
    return { kind: 'begin', problem: 'the services that share the volume have changed' };
  }
  if (isWaiting && obstacle === undefined) return { kind: 'advance', move };
  if (isWaiting && !move.isRequested) return { kind: 'wait', problem: obstacle ?? '' };
  const problem = obstacle ?? destinationObstacle(view, move) ?? disrupted(move.toNodeId);
  if (problem !== undefined) return { kind: 'begin', problem };
  return { kind: 'advance', move };
}

/** Returns the writes that give a set a new move without a destination. An earlier move's copies are discarded. */
export function begun(
  view: LocationView,
  set: VolumeSet,
  id: string,
  problem: string,
): StoreAction[] {
  const isInUse =
    set.locations.some(({ move }) => move?.isInUse) || activeTasks(set).some(isOnNode);
  const move = LocationMove.fromPartial({ id, problem, isInUse });
  const draft = withoutMoves(view, set, problem);
  for (const copy of placedLocations(set)) draft.update(copy, { move });
  return draft.actions;
}

/** Returns the writes that end the move of a set. A requested move reports `error` to the operator. */
export function dropped(view: LocationView, set: VolumeSet, error: string): StoreAction[] {
  return withoutMoves(view, set, error).actions;
}

function withoutMoves(view: LocationView, { locations }: VolumeSet, error: string): CopyDraft {
  const draft = new CopyDraft(view);
  for (const copy of locations) {
    // The write has the version that the caller has read.
    draft.update(copy, { meta: copy.meta, ...(copy.move?.isRequested && { moveError: error }) });
    draft.endMove(copy);
  }
  return draft;
}

/** Returns the records whose move does not have this problem yet, with the problem. */
export function withProblem({ locations }: VolumeSet, problem: string): VolumeLocation[] {
  return locations.flatMap(({ move, ...location }) =>
    move && move.problem !== problem ? [{ ...location, move: { ...move, problem } }] : [],
  );
}

/**
 * Reports whether the volume on a record's node has data to move. Throws if the record and the node disagree about which
 * copy is current, as they can after the cluster was restored from an older backup.
 */
export function hasData(location: VolumeLocation, facts: VolumeFacts): boolean {
  const { volume, nodeName, start, copyId } = location;
  const isSame = facts.copyId === copyId;
  if (!facts.isPresent || (start === CopyStart.EMPTY && !isSame)) return false;
  if (!facts.isPlain) {
    throw new Error(`volume ${volume} on ${nodeName} is on a device or belongs to a plugin`);
  }
  if (start === CopyStart.ADOPT && !isSame) return true;
  if (start === CopyStart.REUSE && !isSame) return facts.movedTo === '';
  if (facts.movedTo === '' && (isSame || facts.copyId === '')) return true;
  const found = facts.movedTo === '' ? 'another copy' : `a copy that moved to ${facts.movedTo}`;
  throw new Error(
    `volume ${volume} on ${nodeName} is ${found}: choose the current copy with "shoal volume use ${volume} NODE"`,
  );
}

function destinationObstacle(view: LocationView, { toNodeId }: LocationMove): string | undefined {
  const node = view.get('node', toNodeId);
  const name = hostnameOf(view, toNodeId);
  if (node === undefined || isDown(node)) return `${name} is down`;
  const isActive = node.spec?.availability === NodeAvailability.ACTIVE;
  return isActive ? undefined : `${name} accepts no new tasks`;
}

function disruptionText(view: LocationView, nodeId: string): string | undefined {
  const disruption = disruptionOf(view.get('node', nodeId));
  return disruption && `${hostnameOf(view, nodeId)} is being ${disruption}`;
}
