// The operator's choices among the copies of a volume or a host path.

import {
  CopyStart,
  CopyState,
  type Node,
  NodeAvailability,
  type Service,
  type SlotBinding,
  type Task,
  TaskState,
  type VolumeLocation,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { isPreStart } from '../../../../shared/model/service/pre-start.ts';
import { isBetweenRuns } from '../../../../shared/model/service/restart-policy.ts';
import { isHostPath } from '../../../../shared/model/volume/bind-paths.ts';
import { isBoundTo } from '../../../../shared/model/volume/copy-records.ts';
import { taskSpecOf } from '../../../../shared/model/volume/kept-mounts.ts';
import { precondition } from '../../../model/errors.ts';
import { isDown, isLeaving, meets, takesNewTasks } from '../../../model/nodes/node-state.ts';
import { hostnameOf } from '../../../model/volumes/claims.ts';
import { rebind } from '../../../model/volumes/locations/assignment.ts';
import {
  canRunOn,
  isSpread,
  nameOf,
  splitCopies,
  usersOf,
} from '../../../model/volumes/locations/bindings.ts';
import { boundCopy, currentCopies, isWritten } from '../../../model/volumes/locations/copies.ts';
import type { CopyDraft, Place } from '../../../model/volumes/locations/records.ts';
import { slotData, wantsOneCopy } from '../../../model/volumes/locations/slot-volumes.ts';
import {
  activeTasks,
  isActive,
  mounters,
  setOfLocation,
} from '../../../model/volumes/locations/volume-set.ts';
import type { ReadView } from '../../../store/types.ts';

/** `fromNode` is the id or the name of a node, or empty. `copyId` is for the copies that get a new id. */
export type Choice = Readonly<{ volume: string; fromNode: string; copyId: string }>;

/** Returns the record that a request is about. Records that no service uses count only if there is no other. */
export function selectedCopy(
  view: ReadView,
  { volume, fromNode }: Omit<Choice, 'copyId'>,
): VolumeLocation | undefined {
  const all = currentCopies(view, volume);
  const inUse = all.filter((one) => mounters(view, one).length > 0);
  const named = all.filter(({ nodeId, nodeName }) => [nodeId, nodeName].includes(fromNode));
  const found = fromNode !== '' ? named : inUse.length > 0 ? inUse : all;
  const names = all.map(({ nodeName }) => nodeName).join(', ');
  if (found.length > 1) {
    throw precondition(
      `services use separate volumes named ${volume}: select one with --from: ${names}`,
    );
  }
  if (found.length === 0 && all.length > 0) {
    throw precondition(
      `the current copy of volume ${volume} is not on ${fromNode}, but on ${names}`,
    );
  }
  return found[0];
}

/** Makes the volume of a node current, and returns the records that this changes. The copies that tasks have left are then abandoned. */
export function useCopy(
  view: ReadView,
  draft: CopyDraft,
  choice: Choice,
  node: Node,
): VolumeLocation[] {
  const { volume, copyId } = choice;
  const place = { nodeId: node.id, copyId, start: CopyStart.ADOPT };
  const separate = isSharedBind(view, volume) ? [] : separateUsers(view, volume);
  // The written copies of a bind can also be those of different services.
  const isSplit = choice.fromNode !== '' && splitCopies(view, volume).length > 1;
  const spread = usersOfName(view, volume).filter((service) => isSplit || isSpread(view, service));
  if (separate.length > 0 || spread.length > 0)
    return [useOneOfSeveral(view, draft, choice, node, { separate, spread })];
  const location = selectedCopy(view, choice);
  if (location === undefined) return [draft.create(volume, place)];
  const set = setOfLocation(view, location);
  // A container that waits for its restart also needs the copy's present id.
  const usesCopy = (task: Task) =>
    task.nodeId === node.id && (task.status?.state === TaskState.RUNNING || isBetweenRuns(task));
  // The volumes that were left on the node together with this one return too.
  const isAffected = (one: VolumeLocation) =>
    location.nodeId === node.id
      ? one.nodeId === node.id
      : draft.formerOf(one).some((former) => former.nodeId === node.id && isLeft(former));
  const returning = set.locations.filter((one) => one.id !== location.id && isAffected(one));
  for (const one of [location, ...returning]) {
    const rival = draft.on(one.volume, node.id);
    if (rival !== undefined && rival.id !== one.id) displace(view, draft, rival, one);
    // A copy that is in use keeps its id. Otherwise, the node adopts whichever volume it has.
    if (one.nodeId !== node.id) draft.relocate(one, place, 'abandon');
    else if (one.id === location.id && !activeTasks(set).some(usesCopy))
      draft.relocate(one, place, 'holds-nothing');
    abandonLeft(draft, draft.update(one));
  }
  // Other services can have separate copies of the volume. Their limits do not block the choice.
  for (const service of usersOfName(view, volume))
    if (
      hasSeparateCopies(service, volume) &&
      canRunOn(view, service, node.id) &&
      takesNewTasks(node)
    )
      recallReplica(view, draft, service, volume, node, place);
  return [location, ...returning].map((one) => draft.update(one));
}

/** Chooses a copy for services that have several. Those in `spread` default to one copy, so all their replicas join it. */
function useOneOfSeveral(
  view: ReadView,
  draft: CopyDraft,
  choice: Choice,
  node: Node,
  { separate, spread }: Readonly<Record<'separate' | 'spread', readonly Service[]>>,
): VolumeLocation {
  const { volume, copyId, fromNode } = choice;
  const moving = currentCopies(view, volume).find(({ move }) => move?.toNodeId);
  if (moving !== undefined && !isDown(view.get('node', moving.nodeId)))
    throw precondition(`volume ${volume} is being moved: wait until that has ended`);
  const place = { nodeId: node.id, copyId, start: CopyStart.ADOPT };
  const users = [...separate, ...spread];
  const source = fromNode === '' ? undefined : selectedCopy(view, choice);
  const copy = adoptedCopy(view, draft, volume, place, users);
  const isJoined = (other: VolumeLocation) =>
    source ? other.id === source.id : spread.some((one) => isBoundTo(other, nameOf(one)));
  const givenUp = draft
    .current(volume)
    .filter((other) => other.id !== copy.id && (isJoined(other) || isGivenUp(view, other)));
  for (const other of givenUp) draft.merge(other, copy, 'abandon');
  for (const service of separate) recallReplica(view, draft, service, volume, node, place);
  const names = users.flatMap((one) => slotData(one, taskSpecOf(one), 1));
  for (const name of new Set(names.map((one) => one.name)))
    for (const one of draft.current(name)) abandonLeft(draft, one);
  for (const binding of givenUp.flatMap(({ bindings }) => bindings))
    joinOtherCopies(view, draft, binding, node);
  return draft.update(copy);
}

/**
 * Binds a slot that changes its node to the copies of its other volumes there, because its own cannot move in their place.
 * The operator has not chosen for those volumes, so the slot's copies are reported as left behind.
 */
function joinOtherCopies(
  view: ReadView,
  draft: CopyDraft,
  { service: name, slot }: SlotBinding,
  node: Node,
): void {
  const service = slot > 0 ? view.byName('service', name) : undefined;
  if (service === undefined) return;
  for (const data of slotData(service, taskSpecOf(service), slot)) {
    const copy = draft.on(data.name, node.id);
    if (copy !== undefined && isBoundTo(copy, name) && !data.isOfSlot)
      rebind(view, draft, { service, slot, data }, copy);
  }
}

/** Makes a restored volume current, unless a running task uses another copy. Returns its record if it is current. */
export function useRestoredCopy(
  view: ReadView,
  draft: CopyDraft,
  choice: Choice,
  node: Node,
): VolumeLocation | undefined {
  const { volume, copyId } = choice;
  const users = usersOfName(view, volume);
  if (separateUsers(view, volume).length > 0 || users.some((one) => isSpread(view, one))) {
    const place = { nodeId: node.id, copyId, start: CopyStart.ADOPT };
    const [awaited, other] = currentCopies(view, volume).filter(
      (one) => isDown(view.get('node', one.nodeId)) && mounters(view, one).length > 0,
    );
    return awaited && !other && !draft.on(volume, node.id)
      ? draft.relocate(awaited, place, 'abandon')
      : adoptedCopy(view, draft, volume, place, users);
  }
  const stored = selectedCopy(view, choice);
  const isInUse =
    stored !== undefined &&
    !isDown(view.get('node', stored.nodeId)) &&
    activeTasks(setOfLocation(view, stored)).some(({ nodeId }) => nodeId === stored.nodeId);
  return isInUse ? undefined : useCopy(view, draft, choice, node)[0];
}

/**
 * Lets tasks start without the data, and returns the records that no longer name a node. A volume on a node that is up
 * is refused, unless `isRetired` says that another volume has its data.
 */
export function useNoCopy(
  view: ReadView,
  draft: CopyDraft,
  choice: Choice,
  isRetired: boolean,
): VolumeLocation[] {
  const { volume, fromNode, copyId } = choice;
  const all = currentCopies(view, volume);
  const isLost = ({ nodeId }: VolumeLocation) => isDown(view.get('node', nodeId));
  const isOfReplicas =
    separateUsers(view, volume).length > 0 ||
    usersOfName(view, volume).some((one) => isSpread(view, one));
  const lostLeft = draft.all(volume).filter((one) => isOfReplicas && isLeft(one) && isLost(one));
  const copies =
    fromNode === '' && isOfReplicas
      ? all.filter((one) => isRetired || isLost(one))
      : [selectedCopy(view, choice) ?? []].flat();
  if (all.length === 0 && !isRetired)
    throw precondition(
      `no service has used ${isHostPath(volume) ? 'the host path' : 'a local volume'} ${volume}`,
    );
  const canGiveUp = (one: VolumeLocation) =>
    isRetired ||
    isLost(one) ||
    isHostPath(volume) ||
    (isOfReplicas && isLeaving(view.get('node', one.nodeId)));
  const kept = copies.find((one) => !canGiveUp(one));
  if (kept !== undefined || (copies.length + lostLeft.length === 0 && !isRetired)) {
    const where = kept
      ? `volume ${volume} is on ${kept.nodeName}, which is up`
      : `the nodes with volume ${volume} are up`;
    throw precondition(
      isHostPath(volume)
        ? `replicas use the host path ${volume} on several nodes: select one with --from`
        : `${where}: to set its content aside and start empty, run "shoal volume empty ${volume}"`,
    );
  }
  for (const one of lostLeft) draft.apply(one, 'abandon');
  // A replica gets the copy of whichever node it starts on.
  const start = isOfReplicas && !isRetired ? CopyStart.REUSE : CopyStart.EMPTY;
  return copies.map((one) => draft.relocate(one, { nodeId: '', copyId, start }, 'abandon'));
}

/** If replicas have left a separate copy on the selected node, makes it one of their idle copies again, and returns it. */
export function leftOfReplicas(
  view: ReadView,
  draft: CopyDraft,
  { volume, fromNode, copyId }: Choice,
): VolumeLocation | undefined {
  const left = draft
    .all(volume)
    .find((one) => isLeft(one) && [one.nodeId, one.nodeName].includes(fromNode));
  const users = left ? separateUsers(view, volume) : [];
  // No replica of a service that shares one copy would take an idle one, whose data would then be hidden.
  if (left === undefined || users.length === 0 || users.some(wantsOneCopy)) return undefined;
  return adoptedCopy(
    view,
    draft,
    volume,
    { nodeId: left.nodeId, copyId, start: CopyStart.ADOPT },
    users,
  );
}

/** Returns the services whose replicas have the copy of their node, unless a service has only one copy of the volume. */
function separateUsers(view: ReadView, volume: string): Service[] {
  const isOwned = currentCopies(view, volume).some((copy) =>
    usersOf(view, copy).some(
      ({ service, data }) =>
        data.sharing === 'one' &&
        !isSpread(view, service) &&
        mounters(view, copy).some((one) => one.service === service),
    ),
  );
  return isOwned
    ? []
    : [...view.all('service')].filter((service) =>
        slotData(service, taskSpecOf(service), 1).some(
          ({ name, sharing }) => name === volume && sharing !== 'one',
        ),
      );
}

/** Reports whether all replicas have joined the one written copy of a bind, which they then use like a named volume. */
function isSharedBind(view: ReadView, volume: string): boolean {
  const [copy, other] = currentCopies(view, volume);
  return (
    copy !== undefined &&
    other === undefined &&
    isWritten(view, copy) &&
    mounters(view, copy).length > 0 &&
    usersOf(view, copy).every(({ data }) => data.sharing === 'once-written')
  );
}

function hasSeparateCopies(service: Service, volume: string): boolean {
  return slotData(service, taskSpecOf(service), 1).some(
    ({ name, sharing }) => name === volume && sharing === 'separate',
  );
}

function usersOfName(view: ReadView, volume: string): Service[] {
  return [...view.all('service')].filter((service) =>
    slotData(service, taskSpecOf(service), 1).some(
      ({ name, isOfSlot }) => name === volume && !isOfSlot,
    ),
  );
}

/** Returns the record with which services use whichever volume a node has. A copy that is in use keeps its id. */
function adoptedCopy(
  view: ReadView,
  draft: CopyDraft,
  volume: string,
  place: Place,
  users: readonly Service[],
): VolumeLocation {
  const present = draft.on(volume, place.nodeId);
  const isInUse = users.some((one) =>
    replicasOf(view, one).some(({ nodeId }) => nodeId === place.nodeId),
  );
  const copy = present ? draft.update(present, isInUse ? {} : place) : draft.create(volume, place);
  for (const service of users) draft.bind(copy, { service: nameOf(service), slot: 0 });
  return draft.update(copy);
}

/** Reports whether the node of a copy was removed, or is drained and no longer runs a task with the copy. */
function isGivenUp(view: ReadView, copy: VolumeLocation): boolean {
  const node = view.get('node', copy.nodeId);
  const isOccupied = usersOf(view, copy).some(({ service }) =>
    replicasOf(view, service).some(({ nodeId }) => nodeId === copy.nodeId),
  );
  return node === undefined || (isLeaving(node) && !isOccupied);
}

/** Binds a slot of a service to the copies on a node, unless one already is. A slot that has lost its data is the first choice. */
function recallReplica(
  view: ReadView,
  draft: CopyDraft,
  service: Service,
  volume: string,
  node: Node,
  place: Place,
): void {
  const name = nameOf(service);
  const tasks = replicasOf(view, service);
  if (service.spec?.mode?.$case !== 'replicated' || tasks.some(({ nodeId }) => nodeId === node.id))
    return;
  const hostname = hostnameOf(view, node.id);
  if (!meets(service.spec.task?.placement?.constraints ?? [], node))
    throw precondition(`the constraints of service ${name} exclude ${hostname}`);
  if (node.spec?.availability !== NodeAvailability.ACTIVE)
    throw precondition(
      `node ${hostname} accepts no tasks: run "shoal node activate ${hostname}" first`,
    );
  const rank = (task: Task) => {
    const copy = boundCopy(view, service, task.slot, volume);
    const hasLeft = view
      .byKey('location', 'current', copy?.id ?? '')
      .some((one) => one.nodeId === node.id && isLeft(one));
    const isLost = isDown(view.get('node', copy?.nodeId ?? ''));
    // A replica that shares its node leaves no copy unused.
    const isAlone = tasks.every((one) => one === task || one.nodeId !== task.nodeId);
    return 2 * Number(!hasLeft && !isLost) + Number(isAlone);
  };
  const joined = draft
    .on(volume, node.id)
    ?.bindings.find((one) => one.service === name && tasks.some(({ slot }) => slot === one.slot));
  const slot =
    joined?.slot ?? tasks.toSorted((a, b) => rank(a) - rank(b) || a.slot - b.slot)[0]?.slot ?? 1;
  for (const data of slotData(service, taskSpecOf(service), slot)) {
    if (data.sharing === 'one') continue;
    const previous = draft.current(data.name).find((one) => isBoundTo(one, name, slot));
    const copy = draft.bind(adoptedCopy(view, draft, data.name, place, [service]), {
      service: name,
      slot,
    });
    if (previous && previous.id !== copy.id && isDown(view.get('node', previous.nodeId)))
      draft.merge(previous, copy, 'abandon');
  }
}

/** Removes the record of a node's copy, so that another record can name that copy. Throws if a service needs it. */
function displace(
  view: ReadView,
  draft: CopyDraft,
  rival: VolumeLocation,
  by: VolumeLocation,
): void {
  const [user] = mounters(view, rival);
  if (user !== undefined)
    throw precondition(
      `volume ${rival.volume} on ${rival.nodeName} belongs to service ${nameOf(user.service)}`,
    );
  for (const { service } of usersOf(view, rival))
    for (const one of rival.bindings)
      if (one.service === nameOf(service) && !isBoundTo(by, one.service)) draft.bind(by, one);
  draft.forget(rival);
}

/** Ends the reports about the copies that tasks have left for a current one. */
function abandonLeft(draft: CopyDraft, current: VolumeLocation): void {
  for (const former of draft.formerOf(current)) draft.apply(former, 'abandon');
}

function isLeft({ state }: VolumeLocation): boolean {
  return state === CopyState.LEFT || state === CopyState.UNCHECKED;
}

/** Returns the tasks of a service's slots that are meant to run. */
function replicasOf(view: ReadView, { id }: Service): Task[] {
  return [...view.tasksOfService(id)].filter((task) => isActive(task) && !isPreStart(task));
}
