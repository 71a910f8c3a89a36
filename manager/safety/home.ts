// Decides where the tasks of a volume set can start. Only the gate for writing lets them start without their recorded data.

import {
  CopyStart,
  NodeAvailability,
  type Service,
  type Task,
  type VolumeLocation,
} from '../../shared/gen/shoal/v1/objects.ts';
import { PLACE_GROUP_LABEL } from '../../shared/labels/names.ts';
import { isCordoned } from '../../shared/maintenance/plan.ts';
import { volumeUse } from '../../shared/maintenance/volume-use.ts';
import { isPreStart } from '../../shared/model/service/pre-start.ts';
import { isOnNode, isWanted } from '../../shared/model/service/task-state.ts';
import { isHostPath } from '../../shared/model/volume/bind-paths.ts';
import { keptMountsOf, withKeptMounts } from '../../shared/model/volume/kept-mounts.ts';
import { dataText } from '../../shared/model/volume/left-data.ts';
import type { Reason } from '../../shared/reasons/codes.ts';
import { reasonText } from '../../shared/reasons/text.ts';
import { isDown, isLeaving } from '../model/nodes/node-state.ts';
import { hostnameOf } from '../model/volumes/claims.ts';
import { isLoose, isScratch, policyOf } from '../model/volumes/locations/bindings.ts';
import {
  boundCopy,
  isUnwritten,
  isWritten,
  type LocationView,
  tasksBySlot,
} from '../model/volumes/locations/copies.ts';
import {
  hostPathsOf,
  leavesForReboot,
  moveProgress,
  placedLocations,
} from '../model/volumes/locations/placed.ts';
import { dataSlotOf, type SlotData, slotData } from '../model/volumes/locations/slot-volumes.ts';
import {
  activeTasks,
  isActive,
  isPinned,
  setOfTask,
  type VolumeSet,
} from '../model/volumes/locations/volume-set.ts';
import { permissionFor } from './write-gate.ts';

/** Where the tasks of a set can start. */
export type Home =
  | Readonly<{ kind: 'anywhere' }>
  /** `reason` completes "no suitable node (...)". */
  | Readonly<{
      kind: 'node';
      nodeId: string;
      reason: string;
      move?: Reason | undefined;
      ignoresDrain: boolean;
    }>
  | Readonly<{ kind: 'wait'; reason: string }>;

/** How the local volumes of a task affect whether it stays on its node. */
export type Tie = Readonly<{ kind: 'stay' } | { kind: 'leave'; reason: Reason }>;

/** Returns where the next task of a set can start. */
export function homeOf(view: LocationView, set: VolumeSet): Home {
  const placed = placedLocations(set);
  const reason = lossReason(view, set);
  if (reason !== undefined) return { kind: 'wait', reason };
  const [first, ...others] = placed.filter(({ nodeId }) => !isDown(view.get('node', nodeId)));
  if (first === undefined) return homeOfGroup(view, set);
  const { nodeId, volume, move } = first;
  const here = `${dataText(volume)} is on ${hostnameOf(view, nodeId)}`;
  // A host path has the move of its set, but stays on its node.
  const moving = [first, ...others].find((copy) => copy.move && !isHostPath(copy.volume));
  const progress = move && moveProgress(view, moving ?? first);
  const apart = others.find((other) => other.nodeId !== nodeId);
  if (apart !== undefined) {
    const there = `${dataText(apart.volume)} is on ${hostnameOf(view, apart.nodeId)}`;
    const note = progress === undefined ? '' : `; ${reasonText(progress)}`;
    return { kind: 'wait', reason: `${here}, but ${there}${note}` };
  }
  const node = view.get('node', nodeId);
  // A task that restarted on the drained node would get a copy back that the operator has given up.
  const isGivenUp = set.locations.some((copy) => copy.nodeId === '');
  const ignoresDrain = move?.isInUse === true && isLeaving(node) && !isCordoned(node) && !isGivenUp;
  // An unwritten volume, such as a shipped configuration file, is not why the set has to run there.
  const data = [first, ...others].find((copy) => !isUnwritten(view, copy)) ?? first;
  const why = `${dataText(data.volume)} is on ${hostnameOf(view, nodeId)}`;
  return { kind: 'node', nodeId, reason: why, move: progress, ignoresDrain };
}

/** Returns how a task's volumes tie it to its node. Returns undefined if the ordinary rules apply. */
export function tieOf(view: LocationView, service: Service, task: Task): Tie | undefined {
  if (task.nodeId === '') return undefined;
  const replaced =
    slotData(service, task.spec, dataSlotOf(task)).find((data) =>
      hasOtherCopy(view, service, task, data),
    ) ?? missingKeptVolume(view, service, task);
  if (replaced !== undefined)
    return { kind: 'leave', reason: { code: 'volume-replaced', volume: replaced.name } };
  const set = setOfTask(view, service, task);
  const node = view.get('node', task.nodeId);
  if (set === undefined || node === undefined) return undefined;
  const placed = placedLocations(set);
  const isWithoutVolumes = set.members.some(
    ({ tasks, volumes }) => volumes.length === 0 && tasks.some(({ id }) => id === task.id),
  );
  const home = isWithoutVolumes && placed.length > 0 ? homeOf(view, set) : undefined;
  if (home?.kind === 'node' && home.nodeId !== task.nodeId) {
    return {
      kind: 'leave',
      reason: { code: 'group-elsewhere', node: hostnameOf(view, home.nodeId) },
    };
  }
  if (leavesForReboot(set, node)) return { kind: 'stay' };
  const hasVolumes = placed.length > 0 || !isWithoutVolumes;
  const isFixed = set.policy === 'require' || hostPathsOf(set).length > 0;
  const moves = hasVolumes && !isFixed && isLeaving(node);
  return moves && !isPinned(view, set, node.id) ? { kind: 'stay' } : undefined;
}

/**
 * Reports whether a task can keep running although its slot is bound to the copy of another node. The slot then returns to
 * the task's copy. An operator's choice, a move and a copy with data that the replicas share do not allow that.
 */
export function canStayApart(
  view: LocationView,
  service: Service,
  data: SlotData,
  copy: VolumeLocation,
): boolean {
  const isChosen = copy.isArriving || copy.nodeId === '' || copy.start === CopyStart.ADOPT;
  if (data.sharing === 'one' || isChosen) return false;
  if (data.sharing === 'once-written') return !isWritten(view, copy);
  return data.isScratch || policyOf(service) === 'prefer' || isUnwritten(view, copy);
}

/** Reports whether a task uses a copy that is no longer that of its slot. */
function hasOtherCopy(view: LocationView, service: Service, task: Task, data: SlotData): boolean {
  const copy = boundCopy(view, service, dataSlotOf(task), data.name);
  if (copy === undefined || copy.nodeId === task.nodeId) return false;
  if (isHostPath(data.name) && isLoose(view, copy)) return copy.start === CopyStart.ADOPT;
  if (data.sharing === 'one') return true;
  // The task serves until its replacement on the other node does, and a step does not have the slot's binding.
  const isHandedOver = (tasksBySlot(view, service.id).get(dataSlotOf(task)) ?? []).some(
    (other) => other.slot === task.slot && other.nodeId === copy.nodeId && isActive(other),
  );
  return !isHandedOver && !isPreStart(task) && !canStayApart(view, service, data, copy);
}

/** Returns a volume that a task lacks, because an earlier task of its slot has written to it after the task was created. */
function missingKeptVolume(view: LocationView, service: Service, task: Task): SlotData | undefined {
  return lackedKeptVolumes(service, task).find(
    ({ name }) => boundCopy(view, service, task.slot, name)?.nodeId,
  );
}

/** Returns the kept volumes of a slot in whose place a task still has anonymous ones. */
function lackedKeptVolumes(service: Service, task: Task): SlotData[] {
  const kept = keptMountsOf(service);
  if (kept.length === 0 || isPreStart(task)) return [];
  const own = slotData(service, task.spec, task.slot).map(({ name }) => name);
  return slotData(service, withKeptMounts(task.spec, kept), task.slot).filter(
    ({ name }) => !own.includes(name),
  );
}

/** Returns why a task must not get a new copy of a kept volume: an earlier task of its slot can still write the first one. */
export function firstWriteHoldOf(
  view: LocationView,
  service: Service,
  task: Task,
): Reason | undefined {
  if (keptMountsOf(service).length === 0) return undefined;
  for (const earlier of tasksBySlot(view, service.id).get(task.slot) ?? []) {
    const isStopping = !isWanted(earlier.desiredState) && isOnNode(earlier);
    if (!isStopping || isDown(view.get('node', earlier.nodeId))) continue;
    const data = lackedKeptVolumes(service, earlier).find(
      ({ name, isScratch }) => !isScratch && !boundCopy(view, service, task.slot, name),
    );
    if (data) return { code: 'held-for-writer', task: earlier.id, data: data.name };
  }
  return undefined;
}

/** Returns the volumes for which a set waits, because their node is down or was removed. */
export function lostLocations(view: LocationView, set: VolumeSet): VolumeLocation[] {
  return placedLocations(set).filter(
    (location) => isDown(view.get('node', location.nodeId)) && !failsOver(view, set, location),
  );
}

export function lossText(view: LocationView, { volume, nodeId, nodeName }: VolumeLocation): string {
  const state = view.get('node', nodeId) ? 'is down' : 'was removed';
  return `${dataText(volume)} is on ${nodeName}, which ${state}`;
}

/** Returns why a set waits for a node that is down or was removed, and the operator's choices. */
export function lossReason(view: LocationView, set: VolumeSet): string | undefined {
  const [awaited] = lostLocations(view, set);
  if (awaited === undefined) return undefined;
  const wait = view.get('node', awaited.nodeId) ? 'wait for the node, ' : '';
  const { volume } = awaited;
  const from = fromFlag(view, awaited);
  const restore = isHostPath(volume)
    ? `copy its files to another node and run ${volumeUse(volume, `NODE${from}`)}`
    : 'restore a backup as "shoal status" describes';
  return `${lossText(view, awaited)}: ${wait}${restore}, or start without the data with ${volumeUse(volume, `${from} --empty`.trim())}`;
}

/** Returns the flag with which a command selects a current copy, or an empty string if it is the only one. */
export function fromFlag(view: LocationView, { volume, nodeName }: VolumeLocation): string {
  return view.byKey('location', 'volume', volume).length > 1 ? ` --from ${nodeName}` : '';
}

/** Reports whether tasks continue without a volume whose node is lost. */
function failsOver(view: LocationView, set: VolumeSet, location: VolumeLocation): boolean {
  const { nodeId, move, isArriving } = location;
  const node = view.get('node', nodeId);
  const isPlanned = node?.spec?.keepVolumes === true || isCordoned(node);
  const permission = permissionFor('lostData', {
    policy: set.policy,
    isExpectedBack: isPlanned,
    isMoving: node !== undefined && (move !== undefined || isArriving),
    isUnwritten: isUnwritten(view, location),
    isScratch: isScratch(view, location),
  });
  return permission !== undefined;
}

/**
 * A group without data runs where one of its tasks already runs. Tasks that are older than the group can be on several
 * nodes, so they count only until a task has been placed as a member.
 */
function homeOfGroup(view: LocationView, set: VolumeSet): Home {
  const isMember = ({ serviceId, serviceLabels }: Task) =>
    serviceLabels[PLACE_GROUP_LABEL] ===
    view.get('service', serviceId)?.spec?.labels[PLACE_GROUP_LABEL];
  const [other] = activeTasks(set)
    .filter((task) => {
      const node = view.get('node', task.nodeId);
      const isUsable = node !== undefined && !isDown(node);
      return isUsable && node.spec?.availability !== NodeAvailability.DRAIN;
    })
    .sort((a, b) => Number(isMember(b)) - Number(isMember(a)) || (a.id < b.id ? -1 : 1));
  if (other === undefined || set.members.length === 1) return { kind: 'anywhere' };
  const reason = `its group runs on ${hostnameOf(view, other.nodeId)}`;
  return { kind: 'node', nodeId: other.nodeId, reason, ignoresDrain: false };
}
