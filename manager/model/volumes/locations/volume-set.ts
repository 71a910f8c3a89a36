// Finds the slots and the copies that have to be on one node.

import {
  type Service,
  type Task,
  TaskState,
  type VolumeLocation,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { restartsOf } from '../../../../shared/model/service/restart-policy.ts';
import { isTerminal, isWanted } from '../../../../shared/model/service/task-state.ts';
import { isHostPath } from '../../../../shared/model/volume/bind-paths.ts';
import { isOnFileServer } from '../../../../shared/model/volume/file-servers.ts';
import { taskSpecOf } from '../../../../shared/model/volume/kept-mounts.ts';
import {
  canRunOn,
  copyOf,
  firstCopy,
  isLoose,
  nameOf,
  peersOf,
  policyOf,
  usersOf,
} from './bindings.ts';
import { cachedPerCommit } from './cached.ts';
import {
  boundCopy,
  byId,
  currentCopies,
  type LocationView,
  servicesOf,
  tasksBySlot,
} from './copies.ts';
import {
  dataSlotOf,
  hasDataMounts,
  placementGroupOf,
  type SlotData,
  slotCount,
  slotData,
} from './slot-volumes.ts';

/** One slot of a service, with its tasks and the local volumes and host paths that tie it to a node. */
export type Member = Readonly<{
  service: Service;
  slot: number;
  tasks: readonly Task[];
  volumes: readonly string[];
}>;

/** The slots that share copies or a placement group, and their copies. A set runs on one node and moves as one. */
export type VolumeSet = Readonly<{
  members: readonly Member[];
  /** The current copies, sorted by id. */
  locations: readonly VolumeLocation[];
  /** The strictest policy among the members. */
  policy: 'prefer' | 'follow' | 'require';
}>;

/** A member with its copies. */
type Slot = Member & Readonly<{ copies: readonly VolumeLocation[] }>;

/** Returns the set of a task, or undefined if no data ties the task to a node and it is in no placement group. */
export function setOfTask(view: LocationView, service: Service, task: Task): VolumeSet | undefined {
  const isGrouped = placementGroupOf(service) !== undefined;
  if (!isGrouped && !hasDataMounts(task.spec)) return undefined;
  const slot = slotOf(view, service, dataSlotOf(task), task);
  const isOwn = slotData(service, task.spec, slot.slot).some(({ name }) =>
    slot.volumes.includes(name),
  );
  return isGrouped || isOwn ? closure(view, [slot], []) : undefined;
}

/** Returns the set of a current copy. It has no members if the copy ties no slot to its node. */
export function setOfLocation(view: LocationView, location: VolumeLocation): VolumeSet {
  return closure(view, mounters(view, location), [location]);
}

/** Returns the slots that a copy ties to its node. */
export const mounters = cachedPerCommit(
  (view: LocationView, location: VolumeLocation): readonly Slot[] => {
    if (isLoose(view, location)) return [];
    const isShared = (service: Service) =>
      usersOf(view, location).some(
        (one) => one.service === service && one.data.sharing !== 'separate' && !one.data.isOfSlot,
      );
    const boundSlots = (service: Service) =>
      location.bindings
        .filter((one) => one.service === nameOf(service) && one.slot > 0)
        .map(({ slot }) => slotOf(view, service, slot))
        .filter(
          ({ slot, tasks }) =>
            tasks.length > 0 ||
            slot <= (slotCount(service.spec) ?? 0) ||
            tasksBySlot(view, service.id).size === 0,
        );
    return servicesOf(view, location)
      .flatMap((service) => (isShared(service) ? slotsOf(view, service) : boundSlots(service)))
      .filter(({ copies }) => copies.some(({ id }) => id === location.id));
  },
);

/** Returns the copies that tie a task to its node. */
export function tyingCopies(view: LocationView, task: Task): VolumeLocation[] {
  const service = hasDataMounts(task.spec) ? view.get('service', task.serviceId) : undefined;
  if (service === undefined) return [];
  const slot = dataSlotOf(task);
  return slotData(service, task.spec, slot)
    .flatMap(({ name }) => boundCopy(view, service, slot, name) ?? [])
    .filter((copy) => copy.nodeId === task.nodeId && !isLoose(view, copy));
}

/**
 * Reports whether one copy ties all replicas of a service to its node, so that they can only stop together. The copy can
 * belong to another member of the service's placement group.
 */
export function hasCommonCopy(view: LocationView, service: Service): boolean {
  const tasks = [...view.tasksOfService(service.id)].filter(
    ({ desiredState }) => desiredState !== TaskState.REMOVE,
  );
  // During an update, only the tasks of the newest version may mount the copy.
  const [newest] = tasks
    .filter((task) => isActive(task) && task.nodeId !== '')
    .sort((a, b) => b.specVersion - a.specVersion);
  // A slot whose task waits or has failed counts too, because it can have another copy.
  const slots = [...new Set(tasks.map(dataSlotOf))];
  const isCommon = (copy: VolumeLocation) =>
    slots.every((slot) => slotOf(view, service, slot).copies.includes(copy));
  if (newest === undefined) return false;
  if (tyingCopies(view, newest).some(isCommon)) return true;
  const group = peersOf(view, service).length > 1 ? setOfTask(view, service, newest) : undefined;
  return group?.locations.some(({ nodeId }) => nodeId === newest.nodeId) ?? false;
}

/** Reports whether the constraints of a set's members exclude every node but one. */
export function isPinned(
  view: LocationView,
  { members }: Readonly<{ members: readonly Pick<Member, 'service'>[] }>,
  nodeId: string,
): boolean {
  for (const { id } of view.all('node')) {
    if (id !== nodeId && members.every(({ service }) => canRunOn(view, service, id))) return false;
  }
  return true;
}

/** Returns the members' tasks that are meant to run and have not terminated. */
export function activeTasks({ members }: Pick<VolumeSet, 'members'>): Task[] {
  return members.flatMap(({ tasks }) => tasks.filter(isActive));
}

export function isActive(task: Task): boolean {
  return isWanted(task.desiredState) && !isTerminal(task.status?.state ?? TaskState.NEW);
}

/** Reports whether a task has had a container, so that it may have written to its volumes. */
export function hasStarted({ status }: Task): boolean {
  const state = status?.state ?? TaskState.NEW;
  if (restartsOf(status) > 0) return true;
  if (state === TaskState.SHUTDOWN || state === TaskState.ORPHANED)
    return status?.container !== undefined;
  return state >= TaskState.STARTING && state !== TaskState.REJECTED;
}

/**
 * Returns the id of the node whose copy of a volume a service uses, or would use if it mounted the volume again. If its
 * replicas have several copies, the first one counts, because the service continues with it in a group.
 */
export function nodeOfCopy(view: LocationView, name: string, volume: string): string | undefined {
  const copies = currentCopies(view, volume);
  const service = view.byName('service', name);
  const own = service
    ? firstCopy(view, [service], copies)
    : copies.find(({ bindings }) => bindings.some((one) => one.service === name));
  const data =
    service && slotData(service, taskSpecOf(service), 1).find((one) => one.name === volume);
  return (own ?? (service && data && copyOf(view, service, 1, data)))?.nodeId;
}

function closure(
  view: LocationView,
  seeds: readonly Slot[],
  known: readonly VolumeLocation[],
): VolumeSet {
  const keyOf = ({ service, slot }: Member) => `${service.id}/${slot}`;
  const members = new Map<string, Slot>();
  const add = (found: readonly Slot[]) => {
    for (const one of found) if (!members.has(keyOf(one))) members.set(keyOf(one), one);
  };
  add(seeds);
  const locations = new Map(known.map((location) => [location.id, location]));
  const grouped = new Set<string>();
  // The iteration also visits the members that it adds.
  for (const member of members.values()) {
    if (!grouped.has(member.service.id)) {
      const peers = peersOf(view, member.service);
      for (const peer of peers) {
        grouped.add(peer.id);
        if (peers.length > 1) add(slotsOf(view, peer));
      }
    }
    for (const copy of member.copies) {
      if (locations.has(copy.id)) continue;
      locations.set(copy.id, copy);
      add(mounters(view, copy));
    }
  }
  const policies = [...members.values()].map(({ service }) => policyOf(service));
  return {
    members: [...members.values()],
    locations: [...locations.values()].sort(byId),
    policy: (['require', 'follow'] as const).find((each) => policies.includes(each)) ?? 'prefer',
  };
}

/** Returns the slots that have tasks, or else the first one. */
const slotsOf = cachedPerCommit((view: LocationView, service: Service): readonly Slot[] => {
  const slots = [...tasksBySlot(view, service.id).keys()];
  return (slots.length === 0 ? [1] : slots).map((slot) => slotOf(view, service, slot));
});

function slotOf(view: LocationView, service: Service, slot: number, added?: Task): Slot {
  const tasks = tasksBySlot(view, service.id).get(slot) ?? [];
  // A task that an update has not replaced yet can mount other volumes.
  const specs = new Set([
    taskSpecOf(service),
    added?.spec,
    ...tasks.filter(isActive).map(({ spec }) => spec),
  ]);
  const all = [...specs].flatMap((spec) => slotData(service, spec, slot));
  const isRemote = ({ name }: SlotData) =>
    isHostPath(name) && tasks.some(({ nodeId }) => isOnFileServer(view.get('node', nodeId), name));
  const [volumes, copies]: [string[], VolumeLocation[]] = [[], []];
  for (const data of new Map(all.map((one) => [one.name, one])).values()) {
    const copy = copyOf(view, service, slot, data);
    const isBound = copy && boundCopy(view, service, slot, data.name) === copy;
    const ties = copy
      ? !isLoose(view, copy) || (!isBound && data.sharing === 'one' && !isHostPath(data.name))
      : data.sharing === 'one' && !isRemote(data);
    if (ties) volumes.push(data.name);
    if (ties && copy) copies.push(copy);
  }
  return { service, slot, tasks, volumes, copies };
}
