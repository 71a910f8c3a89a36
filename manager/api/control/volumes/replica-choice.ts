// The operator's choices among the copies of a volume that replicas mount on several nodes.
import {
  CopyStart,
  type Node,
  NodeAvailability,
  type Service,
  type Task,
  type VolumeLocation,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { precondition } from '../../../model/errors.ts';
import { isDown, isLeaving, meets } from '../../../model/nodes/node-state.ts';
import { hostnameOf } from '../../../model/volumes/claims.ts';
import { withoutMove } from '../../../model/volumes/locations/records.ts';
import { copiesOf, replicaUsers } from '../../../model/volumes/locations/replica-copies.ts';
import {
  activeReplicas,
  copyOnNode,
  withFirstCopy,
} from '../../../model/volumes/locations/replica-records.ts';
import { perNodeVolumes, slotVolumes } from '../../../model/volumes/locations/slot-volumes.ts';
import {
  mounters,
  nameOf,
  setOfLocation,
  type VolumeSet,
} from '../../../model/volumes/locations/volume-set.ts';
import type { ReadView } from '../../../store/types.ts';

/** Returns the services whose replicas have a copy of a volume on each node, unless a single slot owns one of its copies. */
export function spreadUsers(view: ReadView, volume: string): Service[] {
  const isOwned = view
    .byKey('location', 'volume', volume)
    .flatMap((one) => mounters(view, one))
    .some(({ service, slot }) => slotVolumes(service, service.spec?.task, slot).includes(volume));
  if (isOwned) return [];
  return [...view.all('service')].filter((service) =>
    perNodeVolumes(service, service.spec?.task).includes(volume),
  );
}

/**
 * Makes a node's volume the first copy of the services, and ends their reports of data that was left. A service that has
 * no replica on the node gets one there. The services give up the copies on drained and removed nodes, so that
 * those can be deleted. The first record of the result is that of the node.
 */
export function chosenCopy(
  view: ReadView,
  users: readonly Service[],
  { volume, node, copyId }: Readonly<{ volume: string; node: Node; copyId: string }>,
): VolumeLocation[] {
  const stored = view.byKey('location', 'volume', volume);
  const moving = stored.find(({ move }) => move && move.toNodeId !== '');
  if (moving !== undefined && !isDown(view.get('node', moving.nodeId)))
    throw precondition(`volume ${volume} is being moved: wait until that has ended`);
  const recalled = users.flatMap((service) => {
    const slot = returningSlot(view, service, stored, node);
    return slot === undefined ? [] : { serviceId: service.id, slot };
  });
  const own = { ...adoptedCopy(view, users, { volume, node, copyId }), recalled };
  // The other volumes of the services were left together with this one.
  const related = new Map([...users.flatMap((one) => copiesOf(view, one)), ...stored].map(byId));
  related.delete(own.id);
  let copies = [own, ...[...related.values()].map((one) => ({ ...one, recalled: [] }))];
  for (const service of users) {
    copies = [...Map.groupBy(copies, (one) => one.volume).values()].flatMap((ofVolume) => {
      const first = ofVolume.find(({ nodeId }) => nodeId === node.id);
      return first ? withFirstCopy(ofVolume, first, nameOf(service)) : ofVolume;
    });
  }
  const names = users.map(nameOf);
  const occupied = users.flatMap((one) => activeReplicas(view, one)).map(({ nodeId }) => nodeId);
  const isGivenUp = ({ nodeId }: VolumeLocation) => {
    const holder = view.get('node', nodeId);
    return nodeId !== node.id && !occupied.includes(nodeId) && (!holder || isLeaving(holder));
  };
  const others = (all: readonly string[]) => all.filter((name) => !names.includes(name));
  return copies.map((one) => ({
    ...withoutMove(one),
    ...(isGivenUp(one) && {
      services: others(one.services),
      replicaServices: others(one.replicaServices),
    }),
    left: [],
    cleanups: withoutMove(one).cleanups.filter(
      ({ kind, nodeId }) => kind !== 'check' && !(kind === 'retire' && nodeId === node.id),
    ),
  }));
}

/** Returns the record with which the services use whichever volume a node has. A copy that is in use keeps its id. */
export function adoptedCopy(
  view: ReadView,
  users: readonly Service[],
  { volume, node, copyId }: Readonly<{ volume: string; node: Node; copyId: string }>,
): VolumeLocation {
  const own = copyOnNode(view, volume, node.id, users);
  const isInUse = users
    .flatMap((service) => activeReplicas(view, service))
    .some(({ nodeId }) => nodeId === node.id);
  return isInUse && own.meta ? own : { ...own, copyId, start: CopyStart.ADOPT };
}

/** Returns the records with which the services stop waiting for the copies on lost nodes. */
export function withoutLostCopies(view: ReadView, volume: string): VolumeLocation[] {
  const stored = view.byKey('location', 'volume', volume);
  const lost = stored.filter(({ nodeId }) => isDown(view.get('node', nodeId)));
  if (lost.length === 0) {
    throw precondition(
      `the nodes with volume ${volume} are up: to set its content aside and start empty, run "shoal volume empty ${volume}"`,
    );
  }
  return stored.map((one) =>
    lost.includes(one)
      ? { ...withoutMove(one), services: [], replicaServices: [] }
      : { ...one, left: one.left.filter(({ nodeId }) => !isDown(view.get('node', nodeId))) },
  );
}

/** Returns the set that a requested move of a copy has. It consists of the replicas on the copy's node, and their volumes. */
export function setForMove(view: ReadView, location: VolumeLocation): VolumeSet {
  const set = setOfLocation(view, location);
  const users = replicaUsers(view, location);
  if (set.members.length > 0 || users.length === 0) return set;
  const fixed = users.find(({ spec }) => spec?.mode?.$case !== 'replicated');
  if (fixed !== undefined) {
    throw precondition(
      `cannot move volume ${location.volume}: the tasks of the job ${nameOf(fixed)} cannot move with it: remove the service first`,
    );
  }
  const isHere = ({ nodeId }: Readonly<{ nodeId: string }>) => nodeId === location.nodeId;
  const copies = users.flatMap((service) => copiesOf(view, service)).filter(isHere);
  const locations = [...new Map(copies.map(byId)).values()];
  const volumes = locations.map(({ volume }) => volume);
  const members = users.flatMap((service) =>
    activeReplicas(view, service)
      .filter(isHere)
      .map((task) => ({ service, slot: task.slot, tasks: [task], volumes })),
  );
  return { ...set, members, locations };
}

/** Returns the slot whose task has to restart on a node, preferably one that has left its data there. */
function returningSlot(
  view: ReadView,
  service: Service,
  copies: readonly VolumeLocation[],
  node: Node,
): number | undefined {
  const tasks = activeReplicas(view, service);
  if (service.spec?.mode?.$case !== 'replicated') return undefined;
  if (tasks.some(({ nodeId }) => nodeId === node.id)) return undefined;
  const name = hostnameOf(view, node.id);
  if (!meets(service.spec.task?.placement?.constraints ?? [], node))
    throw precondition(`the constraints of service ${nameOf(service)} exclude ${name}`);
  if (node.spec?.availability !== NodeAvailability.ACTIVE)
    throw precondition(`node ${name} accepts no tasks: run "shoal node activate ${name}" first`);
  const hasLeft = (task: Task) =>
    copies.some(
      ({ nodeId, left }) => nodeId === task.nodeId && left.some((one) => one.nodeId === node.id),
    );
  const isAlone = (task: Task) => tasks.every((one) => one === task || one.nodeId !== task.nodeId);
  // A replica that shares its node leaves no copy unused.
  const rank = (task: Task) => 2 * Number(!hasLeft(task)) + Number(isAlone(task));
  return tasks.sort((a, b) => rank(a) - rank(b) || a.slot - b.slot)[0]?.slot;
}

function byId(location: VolumeLocation): [string, VolumeLocation] {
  return [location.id, location];
}
