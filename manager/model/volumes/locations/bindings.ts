// Decides which copy a slot uses. That is the copy to which it is bound, unless it has to join another one.

import {
  CopyStart,
  type Service,
  type VolumeLocation,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { PLACE_GROUP_LABEL, STACK_LABEL } from '../../../../shared/labels/names.ts';
import { meetsConstraints, parseConstraints } from '../../../../shared/model/service/constraint.ts';
import { isWanted } from '../../../../shared/model/service/task-state.ts';
import { isHostPath } from '../../../../shared/model/volume/bind-paths.ts';
import { hasChosenSeparateCopies, sharesOneCopy } from '../../../../shared/model/volume/copies.ts';
import { boundServices, isBoundTo } from '../../../../shared/model/volume/copy-records.ts';
import { isBindVolumeName } from '../../../../shared/model/volume/derived-volumes.ts';
import { isOnFileServer } from '../../../../shared/model/volume/file-servers.ts';
import { taskSpecOf } from '../../../../shared/model/volume/kept-mounts.ts';
import { holdsNothing } from '../../../../shared/volumes/holds-nothing.ts';
import { labelFilterKey } from '../../../store/indexes.ts';
import { isDown, isDrained, isLeaving } from '../../nodes/node-state.ts';
import { availabilityGroupOf } from '../../services/availability-group.ts';
import { placementOf } from '../../services/placement-labels.ts';
import { cachedPerCommit } from './cached.ts';
import {
  boundCopy,
  byId,
  currentCopies,
  isUnwritten,
  isWritten,
  type LocationView,
  servicesOf,
  tasksBySlot,
  writtenCopies,
} from './copies.ts';
import {
  hasOneSlot,
  placementGroupOf,
  runsOnOneNode,
  type SlotData,
  slotCount,
  slotData,
  wantsOneCopy,
} from './slot-volumes.ts';

/** Returns the copy with which the next task of a slot starts. Returns undefined if the task gets the copy of its node. */
export function copyOf(
  view: LocationView,
  service: Service,
  slot: number,
  data: SlotData,
): VolumeLocation | undefined {
  const own = ownCopy(view, service, slot, data);
  if (data.sharing === 'separate') return own;
  const copies = currentCopies(view, data.name);
  if (copies.length === 0 || (own && copies.length === 1)) return own;
  // An operator's choice stays until a task has started with it.
  const isChosen = own?.start === CopyStart.ADOPT || own?.start === CopyStart.EMPTY;
  const isKept = own !== undefined && (isChosen || own.isArriving || !isUnwritten(view, own));
  const writtenCopy = () => {
    const written = writtenCopies(view, data.name);
    return firstCopy(view, [service], written) ?? joinedCopy(view, service, written);
  };
  if (data.sharing === 'once-written') return isKept ? own : (writtenCopy() ?? own);
  // A service on one node also follows the first write of another service's replica to a bind.
  const follows = own && !isKept && isBindVolumeName(data.name) && wantsOneCopy(service);
  const followed = follows ? writtenCopy() : undefined;
  if (followed !== undefined) return followed;
  const peers = peersOf(view, service);
  const isJoined = peers.length > 1 || sharesOneCopy(service.spec?.labels);
  if (own && !isJoined && !data.isScratch && !isUnwritten(view, own)) return own;
  const homeId = own ? undefined : homeOfSlot(view, service, slot, data.name);
  if (homeId !== undefined && isSpread(view, service))
    return copies.find(({ nodeId }) => nodeId === homeId);
  const first = firstCopy(view, peers, copies);
  if (first !== undefined && !isLeftover(view, service, first)) return first;
  const others = copies.filter((copy) => copy !== first);
  return joinedCopy(view, service, others, homeId) ?? first;
}

/** Reports whether a copy is empty or was never used, and only slots that a service no longer has are bound to it. */
function isLeftover(view: LocationView, service: Service, copy: VolumeLocation): boolean {
  const isSurplus = (slot: number) =>
    slot === 0 ||
    (slot > (slotCount(service.spec) || Number.POSITIVE_INFINITY) &&
      !hasWantedTask(view, service, slot));
  return (
    (copy.start === CopyStart.REUSE || holdsNothing(view.get('node', copy.nodeId), copy.volume)) &&
    copy.bindings.every((one) => one.service === nameOf(service) && isSurplus(one.slot))
  );
}

/**
 * Reports whether a copy only attracts the tasks of its slots, which can also start elsewhere. Such a copy belongs to no
 * set, and no drain moves it.
 */
export const isLoose = cachedPerCommit((view: LocationView, copy: VolumeLocation): boolean => {
  const { volume, nodeId, move, predatesDrain } = copy;
  const node = view.get('node', nodeId);
  if (move !== undefined) return false;
  if (isHostPath(volume) && isOnFileServer(node, volume)) return true;
  const users = usersOf(view, copy);
  // A drain moves the only copy of a service's replicas.
  const isOnlyAndLeaving = () =>
    isLeaving(node) &&
    !isDown(node) &&
    !predatesDrain &&
    currentCopies(view, volume).every((one) => one.id === copy.id || !view.get('node', one.nodeId));
  return (
    users.length > 0 &&
    users.every(({ service, data }) => {
      const policy = policyOf(service);
      if (isHostPath(volume) && policy === 'prefer') return true;
      if (data.sharing === 'one' || policy === 'require') return false;
      if (data.isScratch || isUnwritten(view, copy)) return true;
      if (data.sharing === 'once-written') return false;
      return (
        policy === 'prefer' && !(service.spec?.mode?.$case === 'replicated' && isOnlyAndLeaving())
      );
    })
  );
});

/** Returns the existing services that are bound to a copy and still mount it. */
export function usersOf(
  view: LocationView,
  copy: VolumeLocation,
): Readonly<{ service: Service; data: SlotData }>[] {
  return servicesOf(view, copy).flatMap((service) => {
    const slot = copy.bindings.find((one) => one.service === nameOf(service))?.slot || 1;
    const data = slotData(service, taskSpecOf(service), slot).find(
      (one) => one.name === copy.volume,
    );
    return data ? { service, data } : [];
  });
}

/** Returns the services for which a copy is one of several, each on the node of some replicas. */
export function replicaUsers(view: LocationView, copy: VolumeLocation): Service[] {
  return usersOf(view, copy).flatMap(({ service, data }) =>
    data.sharing === 'one' ? [] : service,
  );
}

/** Reports whether all services of a copy have other copies on other nodes, or can have them. */
export function isOnlyOfReplicas(view: LocationView, copy: VolumeLocation): boolean {
  const users = usersOf(view, copy);
  return users.length > 0 && users.every(({ data }) => data.sharing !== 'one');
}

/** Reports whether a copy holds only temporary files, caches, logs or packages for all of its services. */
export function isScratch(view: LocationView, copy: VolumeLocation): boolean {
  const users = usersOf(view, copy);
  return users.length > 0 && users.every(({ data }) => data.isScratch);
}

/** Reports whether no slot returns to a copy, as after a scale-down to one replica. Another copy can take its place. */
export function isSpare(view: LocationView, copy: VolumeLocation): boolean {
  const { bindings, move } = copy;
  return bindings.every(({ slot }) => slot === 0) && !move && replicaUsers(view, copy).length === 0;
}

/** Reports whether the replicas of a service have data in several copies of one name, although they default to one copy. */
export const isSpread = cachedPerCommit((view: LocationView, service: Service): boolean => {
  const { spec } = service;
  if (hasOneSlot(spec) || sharesOneCopy(spec?.labels)) return false;
  const isUsed = (copy: VolumeLocation) =>
    (copy.bindings.some((one) => one.service === nameOf(service) && one.slot > 0) ||
      heirsOf(view, service, copy).length > 0) &&
    !isUnwritten(view, copy);
  return slotData(service, taskSpecOf(service), 1).some(
    ({ name, sharing, isOfSlot, isScratch }) =>
      sharing !== 'separate' &&
      !isOfSlot &&
      !isScratch &&
      currentCopies(view, name).filter(
        (copy) => isUsed(copy) && (sharing === 'one' || isWritten(view, copy)),
      ).length > 1,
  );
});

/**
 * Returns the written copies of a shipped bind that slots use, of any service that is meant to share one copy. There are
 * several if tasks on different nodes have written before the first report.
 */
export function splitCopies(view: LocationView, name: string): VolumeLocation[] {
  const isUsed = (copy: VolumeLocation) =>
    usersOf(view, copy).some(
      ({ service, data }) =>
        wantsOneCopy(service) &&
        !data.isScratch &&
        copy.bindings.some((one) => one.service === nameOf(service) && one.slot > 0),
    );
  return isBindVolumeName(name) ? writtenCopies(view, name).filter(isUsed) : [];
}

/** Returns the services of a service's placement group, including the service itself. One with several copies cannot join. */
export function peersOf(view: LocationView, service: Service): Service[] {
  const group = placementGroupOf(service);
  if (group === undefined || isSpread(view, service)) return [service];
  const others = view
    .byKey('service', 'label', labelFilterKey(`${PLACE_GROUP_LABEL}=${group}`))
    .filter((other) => other.id !== service.id && placementGroupOf(other) === group)
    .filter((other) => stackOf(other) === stackOf(service) && !isSpread(view, other));
  return [service, ...others.sort(byId)];
}

/** Returns the value of `shoal.place-volume` that applies. Replicas that have chosen separate copies do not wait for them. */
export function policyOf({ spec }: Service): string {
  const policy = placementOf(spec?.labels ?? {})?.volume ?? 'follow';
  const failsOver = hasChosenSeparateCopies(spec?.labels) && !hasOneSlot(spec);
  return policy === 'follow' && failsOver ? 'prefer' : policy;
}

export function canRunOn(view: LocationView, { spec }: Service, nodeId: string): boolean {
  const node = view.get('node', nodeId);
  const constraints = spec?.task?.placement?.constraints ?? [];
  return node === undefined || meetsConstraints(parseConstraints(constraints), node);
}

export function nameOf({ spec }: Service): string {
  return spec?.name ?? '';
}

/** Returns the copy that services continue with if they have to share one. That is a copy with data, and that of the lowest slot. */
export function firstCopy(
  view: LocationView,
  services: readonly Service[],
  copies: readonly VolumeLocation[],
): VolumeLocation | undefined {
  const names = services.map(nameOf);
  const used = copies.filter((copy) => names.some((name) => isBoundTo(copy, name)));
  return ranked(view, used, names)[0];
}

/** Sorts copies by how well they stand for the data of services. Without `services`, all bindings count. */
function ranked(
  view: LocationView,
  copies: readonly VolumeLocation[],
  services?: readonly string[],
): VolumeLocation[] {
  const rankOf = (copy: VolumeLocation) => {
    const slots = copy.bindings.flatMap(({ service, slot }) =>
      slot > 0 && (services?.includes(service) ?? true) ? slot : [],
    );
    const isEmpty =
      isUnwritten(view, copy) || holdsNothing(view.get('node', copy.nodeId), copy.volume);
    return [
      Number(slots.length === 0),
      Number(isEmpty),
      Math.min(Number.MAX_SAFE_INTEGER, ...slots),
    ];
  };
  return copies
    .map((copy) => ({ copy, rank: rankOf(copy) }))
    .sort((a, b) => a.rank.map((value, at) => value - (b.rank[at] ?? 0)).find(Boolean) ?? 0)
    .map(({ copy }) => copy);
}

/** Returns the copy to which a slot is bound, or else the one that it inherits. */
function ownCopy(
  view: LocationView,
  service: Service,
  slot: number,
  { name, isScratch }: SlotData,
): VolumeLocation | undefined {
  const bound = boundCopy(view, service, slot, name);
  if (bound !== undefined || isScratch) return bound;
  return inheritedCopy(view, service, slot, name) ?? renumberedCopy(view, service, slot, name);
}

function inheritedCopy(
  view: LocationView,
  service: Service,
  slot: number,
  name: string,
): VolumeLocation | undefined {
  return copiesOfRemoved(view, name).find((copy) => heirsOf(view, service, copy).includes(slot));
}

/**
 * Returns the copy that a slot takes over from one with a higher number. A scale-down can leave gaps, and the slots are numbered
 * from 1 again after a scale to zero or a rename.
 */
function renumberedCopy(
  view: LocationView,
  service: Service,
  slot: number,
  name: string,
): VolumeLocation | undefined {
  const count = slotCount(service.spec) ?? 0;
  if (slot > count || runsOnOneNode(service.spec)) return undefined;
  const isOwn = (user: string) =>
    user === nameOf(service) || (isNew(service) && !view.byName('service', user));
  const isVacated = (copy: VolumeLocation) => {
    const slots = copy.bindings.filter((one) => one.slot > 0 && isOwn(one.service));
    return (
      slots.length > 0 &&
      slots.every((one) => one.slot > count && !hasWantedTask(view, service, one.slot)) &&
      canInherit(view, service, copy)
    );
  };
  const vacated = currentCopies(view, name).filter(isVacated);
  if (vacated.length === 0) return undefined;
  const earlier = Array.from({ length: slot - 1 }, (_, at) => at + 1).filter(
    (one) => !boundCopy(view, service, one, name) && !inheritedCopy(view, service, one, name),
  );
  return ranked(view, vacated)[earlier.length];
}

function hasWantedTask(view: LocationView, { id }: Service, slot: number): boolean {
  return (tasksBySlot(view, id).get(slot) ?? []).some(({ desiredState }) => isWanted(desiredState));
}

/** Returns the current copies of a name to which a removed service is still bound. */
const copiesOfRemoved = cachedPerCommit((view: LocationView, name: string) =>
  currentCopies(view, name).filter((copy) =>
    boundServices(copy).some((one) => !view.byName('service', one)),
  ),
);

/**
 * Returns the slots of a new service that inherit a copy with data from the same slots of a removed one. The replicas of a
 * renamed service thereby keep their separate copies. A replica that is added later inherits none.
 */
function heirsOf(view: LocationView, service: Service, copy: VolumeLocation): number[] {
  const orphans = copy.bindings.filter(
    (one) => inheritsSlot(service, one.slot) && !view.byName('service', one.service),
  );
  return orphans.length > 0 && canInherit(view, service, copy)
    ? orphans.map(({ slot }) => slot)
    : [];
}

/** Reports whether a slot of a service inherits the binding that a removed service has for the same slot. */
export function inheritsSlot(service: Service, slot: number): boolean {
  const { spec } = service;
  return isNew(service) && slot > 0 && slot <= (slotCount(spec) ?? 0) && !runsOnOneNode(spec);
}

function isNew({ previousSpec }: Service): boolean {
  return previousSpec === undefined;
}

/** Reports whether a copy has data, and is on a node that a service can use. */
function canInherit(view: LocationView, service: Service, copy: VolumeLocation): boolean {
  const node = view.get('node', copy.nodeId);
  return (
    node !== undefined &&
    !isUnwritten(view, copy) &&
    !holdsNothing(node, copy.volume) &&
    canRunOn(view, service, node.id)
  );
}

/**
 * Returns the copy for a service that has not used the name. It is a copy that no service uses, as after a rename, or that of
 * another service. A host path of another stack is unrelated, and each member of an availability group has its own data.
 */
function joinedCopy(
  view: LocationView,
  service: Service,
  copies: readonly VolumeLocation[],
  homeId?: string,
): VolumeLocation | undefined {
  const group = availabilityGroupOf(service);
  const canJoin = (copy: VolumeLocation) => {
    const { volume, nodeId } = copy;
    const node = view.get('node', nodeId);
    const users = usersOf(view, copy);
    if (group !== undefined && users.some((one) => availabilityGroupOf(one.service) === group))
      return false;
    const isAllowed = canRunOn(view, service, nodeId);
    if (isHostPath(volume))
      return !!node && isAllowed && users.every((one) => stackOf(one.service) === stackOf(service));
    if (users.length === 0) return true;
    // The copy of other replicas is one of several, so the service does not wait for its node.
    const isUsable = node !== undefined && !isDown(node) && !isDrained(node);
    return policyOf(service) !== 'prefer' && isAllowed && (isUsable || !isLoose(view, copy));
  };
  const candidates = ranked(view, copies.filter(canJoin));
  const isUsed = (copy: VolumeLocation) =>
    usersOf(view, copy).length > 0 && copy.bindings.some(({ slot }) => slot > 0);
  // One of the copies of several replicas is as good as another, and the one beside the slot's own data needs no move.
  const isAtHome = (copy: VolumeLocation) =>
    copy.nodeId === homeId && (replicaUsers(view, copy).length > 0 || !candidates.some(isUsed));
  // An update that adds the mount may not have reached the replica there yet.
  const hasReplicaAtHome = (copy: VolumeLocation) =>
    isOnlyOfReplicas(view, copy) &&
    replicaUsers(view, copy).some(({ id }) =>
      Iterator.from(view.tasksOfService(id)).some(
        (task) => task.nodeId === homeId && isWanted(task.desiredState),
      ),
    );
  const atHome = candidates.find(isAtHome);
  if (atHome !== undefined || candidates.some(hasReplicaAtHome)) return atHome;
  return candidates.find(isUsed) ?? candidates[0];
}

/** Returns the node with the other data of a slot. A renamed service has no bindings yet, and gets the only copy of a name. */
function homeOfSlot(
  view: LocationView,
  service: Service,
  slot: number,
  except: string,
): string | undefined {
  return slotData(service, taskSpecOf(service), slot)
    .filter(({ name, isScratch }) => name !== except && !isScratch)
    .flatMap((data) => {
      const [only, second] = currentCopies(view, data.name);
      return ownCopy(view, service, slot, data) ?? (second ? undefined : only) ?? [];
    })
    .find((copy) => copy.nodeId !== '' && !isUnwritten(view, copy))?.nodeId;
}

function stackOf({ spec }: Service): string | undefined {
  return spec?.labels[STACK_LABEL];
}
