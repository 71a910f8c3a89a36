import {
  CopyStart,
  type Service,
  type Task,
  type VolumeLocation,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { sharesOneCopy } from '../../../shared/model/volume/copies.ts';
import {
  type LeaderDeps,
  type LoopBody,
  type Round,
  runLeaderLoop,
  type Unit,
} from '../../model/loop/loop.ts';
import { isLeaving } from '../../model/nodes/node-state.ts';
import { identitiesAfterStart } from '../../model/volumes/locations/identity.ts';
import { placedLocations } from '../../model/volumes/locations/placed.ts';
import { locationActions, recordRunning } from '../../model/volumes/locations/records.ts';
import { reconciledCopies } from '../../model/volumes/locations/replica-records.ts';
import {
  hasOneSlot,
  hasPlainVolumes,
  slotVolumes,
} from '../../model/volumes/locations/slot-volumes.ts';
import {
  boundUses,
  hasStarted,
  isActive,
  mounters,
  nameOf,
  setOfTask,
} from '../../model/volumes/locations/volume-set.ts';
import { tieOf } from '../../safety/home.ts';
import { updateAction } from '../../store/tables.ts';
import type { ChangeBatch, ReadView } from '../../store/types.ts';

const ROUND_TASKS = 500;

/**
 * Runs the leader loop that keeps the records in line with the tasks. It records the volumes of tasks that were assigned
 * without records, and marks a copy as used once a task has started with it. It also keeps the
 * identity of each written volume.
 */
export function runRecorder(deps: LeaderDeps, signal: AbortSignal): Promise<void> {
  return runLeaderLoop(deps, new Recorder(deps.store), signal);
}

class Recorder implements LoopBody {
  readonly name = 'volume-locations';
  readonly #view: ReadView;
  /** Ids of the tasks to check. */
  readonly #dirty = new Set<string>();
  /** Ids of the services whose replicas can have copies on several nodes. */
  readonly #dirtyServices = new Set<string>();
  #inProgress: string[] = [];
  #servicesInProgress: string[] = [];

  constructor(view: ReadView) {
    this.#view = view;
  }

  start(): void {
    for (const { id, spec } of this.#view.all('service')) {
      if (hasPlainVolumes(spec?.task)) this.#trackAll(id);
    }
  }

  onCommit({ changes }: ChangeBatch): boolean {
    const scaledDown = new Set<string>();
    for (const { table, object, action } of changes) {
      if (table === 'node' && action === 'remove') this.#trackCopiesOn(object.id);
      if (table === 'location' && action !== 'remove' && !this.#view.get('node', object.nodeId))
        this.#trackReplicas(object);
      if (action === 'remove') continue;
      if (table === 'task') this.#track(object);
      else if (table === 'service' && hasPlainVolumes(object.spec?.task)) this.#trackAll(object.id);
      if (table === 'task' && !isActive(object) && hasPlainVolumes(object.spec))
        scaledDown.add(object.serviceId);
    }
    // The remaining task gets its records once the other slots are gone.
    for (const id of scaledDown)
      if (hasOneSlot(this.#view.get('service', id)?.spec)) this.#trackAll(id);
    return this.#dirty.size + this.#dirtyServices.size > 0;
  }

  decide(): Round {
    const units: Unit[] = [];
    const written = new Set<string>();
    this.#inProgress = [];
    this.#servicesInProgress = [];
    for (const id of this.#dirtyServices) {
      if (this.#servicesInProgress.length === ROUND_TASKS) break;
      const service = this.#view.get('service', id);
      const copies = service ? reconciledCopies(this.#view, service) : [];
      if (copies.some(({ volume }) => written.has(volume))) continue;
      for (const { volume } of copies) written.add(volume);
      this.#dirtyServices.delete(id);
      this.#servicesInProgress.push(id);
      if (copies.length > 0) units.push(locationActions(copies));
    }
    for (const id of this.#dirty) {
      if (this.#inProgress.length === ROUND_TASKS) break;
      const task = this.#view.get('task', id);
      const { locations: copies = [], update = [] } = task ? this.#changesFor(task) : {};
      const locations = [...copies, ...(task ? this.#identitiesOf(task) : [])];
      const names = locations.map(({ volume, identity }) => identity?.name ?? volume);
      // A transaction can write a record only once.
      if (names.some((name) => written.has(name))) continue;
      for (const name of names) written.add(name);
      this.#dirty.delete(id);
      this.#inProgress.push(id);
      if (locations.length > 0) units.push([...locationActions(locations), ...update]);
    }
    return { units, wakeInMs: this.#dirty.size + this.#dirtyServices.size > 0 ? 0 : undefined };
  }

  failed(): void {
    for (const id of this.#inProgress) this.#dirty.add(id);
    for (const id of this.#servicesInProgress) this.#dirtyServices.add(id);
  }

  #changesFor(task: Task): Readonly<{ locations?: readonly VolumeLocation[]; update?: Unit }> {
    const view = this.#view;
    const service = view.get('service', task.serviceId);
    if (task.nodeId === '') return { locations: service ? inheritedBy(view, service, task) : [] };
    const recorded = boundUses(task).length;
    const isMissing =
      service && isActive(task) && slotVolumes(service, task.spec, task.slot).length > recorded;
    const set =
      isMissing && keepsCopy(view, service, task) ? setOfTask(view, service, task) : undefined;
    if (set === undefined) return { locations: hasStarted(task) ? usedBy(view, task) : [] };
    const running = recordRunning(view, set, task);
    return { locations: running.locations, update: [updateAction('task', running.task)] };
  }

  #identitiesOf(task: Task): VolumeLocation[] {
    const service = this.#view.get('service', task.serviceId);
    // A task can complete between two rounds. One that was replaced must not displace its successor.
    const isCurrent = isWanted(task.desiredState) && hasStarted(task);
    return service && isCurrent ? identitiesAfterStart(this.#view, service, task) : [];
  }

  #trackCopiesOn(nodeId: string): void {
    for (const copy of this.#view.byKey('location', 'node', nodeId)) this.#trackReplicas(copy);
  }

  #trackReplicas({ replicaServices }: VolumeLocation): void {
    for (const service of replicaServices.flatMap(
      (name) => this.#view.byName('service', name) ?? [],
    ))
      this.#dirtyServices.add(service.id);
  }

  #trackAll(serviceId: string): void {
    this.#dirtyServices.add(serviceId);
    for (const task of this.#view.tasksOfService(serviceId)) this.#track(task);
  }

  #track(task: Task): void {
    const isDecided = task.nodeId !== '' || Boolean(task.status?.err);
    if (task.slot === 0 || !isDecided || !hasPlainVolumes(task.spec)) return;
    this.#dirty.add(task.id);
    this.#dirtyServices.add(task.serviceId);
  }
}

/** Reports whether a running task's copy is to be the current one. Replicas that come to share one copy get the recorded one. */
function keepsCopy(view: ReadView, service: Service, task: Task): boolean {
  return sharesOneCopy(service.spec?.labels)
    ? tieOf(view, service, task)?.kind !== 'leave'
    : !isScalingDown(view, service, task);
}

/**
 * Reports whether a service with one replica still has other slots. Each of their nodes has its own copy, and recording
 * the copy of a slot that is about to be removed would restart the remaining task with that other data.
 */
function isScalingDown(view: ReadView, { id, spec }: Service, { slot }: Task): boolean {
  if (!hasOneSlot(spec)) return false;
  return [...view.tasksOfService(id)].some((other) => other.slot !== slot && isActive(other));
}

/**
 * Returns the records that a pending task takes over from a removed service, as after a renaming, if their node is drained
 * or its other volumes are on another node. An assignment would add the service to them, but the task is assigned only
 * after a move, which needs a service.
 */
function inheritedBy(view: ReadView, service: Service, task: Task): VolumeLocation[] {
  const own = slotVolumes(service, task.spec, task.slot);
  const name = nameOf(service);
  const set = setOfTask(view, service, task);
  const isSplit = new Set((set ? placedLocations(set) : []).map(({ nodeId }) => nodeId)).size > 1;
  const remaining = ({ services }: VolumeLocation) =>
    services.filter((one) => view.byName('service', one));
  return (set?.locations ?? [])
    .filter(
      ({ meta, volume, services }) => meta && own.includes(volume) && !services.includes(name),
    )
    .filter((one) => isSplit || isLeaving(view.get('node', one.nodeId)))
    .filter((one) => mounters(view, one).length === 0)
    .map((one) => ({ ...one, services: [...remaining(one), name] }));
}

/** Returns the records that change because a task has started with their copies. */
function usedBy(view: ReadView, { localVolumes }: Task): VolumeLocation[] {
  return (localVolumes?.uses ?? []).flatMap(({ name, copyId }) =>
    view
      .byKey('location', 'volume', name)
      .filter((one) => one.copyId === copyId && (one.start !== CopyStart.KEEP || one.isArriving))
      .map((one) => ({ ...one, start: CopyStart.KEEP, isArriving: false })),
  );
}
