// A transfer gives data another place or other content, and no task may use the data while it switches. Each kind is
// stored in the object that owns it. This file reads all kinds as a `Transfer`, so that a rule for transfers exists once.
import {
  CarryPhase,
  type DataCarry,
  type LocationMove,
  MovePhase,
  type Release,
  type Service,
  type Task,
  type VolumeLocation,
  type VolumeMove,
  type VolumeReplacement,
} from '../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../shared/model/equal.ts';
import { isOneOff } from '../../shared/model/service/one-off.ts';
import { isPreStart } from '../../shared/model/service/pre-start.ts';
import { isOnNode } from '../../shared/model/service/task-state.ts';
import { isAutoReplicated, replicatedNameOf } from '../../shared/model/volume/auto-replication.ts';
import { clusterMounts } from '../../shared/model/volume/cluster-mounts.ts';
import { other, type Reason } from '../../shared/reasons/codes.ts';
import { isDown } from '../model/nodes/node-state.ts';
import { runningReleases } from '../model/services/releases.ts';
import { isUpToDate } from '../model/services/spec-change.ts';
import { hostnameOf } from '../model/volumes/claims.ts';
import { localVolumes } from '../model/volumes/local-volume.ts';
import { peersOf } from '../model/volumes/locations/bindings.ts';
import { setOfLocation, setOfTask, type VolumeSet } from '../model/volumes/locations/volume-set.ts';
import { openReplacements } from '../model/volumes/replacements.ts';
import { volumesOfSource } from '../model/volumes/volumes.ts';
import type { Change, ReadView } from '../store/types.ts';
import { permissionFor } from './write-gate.ts';
import { volumesOfTask } from './written-data.ts';

export type Transfer = Readonly<{
  kind: 'move' | 'carry' | 'replacement';
  /** Changes if the transfer has to begin again. */
  id: string;
  /** The tasks run while it is `preparing`. From `switching`, they stop and none starts on the present data. */
  phase: 'preparing' | 'switching' | 'done';
  /** Each volume with a node on which the transfer works. A move has none until its destination is chosen. */
  sites: readonly Readonly<{ volume: string; nodeId: string }>[];
  /** Why the transfer does not advance. Empty if there is no problem. */
  problem: string;
  /** The record of the volume, for a move that the leader copies. */
  location?: VolumeLocation;
  /** Why the tasks stop, and why their replacements wait. */
  stopReason: Reason;
  holdReason: Reason;
  /** Reports whether a pending task would use the present data. */
  covers(task: Task): boolean;
  /** Returns the tasks that have to exit before the switch. */
  users(): Task[];
  /** Reports whether a user runs to its end, because nothing would start it again. */
  awaits(task: Task): boolean;
}>;

/**
 * Returns the transfers in progress. A move is listed once for each of its volumes. Only `services` are searched for the
 * moves that clients copy.
 */
export function openTransfers(
  view: ReadView,
  services: Iterable<Service> = view.all('service'),
): Transfer[] {
  const moves = view
    .byKey('location', 'state', 'moving')
    .toSorted((a, b) => (a.id < b.id ? -1 : 1))
    .flatMap((one) => (one.move ? moveTransfer(view, one, one.move) : []));
  const clientMoves = [...services].flatMap((one) =>
    one.volumeMove ? clientTransfer(view, one, one.volumeMove) : [],
  );
  const carries = runningReleases(view).flatMap((release) =>
    [...Map.groupBy(release.carries, ({ phase }) => phase).values()].map((same) =>
      carryTransfer(view, release, same),
    ),
  );
  const replacements = openReplacements(view).map((one) => replacementTransfer(view, one));
  return [...moves, ...clientMoves, ...carries, ...replacements];
}

/** Reports whether a change can have ended the hold of a transfer. */
export function canReleaseTasks({ table, object, previous }: Change): boolean {
  switch (table) {
    case 'location':
      return previous?.move !== undefined;
    case 'service':
      return previous?.volumeMove !== undefined && object.volumeMove === undefined;
    case 'release':
      return object.carries.length > 0;
    case 'cluster':
      return !sameValue(previous?.volumeReplacements, object.volumeReplacements);
    default:
      return false;
  }
}

/** The leader copies the volumes of a record's set to another node. The set is computed on demand, unless it is given. */
export function moveTransfer(
  view: ReadView,
  location: VolumeLocation,
  { id, phase, toNodeId, problem }: LocationMove,
  set?: VolumeSet,
): Transfer {
  const { volume, nodeId } = location;
  return {
    ...moveFields(view, volume, nodeId, toNodeId),
    ...(phase === MovePhase.WAITING && { sites: [] }),
    id,
    problem,
    location,
    phase: phase === MovePhase.STOPPING ? 'switching' : 'preparing',
    covers: (task) => setOf(view, task)?.locations.some((one) => one.move?.id === id) === true,
    users: () =>
      (set ?? setOfLocation(view, location)).members
        .flatMap(({ tasks }) => tasks)
        .filter((task) => isOnNode(task) && task.nodeId !== toNodeId),
    awaits: () => false,
  };
}

/** A client copies a volume of one service to another node. */
export function clientTransfer(view: ReadView, { id }: Service, move: VolumeMove): Transfer {
  const { volume, fromNodeId, toNodeId } = move;
  return {
    ...moveFields(view, volume, fromNodeId, toNodeId),
    id,
    problem: '',
    phase: 'switching',
    covers: (task) =>
      setOf(view, task)?.members.some(
        (one) => one.service.id === id && one.volumes.includes(volume),
      ) ??
      (task.serviceId === id && task.volumeNodeId === fromNodeId),
    users: () =>
      [...view.tasksOfService(id)].filter(
        (task) =>
          isOnNode(task) && task.nodeId === fromNodeId && localVolumes(task.spec).includes(volume),
      ),
    awaits: () => false,
  };
}

/** A release copies data to the volumes that take its paths. The carries have the same phase. */
export function carryTransfer(
  view: ReadView,
  release: Release,
  carries: readonly DataCarry[],
): Transfer {
  const phase = carries[0]?.phase;
  const writers = new Set(carries.flatMap((one) => one.writers));
  const sharers = carries.flatMap((one) => one.sharers);
  // Once the copy is in place, only the services that are yet to get it wait.
  const services = release.services
    .filter(({ name, applied }) =>
      phase === CarryPhase.DONE
        ? writers.has(name) && applied === 0
        : writers.has(name) || sharers.includes(name),
    )
    .map(({ serviceId }) => serviceId);
  return {
    kind: 'carry',
    id: carries.map(({ id }) => id).join(),
    sites: carries.map(({ to, nodeId }) => ({ volume: to?.source ?? '', nodeId })),
    problem: carries[0]?.obstacle ?? '',
    phase:
      phase === CarryPhase.DONE
        ? 'done'
        : phase === CarryPhase.STOPPING
          ? 'switching'
          : 'preparing',
    stopReason: { code: 'data-carried' },
    holdReason: { code: 'held-for-carry', isCarried: false },
    covers: ({ serviceId }) => services.includes(serviceId),
    users: () => services.flatMap((id) => [...view.tasksOfService(id)]).filter(isOnNode),
    awaits: (task) =>
      isOneOff(task) || (task.jobIteration !== undefined && !writers.has(task.serviceName)),
  };
}

/** Volumes get other content, or another kind. */
export function replacementTransfer(
  view: ReadView,
  { id, phase, volumes, problem }: VolumeReplacement,
): Transfer {
  // The tasks of a lost node that only had the volume before do not count.
  const users = () =>
    volumes.flatMap(({ volume, nodeId, locationId }) => {
      const claims = view.byKey('claim', 'volume', view.byName('volume', volume)?.id ?? '');
      const others = [view.get('location', locationId), ...claims]
        .map((one) => one?.nodeId ?? '')
        .filter((one) => !isDown(view.get('node', one)));
      const own = claims.length === 0 && view.get('node', nodeId) ? [nodeId] : [];
      return [...own, ...others]
        .flatMap((one) => [...view.tasksOfNode(one)])
        .filter((task) => isOnNode(task) && mounts(view, task, volume));
    });
  const volume = volumes.map((one) => one.volume).join(', ');
  return {
    kind: 'replacement',
    id,
    sites: volumes,
    problem,
    phase: phase === 'filling' ? 'preparing' : 'switching',
    stopReason: { code: 'content-replaced' },
    holdReason: { code: 'held-for-replacement', volume, ...(problem && { problem }) },
    covers: (task) => volumes.some((one) => mounts(view, task, one.volume)),
    users: () => [...new Set(users())],
    awaits: (task) => task.jobIteration !== undefined || isPreStart(task),
  };
}

/** Returns the transfers that can keep a task of a service from starting. */
export function holdingTransfers(view: ReadView, service: Service): Transfer[] {
  return openTransfers(view, peersOf(view, service)).filter(
    ({ phase }) => !permissionFor('transfer', { phase, mountsNewContent: false }),
  );
}

/** Returns the transfer that keeps a task of a service stopped, if there is one. */
export function transferOfService(view: ReadView, service: Service): Transfer | undefined {
  return holdingTransfers(view, service).find(({ covers }) =>
    Iterator.from(view.tasksOfService(service.id)).some(covers),
  );
}

/**
 * Returns why a task must not be scheduled although no transfer is in progress. It mounts data that a finished transfer
 * has left, and stays pending until it is replaced.
 */
export function outdatedHoldOf(view: ReadView, service: Service, task: Task): Reason | undefined {
  const converted = localVolumes(task.spec)
    .map(replicatedNameOf)
    .find((name) => isAutoReplicated(view.byName('volume', name)?.spec?.labels));
  const isCarried =
    task.specVersion < (service.carriedSpecVersion ?? 0) && !isUpToDate(task, service);
  if (permissionFor('transfer', { phase: 'done', mountsNewContent: !isCarried && !converted }))
    return undefined;
  return isCarried
    ? { code: 'held-for-carry', isCarried }
    : other(`volume ${converted} has become replicated since this task was created`);
}

function moveFields(
  view: ReadView,
  volume: string,
  fromNodeId: string,
  toNodeId: string,
): Pick<Transfer, 'kind' | 'sites' | 'stopReason' | 'holdReason'> {
  return {
    kind: 'move',
    sites: [fromNodeId, toNodeId].map((nodeId) => ({ volume, nodeId })),
    stopReason: { code: 'volume-moving', volume },
    holdReason: { code: 'move-running', volume, to: hostnameOf(view, toNodeId) },
  };
}

function setOf(view: ReadView, task: Task): VolumeSet | undefined {
  const service = view.get('service', task.serviceId);
  return service && setOfTask(view, service, task);
}

function mounts(view: ReadView, task: Task, name: string): boolean {
  if (volumesOfTask(task).includes(name)) return true;
  return clusterMounts(task.spec).some(({ source }) =>
    volumesOfSource(view, source).some(({ spec }) => spec?.name === name),
  );
}
