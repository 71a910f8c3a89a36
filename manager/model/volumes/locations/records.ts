import {
  CopyStart,
  type LocalVolumeUse,
  type Task,
  type VolumeLocation,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import { sharesOneCopy } from '../../../../shared/model/volume/copies.ts';
import { unwrittenOn } from '../../../../shared/model/volume/unwritten.ts';
import { createAction, updateAction } from '../../../store/tables.ts';
import { isDown } from '../../nodes/node-state.ts';
import { hostnameOf } from '../claims.ts';
import { expectsData } from './identity.ts';
import { placedLocations } from './placed.ts';
import { isSpare, replicaUsers } from './replica-copies.ts';
import { slotVolumes } from './slot-volumes.ts';
import { type LocationView, mounters, nameOf, newLocation, type VolumeSet } from './volume-set.ts';

const MAX_LEFT = 8;
const MAX_ABANDONED = 32;

/** A task with the copies that it uses, and the records to write in the same transaction. */
export type Recorded = Readonly<{ task: Task; locations: readonly VolumeLocation[] }>;

/**
 * Returns the actions that store records. An unchanged record is written too, so that the transaction fails if the record
 * has changed since it was read.
 */
export function locationActions(locations: readonly VolumeLocation[]): StoreAction[] {
  if (locations.length === 0) return [];
  const write = (one: VolumeLocation) =>
    one.meta === undefined ? createAction('location', one) : updateAction('location', one);
  return [...locations.map(write)];
}

/** Records that a task starts on a node. Volumes whose node is lost start anew there, and their data is listed as left. */
export function recordAssignment(
  view: LocationView,
  set: VolumeSet,
  task: Task,
  nodeId: string,
): Recorded {
  const placed = placedLocations(set);
  const locations = set.locations.flatMap((location): VolumeLocation[] => {
    if (location.nodeId === nodeId) return [location];
    const isLeft = placed.includes(location) && isDown(view.get('node', location.nodeId));
    const start = isLeft ? CopyStart.REUSE : location.start;
    const moved = relocated(view, location, { nodeId, copyId: task.id, start });
    const next = isLeft ? failedOver(view, moved, location) : moved;
    const present = view
      .byKey('location', 'volume', location.volume)
      .find((one) => one.nodeId === nodeId);
    if (present === undefined) return [next];
    // A replica has used this node, and a node has only one record for a name.
    const { services, left, cleanups, copyId } = next;
    const joined = {
      ...present,
      ...(start === CopyStart.EMPTY && { copyId, start }),
      services: [...new Set([...present.services, ...services])],
      left,
      cleanups: [...present.cleanups, ...cleanups],
    };
    const { move: _, ...given } = location;
    return [{ ...given, services: [], left: [], cleanups: [] }, joined];
  });
  return withUses(view, set, { ...task, nodeId }, locations, CopyStart.REUSE);
}

/** Records the volumes of a task that was assigned without records. Its node has the current data. */
export function recordRunning(view: LocationView, set: VolumeSet, task: Task): Recorded {
  const { nodeId } = task;
  const locations = set.locations.flatMap((location): VolumeLocation[] => {
    if (location.nodeId === nodeId) return [location];
    const hasOtherCopy = view
      .byKey('location', 'volume', location.volume)
      .some((other) => other.nodeId === nodeId);
    const isOwn = set.members.length === 1 && location.meta !== undefined && !hasOtherCopy;
    if (!isOwn) return [];
    const moved = relocated(view, location, { nodeId, copyId: task.id, start: CopyStart.REUSE });
    return [location.nodeId === '' ? moved : withLeft(moved, location)];
  });
  return withUses(view, set, task, locations, CopyStart.KEEP);
}

/** Returns a record that names another copy. The staged copy of its unfinished move is discarded. */
export function relocated(
  view: LocationView,
  location: VolumeLocation,
  to: Readonly<{ nodeId: string; copyId: string; start: CopyStart }>,
): VolumeLocation {
  const ended = withoutMove(location);
  return {
    ...ended,
    ...to,
    nodeName: to.nodeId === '' ? '' : hostnameOf(view, to.nodeId),
    isArriving: false,
    left: ended.left.filter(({ nodeId }) => nodeId !== to.nodeId),
    cleanups: ended.cleanups.filter(
      ({ kind, nodeId }) => !['retire', 'check'].includes(kind) || nodeId !== to.nodeId,
    ),
  };
}

/** Notes that services no longer use the data on these nodes, so that retention keeps its last backup. */
export function withAbandoned(
  location: VolumeLocation,
  nodeIds: readonly string[],
  untilMs: number,
): VolumeLocation {
  const added = [...new Set(nodeIds)].flatMap((nodeId) => (nodeId ? { nodeId, untilMs } : []));
  return { ...location, abandoned: [...location.abandoned, ...added].slice(-MAX_ABANDONED) };
}

/** Ends a record's move without changing its node. */
export function withoutMove({ move, ...location }: VolumeLocation): VolumeLocation {
  if (!move?.toNodeId || move.toNodeId === location.nodeId) return location;
  const discard = { kind: 'discard', nodeId: move.toNodeId, copyId: move.id, movedTo: '' };
  return { ...location, cleanups: [...location.cleanups, discard] };
}

/** Returns a record after its data was copied to another node. The source is marked as outdated when it is reachable. */
export function movedTo(
  view: LocationView,
  { move: _, ...location }: VolumeLocation,
  to: Readonly<{ nodeId: string; copyId: string; start: CopyStart }>,
): VolumeLocation {
  const moved = relocated(view, location, to);
  const retire = { kind: 'retire', nodeId: location.nodeId, copyId: '', movedTo: moved.nodeName };
  return { ...moved, isArriving: true, moveError: '', cleanups: [...moved.cleanups, retire] };
}

/** Returns records whose copies have changed their nodes, and the others that list such a copy as left, now with its new node. */
export function withLeftCopiesMoved(
  view: LocationView,
  changed: readonly VolumeLocation[],
): VolumeLocation[] {
  const records = new Map(changed.map((one) => [one.id, one]));
  for (const moved of changed) {
    const from = view.get('location', moved.id)?.nodeId;
    if (from === moved.nodeId) continue;
    for (const stored of view.byKey('location', 'volume', moved.volume)) {
      const other = records.get(stored.id) ?? stored;
      if (other.id === moved.id || !other.left.some(({ nodeId }) => nodeId === from)) continue;
      const left = other.left.filter(({ nodeId }) => nodeId !== from);
      const cleanups = other.cleanups.filter((one) => one.kind !== 'check' || one.nodeId !== from);
      records.set(other.id, withLeft({ ...other, left, cleanups }, moved));
    }
  }
  return [...records.values()];
}

/**
 * Returns why a set cannot use a node, by node id. A node has only one volume with a name, so it cannot take the set's
 * copy while it has another record's copy, or an outdated copy that is not marked yet. A task that starts without the set's
 * data can use the copy of other replicas, but a move would replace it.
 */
export function avoidedNodes(
  view: LocationView,
  set: VolumeSet,
  purpose: 'start' | 'move',
): Map<string, string> {
  const avoided = new Map<string, string>();
  for (const volume of new Set(set.members.flatMap(({ volumes }) => volumes))) {
    const own = set.locations.find((location) => location.volume === volume);
    for (const record of view.byKey('location', 'volume', volume)) {
      const { id, nodeId, move, cleanups } = record;
      for (const cleanup of cleanups) {
        if (cleanup.nodeId === own?.nodeId) continue;
        avoided.set(cleanup.nodeId, `a move of volume ${volume} is being cleaned up`);
      }
      if (id === own?.id || (own === undefined && move === undefined)) continue;
      const canJoin =
        purpose === 'start' &&
        own?.start !== CopyStart.EMPTY &&
        replicaUsers(view, record).length > 0 &&
        mounters(view, record).length === 0;
      if (canJoin || isSpare(view, record)) continue;
      for (const taken of [nodeId, move?.toNodeId ?? '']) {
        if (taken !== own?.nodeId) avoided.set(taken, `has another volume named ${volume}`);
      }
    }
  }
  avoided.delete('');
  return avoided;
}

/**
 * Lists the copy on a lost node as left, unless it was an unwritten file. A directory can have received files since the
 * node's last report. Either way, an unwritten copy is checked when the node returns.
 */
function failedOver(
  view: LocationView,
  moved: VolumeLocation,
  lost: VolumeLocation,
): VolumeLocation {
  const { volume, nodeId, copyId } = lost;
  const unwritten = unwrittenOn(view.get('node', nodeId), volume, copyId);
  if (unwritten === undefined) return withLeft(moved, lost);
  return withCheck(unwritten.isDirectory ? withLeft(moved, lost) : moved, lost);
}

/** Adds the call that asks a node whether the copy that tasks have left there has data. */
export function withCheck(
  location: VolumeLocation,
  { nodeId, copyId }: Pick<VolumeLocation, 'nodeId' | 'copyId'>,
): VolumeLocation {
  const others = location.cleanups.filter((one) => one.kind !== 'check' || one.nodeId !== nodeId);
  return { ...location, cleanups: [...others, { kind: 'check', nodeId, copyId, movedTo: '' }] };
}

export function withLeft(
  location: VolumeLocation,
  { nodeId, nodeName }: Pick<VolumeLocation, 'nodeId' | 'nodeName'>,
): VolumeLocation {
  const left = [{ nodeId, nodeName }, ...location.left.filter((one) => one.nodeId !== nodeId)];
  // The oldest entry is the data from before the first failover, so it is never dropped.
  return { ...location, left: left.length > MAX_LEFT ? left.toSpliced(-2, 1) : left };
}

/** Adds the task's service to the records of its volumes, creates the missing ones, and sets the task's copies. */
function withUses(
  view: LocationView,
  set: VolumeSet,
  task: Task,
  onNode: readonly VolumeLocation[],
  start: CopyStart,
): Recorded {
  const { nodeId } = task;
  const service = set.members.find((one) => one.service.id === task.serviceId)?.service;
  if (service === undefined) return { task, locations: onNode };
  const name = nameOf(service);
  const locations = new Map(onNode.map((location) => [location.id, location]));
  const uses = slotVolumes(service, task.spec, task.slot).map((volume): LocalVolumeUse => {
    const records = view.byKey('location', 'volume', volume);
    let own = [...onNode, ...records].find(
      (one) => one.volume === volume && one.nodeId === nodeId,
    ) ?? {
      ...newLocation(view, { volume, service: name, nodeId }),
      copyId: task.id,
      start,
    };
    for (const other of records) {
      const isLastOfSlot = start === CopyStart.REUSE && other.nodeId === task.volumeNodeId;
      const wasOfReplica =
        (isLastOfSlot || sharesOneCopy(service.spec?.labels)) &&
        other.replicaServices.includes(name);
      if (other.id === own.id || !(other.services.includes(name) || wasOfReplica)) continue;
      // The service had a separate copy until it joined a group, or until its replicas were left with one copy.
      const latest = locations.get(other.id) ?? other;
      const without = (names: readonly string[]) => names.filter((one) => one !== name);
      locations.set(other.id, {
        ...latest,
        services: without(latest.services),
        replicaServices: without(latest.replicaServices),
      });
      if (other.nodeId !== '') own = withLeft(wasOfReplica ? withCheck(own, other) : own, other);
    }
    const others = own.services.filter((one) => one !== name && view.byName('service', one));
    locations.set(
      own.id,
      own.services.includes(name) ? own : { ...own, services: [...others, name] },
    );
    const mustExist =
      own.start === CopyStart.KEEP &&
      set.policy !== 'prefer' &&
      set.members.some((member) => expectsData(view, member, volume));
    return {
      ...(mustExist && { mustExist }),
      name: volume,
      copyId: own.copyId,
      start: own.start,
      leftOn: own.left.at(-1)?.nodeName ?? '',
    };
  });
  const perNode = (task.localVolumes?.uses ?? []).filter(
    (use) => use.isPerNode && !uses.some((one) => one.name === use.name),
  );
  return {
    task: uses.length === 0 ? task : { ...task, localVolumes: { uses: [...uses, ...perNode] } },
    locations: [...locations.values()],
  };
}
