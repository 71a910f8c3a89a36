import {
  CopyStart,
  type LocalVolumeUse,
  type Service,
  type Task,
  TaskState,
  VolumeLocation,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { PLACE_GROUP_LABEL, STACK_LABEL } from '../../../../shared/labels/names.ts';
import { meetsConstraints, parseConstraints } from '../../../../shared/model/service/constraint.ts';
import { newestFirst } from '../../../../shared/model/service/task-order.ts';
import { isTerminal, isWanted } from '../../../../shared/model/service/task-state.ts';
import { labelFilterKey } from '../../../store/indexes.ts';
import type { ReadView } from '../../../store/types.ts';
import { isDown, isDrained } from '../../nodes/node-state.ts';
import { placementOf } from '../../services/placement-labels.ts';
import { hostnameOf } from '../claims.ts';
import { movingCopies, replicaUsers } from './replica-copies.ts';
import {
  hasPlainVolumes,
  perNodeVolumes,
  placementGroupOf,
  plainSources,
  runsOnOneNode,
  slotCount,
  slotVolumes,
} from './slot-volumes.ts';

export type LocationView = Pick<
  ReadView,
  'get' | 'all' | 'count' | 'byKey' | 'byName' | 'tasksOfNode' | 'tasksOfService'
>;

/** One slot of a service, with its tasks and the names of its local volumes. */
export type Member = Readonly<{
  service: Service;
  slot: number;
  tasks: readonly Task[];
  volumes: readonly string[];
}>;

/** The slots that share local volumes or a placement group, and their volumes. A set runs on one node and moves as one. */
export type VolumeSet = Readonly<{
  members: readonly Member[];
  /** Sorted by id. A record without `meta` is not stored yet, and was derived from a task's history. */
  locations: readonly VolumeLocation[];
  /** The strictest value of `shoal.place-volume` among the members. */
  policy: 'prefer' | 'follow' | 'require';
}>;

/** Returns the set of a task, or undefined if the task has no volume of its own and is in no placement group. */
export function setOfTask(view: LocationView, service: Service, task: Task): VolumeSet | undefined {
  const isGrouped = placementGroupOf(service) !== undefined;
  if (!isGrouped && !hasPlainVolumes(task.spec)) return undefined;
  const slot = task.slot || 1;
  const volumes = [...slotVolumes(service, task.spec, slot), ...movingVolumes(view, service, slot)];
  if (!isGrouped && volumes.length === 0) return undefined;
  return closure(view, [memberOf(view, service, slot, volumes)], []);
}

/** Returns the set of a record. It has no members if no service uses the volume. */
export function setOfLocation(view: LocationView, location: VolumeLocation): VolumeSet {
  return closure(view, usersOf(view, location), [location]);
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

/** Returns the copies of a task that bind it to their node. */
export function boundUses({ localVolumes }: Task): LocalVolumeUse[] {
  return localVolumes?.uses.filter(({ isPerNode }) => !isPerNode) ?? [];
}

/** Reports whether a task has had a container, so that it may have written to its volumes. */
export function hasStarted({ status }: Task): boolean {
  const state = status?.state ?? TaskState.NEW;
  if (state === TaskState.SHUTDOWN || state === TaskState.ORPHANED)
    return status?.container !== undefined;
  return state >= TaskState.STARTING && state !== TaskState.REJECTED;
}

/** Returns a record that is not stored yet. */
export function newLocation(
  view: LocationView,
  { volume, service, nodeId }: Readonly<{ volume: string; service: string; nodeId: string }>,
): VolumeLocation {
  // Concurrent first uses of a name choose the same id, so only one of their writes succeeds.
  const ids = [volume, `${volume}/${service}`, `${volume}/${service}/${nodeId}`];
  return VolumeLocation.fromPartial({
    id: ids.find((id) => view.get('location', id) === undefined) ?? volume,
    volume,
    nodeId,
    nodeName: hostnameOf(view, nodeId),
    start: CopyStart.REUSE,
    services: service === '' ? [] : [service],
  });
}

function closure(
  view: LocationView,
  seeds: readonly Member[],
  known: readonly VolumeLocation[],
): VolumeSet {
  const keyOf = ({ service, slot }: Member) => `${service.id}/${slot}`;
  const members = new Map<string, Member>();
  const add = (found: readonly Member[]) => {
    for (const one of found) if (!members.has(keyOf(one))) members.set(keyOf(one), one);
  };
  add(seeds);
  const locations = new Map(known.map((location) => [location.id, location]));
  const grouped = new Set<string>();
  // The iteration also visits the members that it adds.
  for (const member of members.values()) {
    if (!grouped.has(member.service.id)) {
      for (const peer of peersOf(view, member.service)) {
        grouped.add(peer.id);
        if (peer.id !== member.service.id) add(membersOf(view, peer));
      }
    }
    for (const volume of member.volumes) {
      const location = locate(view, member, volume);
      if (location === undefined || locations.has(location.id)) continue;
      locations.set(location.id, location);
      add(usersOf(view, location));
    }
  }
  const policies = [...members.values()].map(({ service }) => policyOf(service));
  return {
    members: [...members.values()],
    locations: [...locations.values()].sort(byId),
    policy: (['require', 'follow'] as const).find((each) => policies.includes(each)) ?? 'prefer',
  };
}

/**
 * Returns the record of a member's volume. Services that Docker's clients created can have separate volumes with one
 * name, so a service joins the record of a running service only through its group or with the policy `follow`.
 */
export function locate(
  view: LocationView,
  member: Member,
  volume: string,
): VolumeLocation | undefined {
  const { service, slot } = member;
  if (perNodeVolumes(service, service.spec?.task).includes(volume))
    return movingCopies(view, service, slot).find((one) => one.volume === volume);
  const records = [...view.byKey('location', 'volume', volume)].sort(byId);
  const names = new Set(peersOf(view, service).map(nameOf));
  const own =
    records.find(({ services }) => services.some((name) => names.has(name))) ??
    fromHistory(view, member, volume, records);
  if (own !== undefined || hasCopyAtHome(view, member, records)) return own;
  // The copy of another service's replicas is one of several, so the set does not wait for its node.
  const isOfOthers = (one: VolumeLocation) => replicaUsers(view, one).length > 0;
  const canJoin = (one: VolumeLocation) => {
    const node = view.get('node', one.nodeId);
    const isUsable = node !== undefined && !isDown(node) && !isDrained(node);
    return canRunOn(view, service, one.nodeId) && (isUsable || !isOfOthers(one));
  };
  return (
    unusedRecord(
      view,
      member,
      records.filter((one) => !isOfOthers(one)),
    ) ?? (policyOf(service) === 'follow' ? records.find(canJoin) : undefined)
  );
}

/**
 * Returns the id of the node whose copy of a volume a service uses, or would use if it mounted the volume again. If each
 * replica has the copy of its node, the first replica counts, because it remains after a scale-down.
 */
export function nodeOfCopy(view: LocationView, name: string, volume: string): string | undefined {
  const records = [...view.byKey('location', 'volume', volume)].sort(byId);
  const listed = records.find(({ services }) => services.includes(name))?.nodeId;
  const service = view.byName('service', name);
  if (service === undefined) return listed;
  const members = membersOf(view, service).sort((a, b) => a.slot - b.slot);
  if (perNodeVolumes(service, service.spec?.task).includes(volume))
    return activeTasks({ members }).find(hasStarted)?.nodeId ?? listed;
  const member = members.find(({ volumes }) => volumes.includes(volume));
  return member ? locate(view, member, volume)?.nodeId : listed;
}

/**
 * Reports whether the service of a record now has several replicas, each with the copy of its node, and one of them
 * runs where the member's own data is. That copy is as good as the recorded one, and needs no move.
 */
function hasCopyAtHome(
  view: LocationView,
  { service, volumes }: Member,
  records: readonly VolumeLocation[],
): boolean {
  const replicas = records
    .filter((record) => mounters(view, record).length === 0)
    .flatMap(({ services, volume }) =>
      services
        .flatMap((name) => view.byName('service', name) ?? [])
        .flatMap(({ id, spec }) =>
          // An update that adds the mount may not have reached a replica yet.
          [...view.tasksOfService(id)].filter(
            (task) =>
              isActive(task) &&
              [task.spec, spec?.task].some((one) => plainSources(one).includes(volume)),
          ),
        ),
    );
  if (replicas.length === 0) return false;
  // A renamed service takes over the record of the removed one.
  const isHome = (record: VolumeLocation) =>
    record.services.includes(nameOf(service)) ||
    (record.services.length > 0 && !record.services.some((name) => view.byName('service', name)));
  return volumes
    .flatMap((volume) => view.byKey('location', 'volume', volume))
    .filter(isHome)
    .some((home) => replicas.some(({ nodeId }) => nodeId === home.nodeId));
}

/** Returns a record that no slot uses. Among the copies of several replicas, a slot gets the one on its own node. */
function unusedRecord(
  view: LocationView,
  { tasks }: Member,
  records: readonly VolumeLocation[],
): VolumeLocation | undefined {
  const unused = records.filter((record) => mounters(view, record).length === 0);
  const [last] = unused.length > 1 ? tasks.filter(hasStarted).sort(newestFirst) : [];
  return unused.find(({ nodeId }) => nodeId === last?.nodeId) ?? unused[0];
}

/** Finds the volume of a slot that last ran without a record, for example while it had more replicas. */
function fromHistory(
  view: LocationView,
  { service, slot, tasks }: Member,
  volume: string,
  records: readonly VolumeLocation[],
): VolumeLocation | undefined {
  const [last] = tasks
    .filter((task) => boundUses(task).length === 0 && task.nodeId !== '' && hasStarted(task))
    .filter((task) => slotVolumes(service, task.spec, slot).includes(volume))
    .sort(newestFirst);
  if (last === undefined) return undefined;
  const { nodeId } = last;
  const found = records.find((record) => record.nodeId === nodeId);
  const derived = newLocation(view, { volume, service: nameOf(service), nodeId });
  return found ?? { ...derived, copyId: last.id, start: CopyStart.KEEP };
}

/** Returns the slots that use a record. */
function usersOf(view: LocationView, location: VolumeLocation): Member[] {
  return mounters(view, location).filter(
    (member) => locate(view, member, location.volume)?.id === location.id,
  );
}

/** Returns the slots of the record's services that mount a volume with its name. */
export function mounters(view: LocationView, location: VolumeLocation): Member[] {
  const { id, services, volume } = location;
  const node = view.get('node', location.nodeId);
  const canMove = location.move !== undefined || (node !== undefined && isDrained(node));
  const following = (canMove ? replicaUsers(view, location) : [])
    .flatMap((service) => membersOf(view, service))
    .filter((member) => locate(view, member, volume)?.id === id);
  // Trying only the numbers in the name avoids expanding the template for every slot of a large service.
  const numbers = (volume.match(/\d{1,9}/g) ?? []).flatMap((text) => [+text, +text + 1]);
  return services
    .flatMap((name) => view.byName('service', name) ?? [])
    .flatMap((service) =>
      runsOnOneNode(service.spec)
        ? membersOf(view, service)
        : [...new Set(numbers)]
            .filter((slot) => slotVolumes(service, service.spec?.task, slot).includes(volume))
            .map((slot) => memberOf(view, service, slot))
            .filter(
              ({ slot, tasks }) => tasks.length > 0 || slot <= (slotCount(service.spec) ?? 0),
            ),
    )
    .filter(({ volumes }) => volumes.includes(volume))
    .concat(following);
}

/** Returns the slots that have tasks, or else the first one. */
function membersOf(view: LocationView, service: Service): Member[] {
  const slots = new Set([...view.tasksOfService(service.id)].map(({ slot }) => slot));
  return (slots.size === 0 ? [1] : [...slots]).map((slot) => memberOf(view, service, slot));
}

function memberOf(
  view: LocationView,
  service: Service,
  slot: number,
  known: readonly string[] = [],
): Member {
  const tasks = [...view.tasksOfService(service.id)].filter((task) => task.slot === slot);
  // A task that an update has not replaced yet can mount other volumes.
  const specs = new Set([service.spec?.task, ...tasks.filter(isActive).map(({ spec }) => spec)]);
  const volumes = [...specs].flatMap((spec) => slotVolumes(service, spec, slot));
  const moving = movingVolumes(view, service, slot);
  return { service, slot, tasks, volumes: [...new Set([...known, ...volumes, ...moving])] };
}

function movingVolumes(view: LocationView, service: Service, slot: number): string[] {
  return movingCopies(view, service, slot).map(({ volume }) => volume);
}

/** Returns the services of a service's placement group, including the service itself. */
export function peersOf(view: LocationView, service: Service): Service[] {
  const group = placementGroupOf(service);
  if (group === undefined) return [service];
  const others = view
    .byKey('service', 'label', labelFilterKey(`${PLACE_GROUP_LABEL}=${group}`))
    .filter((other) => other.id !== service.id && placementGroupOf(other) === group)
    .filter(({ spec }) => spec?.labels[STACK_LABEL] === service.spec?.labels[STACK_LABEL]);
  return [service, ...others.sort(byId)];
}

function canRunOn(view: LocationView, { spec }: Service, nodeId: string): boolean {
  const node = view.get('node', nodeId);
  const constraints = spec?.task?.placement?.constraints ?? [];
  return node === undefined || meetsConstraints(parseConstraints(constraints), node);
}

export function policyOf({ spec }: Service): string {
  return placementOf(spec?.labels ?? {})?.volume ?? 'prefer';
}

export function nameOf({ spec }: Service): string {
  return spec?.name ?? '';
}

function byId(a: Readonly<{ id: string }>, b: Readonly<{ id: string }>): number {
  return a.id < b.id ? -1 : 1;
}
