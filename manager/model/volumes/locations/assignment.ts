// Chooses and records the copies with which a task starts on a node.
import {
  CopyStart,
  CopyState,
  type LocalVolumeUse,
  type Service,
  type Task,
  type VolumeLocation,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { isPreStart } from '../../../../shared/model/service/pre-start.ts';
import { isHostPath } from '../../../../shared/model/volume/bind-paths.ts';
import {
  awaitsNode,
  isBoundTo,
  leftCopiesAmong,
} from '../../../../shared/model/volume/copy-records.ts';
import { isOnFileServer } from '../../../../shared/model/volume/file-servers.ts';
import {
  copyOf,
  firstCopy,
  isOnlyOfReplicas,
  isScratch,
  isSpare,
  nameOf,
  policyOf,
  replicaUsers,
} from './bindings.ts';
import { boundCopy, currentCopies, type LocationView, tasksBySlot } from './copies.ts';
import { expectsData } from './identity.ts';
import { placedLocations } from './placed.ts';
import type { CopyDraft, Place } from './records.ts';
import { dataSlotOf, type SlotData, slotData } from './slot-volumes.ts';
import { hasStarted, isActive, mounters, type VolumeSet } from './volume-set.ts';

/** A task that has received a node. `set` is that of the task before the assignment. */
export type Assigned = Readonly<{
  service: Service;
  task: Task;
  nodeId: string;
  set: VolumeSet | undefined;
}>;

/**
 * Binds a task's slot to the copies on its node, and returns the task with these copies. The scheduler has decided that the
 * slot can leave its copies on other nodes.
 */
export function recordAssignment(
  view: LocationView,
  draft: CopyDraft,
  { service, task, nodeId, set }: Assigned,
): Task {
  const slot = dataSlotOf(task);
  const all = slotData(service, task.spec, slot);
  const fresh = { nodeId, copyId: task.id, start: CopyStart.REUSE };
  const placed = set ? placedLocations(set) : [];
  for (const stored of set?.locations ?? []) {
    const copy = draft.get(stored.id);
    // A copy that replicas have on their node does not follow one of them.
    if (copy === undefined || isOnlyOfReplicas(view, copy)) continue;
    const isLeft = placed.includes(stored) && !isScratch(view, copy);
    const place = placed.includes(stored) ? fresh : { ...fresh, start: copy.start };
    follow(draft, copy, place, isLeft ? 'leave' : 'holds-nothing');
  }
  const node = view.get('node', nodeId);
  const uses = all
    .filter(({ name }) => !isHostPath(name) || !isOnFileServer(node, name))
    .map((data): LocalVolumeUse => {
      const { name, sharing } = data;
      const copy = bindOn(view, draft, { service, slot, data }, fresh, isPreStart(task));
      const isExpected = sharing === 'one' && !data.isScratch && policyOf(service) !== 'prefer';
      const mustExist =
        isExpected &&
        copy.start === CopyStart.KEEP &&
        (set?.members ?? []).some((member) => expectsData(view, member, name));
      return {
        ...(mustExist && { mustExist }),
        ...(sharing !== 'one' && { isPerNode: true }),
        name,
        copyId: copy.copyId,
        start: copy.start,
        leftOn: leftCopiesAmong(draft.formerOf(copy), copy).at(-1)?.nodeName ?? '',
      };
    });
  return uses.length === 0 ? task : { ...task, localVolumes: { uses } };
}

type Use = Readonly<{ service: Service; slot: number; data: SlotData }>;

/**
 * Binds a slot to the copy on a node, which is created at `place` if the node has none. A step does not take the slot from
 * the copy that its replica uses.
 */
export function bindOn(
  view: LocationView,
  draft: CopyDraft,
  use: Use,
  place: Place,
  isStep = false,
): VolumeLocation {
  const { service, slot, data } = use;
  // An operator has chosen to start without the data, and the record keeps the series of backups.
  const unplaced = draft
    .current(data.name)
    .find((one) => !one.nodeId && isBoundTo(one, nameOf(service), slot));
  const copy =
    draft.on(data.name, place.nodeId) ??
    (unplaced && unplaced.bindings.length === 1
      ? draft.relocate(unplaced, { ...place, start: unplaced.start }, 'holds-nothing')
      : draft.create(data.name, place));
  const isTaken = draft.current(data.name).some((one) => isBoundTo(one, nameOf(service), slot));
  if (isStep && isTaken && data.sharing !== 'one')
    return draft.bind(copy, { service: nameOf(service), slot: 0 });
  return draft.update(rebind(view, draft, use, copy), { predatesDrain: undefined });
}

/** Binds a slot to a copy. Its previous copy is left if no other slot uses it. */
export function rebind(
  view: LocationView,
  draft: CopyDraft,
  { service, slot, data }: Use,
  copy: VolumeLocation,
): VolumeLocation {
  const name = nameOf(service);
  const previous = draft.current(data.name).find((one) => isBoundTo(one, name, slot));
  const bound = draft.bind(copy, { service: name, slot });
  const rest = previous && previous.id !== copy.id ? draft.get(previous.id) : undefined;
  if (rest === undefined || rest.bindings.some((one) => hasSlot(view, one.service, one.slot)))
    return bound;
  draft.merge(rest, bound, data.isScratch ? 'holds-nothing' : 'leave');
  return draft.update(bound);
}

/** Returns the node whose copies a task prefers, although they do not tie it to that node. */
export function preferredNodeOf(
  view: LocationView,
  service: Service,
  task: Task,
): string | undefined {
  const slot = dataSlotOf(task);
  for (const data of slotData(service, task.spec, slot).toSorted(
    (a, b) => +a.isScratch - +b.isScratch,
  )) {
    const copies = currentCopies(view, data.name);
    const copy =
      copyOf(view, service, slot, data) ??
      (isPreStart(task)
        ? firstCopy(view, [service], copies)
        : idleCopyFor(view, service, slot, data));
    if (copy?.nodeId) return copy.nodeId;
  }
  return undefined;
}

/**
 * Returns why tasks cannot use a node, by node id. A node has only one volume with a name, so it cannot take a set's copy while
 * it has another one, or an outdated copy that is not marked yet. A task can start with the copy of other replicas, but a move
 * would replace that copy. `separate` are the names of which the tasks use the copy of any node.
 */
export function avoidedNodes(
  view: LocationView,
  set: VolumeSet | undefined,
  purpose: 'start' | 'move',
  separate: readonly string[] = [],
): Map<string, string> {
  const avoided = new Map<string, string>();
  const names = (set?.members ?? []).flatMap(({ volumes }) => volumes);
  for (const volume of new Set([...names, ...separate])) {
    if (isHostPath(volume)) continue;
    const own = set?.locations.find((location) => location.volume === volume);
    const isSeparate = separate.includes(volume);
    const avoid = (nodeId: string, reason: string) => {
      if (nodeId !== '' && nodeId !== own?.nodeId) avoided.set(nodeId, reason);
    };
    for (const copy of view.byKey('location', 'name', volume)) {
      const { id, nodeId, move, state } = copy;
      if (awaitsNode(copy) && !(isSeparate && state === CopyState.UNCHECKED))
        avoid(nodeId, `a move of volume ${volume} is being cleaned up`);
      if (state !== CopyState.CURRENT || id === own?.id) continue;
      if (move?.toNodeId) avoid(move.toNodeId, `volume ${volume} is being moved there`);
      const canJoin = () =>
        purpose === 'start' &&
        own?.start !== CopyStart.EMPTY &&
        replicaUsers(view, copy).length > 0 &&
        mounters(view, copy).length === 0;
      const isFree = !move && (own === undefined || isSeparate || canJoin() || isSpare(view, copy));
      if (!isFree) avoid(nodeId, `has another volume named ${volume}`);
    }
  }
  return avoided;
}

/**
 * Returns the nodes that have no file server, if a service's tasks have written to a host path on one. A task would find a
 * local directory there. A node with any file server counts as suitable, because it reports some links only after their first use.
 */
export function nodesWithoutShare(
  view: LocationView,
  service: Service,
  data: readonly SlotData[],
): Map<string, string> {
  const paths = data.filter(({ name }) => isHostPath(name));
  if (paths.length === 0 || policyOf(service) === 'prefer') return new Map();
  const used = new Set(
    [...view.tasksOfService(service.id)].filter(hasStarted).map(({ nodeId }) => nodeId),
  );
  const shared = paths.find(({ name }) =>
    [...used].some((id) => isOnFileServer(view.get('node', id), name)),
  );
  if (shared === undefined) return new Map();
  const reason = `has not mounted the file server with ${shared.name}`;
  return new Map(
    [...view.all('node')]
      .filter(({ id, description }) => !description?.fileServers && !used.has(id))
      .map(({ id }) => [id, reason]),
  );
}

/** Makes a copy of a set follow the set's task to a node. */
function follow(
  draft: CopyDraft,
  copy: VolumeLocation,
  place: Place,
  ending: 'leave' | 'holds-nothing',
): void {
  const present = draft.on(copy.volume, place.nodeId);
  if (present === undefined) draft.relocate(copy, place, ending);
  else if (present.id === copy.id) draft.update(copy);
  else {
    const isUnused = present.bindings.every(({ slot }) => slot === 0);
    if (place.start === CopyStart.EMPTY && isUnused) draft.update(present, place);
    draft.merge(copy, present, ending);
  }
}

/** Reports whether a slot exists, or returns when its service is scaled up from zero. */
function hasSlot(view: LocationView, name: string, slot: number): boolean {
  const service = slot > 0 ? view.byName('service', name) : undefined;
  const slots = service && tasksBySlot(view, service.id);
  return slots !== undefined && (slots.size === 0 || slots.has(slot));
}

/** Returns a copy that no slot uses, for a slot without one. Slots that are added together get different copies. */
function idleCopyFor(
  view: LocationView,
  service: Service,
  slot: number,
  { name, sharing }: SlotData,
): VolumeLocation | undefined {
  if (sharing === 'one') return undefined;
  const slots = tasksBySlot(view, service.id);
  const isInUse = (one: number) => slots.get(one)?.some(isActive) === true;
  const isIdle = ({ bindings, nodeId }: VolumeLocation) =>
    !bindings.some((one) => one.service === nameOf(service) && isInUse(one.slot)) &&
    view.get('node', nodeId) !== undefined;
  const lowest = ({ bindings }: VolumeLocation) =>
    Math.min(Number.MAX_SAFE_INTEGER, ...bindings.flatMap((one) => one.slot || []));
  const idle = currentCopies(view, name)
    .filter(isIdle)
    .sort((a, b) => lowest(a) - lowest(b));
  if (idle.length === 0) return undefined;
  const earlier = [...slots.keys()].filter(
    (one) => one < slot && isInUse(one) && !boundCopy(view, service, one, name),
  );
  return idle[earlier.length];
}
