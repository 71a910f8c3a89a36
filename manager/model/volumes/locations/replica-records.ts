// Chooses and records the copies of replicas that have a separate copy on each node.
import {
  CopyStart,
  type LocalVolumeUse,
  type Service,
  type Task,
  type VolumeLocation,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { isPreStart } from '../../../../shared/model/service/pre-start.ts';
import { newestFirst } from '../../../../shared/model/service/task-order.ts';
import { unwrittenOn } from '../../../../shared/model/volume/unwritten.ts';
import { isDown, isDrained } from '../../nodes/node-state.ts';
import { holdingNodes, writtenVolumes } from './identity.ts';
import { withCheck, withLeft } from './records.ts';
import { copiesOf, recalledTo } from './replica-copies.ts';
import { hasVolumeTemplates, perNodeVolumes, plainSources } from './slot-volumes.ts';
import { hasStarted, isActive, type LocationView, nameOf, newLocation } from './volume-set.ts';

/** A pending task, the node that it receives, and the node that has its copy. */
export type Placed = Readonly<{ task: Task; nodeId: string; wantedNodeId: string | undefined }>;

/** Reports whether the managers record a copy of a task's volumes on each node. */
export function recordsCopiesOf(service: Service, task: Task): boolean {
  return perNodeVolumes(service, task.spec).length > 0;
}

/**
 * Chooses nodes for the tasks that are not to return to the last node of their slot, by task id. A scale-down deletes the
 * history of a slot, so only the records lead a later task to a copy that no replica uses. `tasks` are sorted by slot.
 */
export function idleCopiesFor(
  view: LocationView,
  service: Service,
  tasks: readonly [Task, ...Task[]],
): Map<string, string> | undefined {
  if (service.spec?.mode?.$case !== 'replicated') return undefined;
  const copies = isRecorded(view, service) ? copiesOf(view, service) : undefined;
  const nodeIds = copies
    ? inOrderOfUse(copies, service).map(({ nodeId }) => nodeId)
    : nodesOfHolders(view, service, tasks[0]);
  if (nodeIds.length === 0) return undefined;
  const idle = new Set(nodeIds.filter((id) => copies || view.get('node', id)));
  for (const task of activeReplicas(view, service))
    idle.delete(task.nodeId || (task.volumeNodeId ?? ''));
  for (const { nodeId, recalled } of copies ?? []) if (recalled.length > 0) idle.delete(nodeId);
  const free = idle.values();
  const started = lastStarted(view, service);
  const choose = (task: Task): string | undefined => {
    const { volumeNodeId } = task;
    if (isPreStart(task)) return copies && volumeNodeId === undefined ? nodeIds[0] : undefined;
    const recalled = recalledTo(copies ?? [], task);
    if (recalled !== undefined) return recalled.nodeId;
    // The previous task can have started with another copy just as it was replaced.
    const last = started.get(task.slot);
    if (volumeNodeId === undefined)
      return copies && last && idle.delete(last.nodeId) ? last.nodeId : free.next().value;
    if (copies === undefined) return undefined;
    const hasChanged = last?.volumeNodeId === volumeNodeId && last.nodeId !== volumeNodeId;
    if (hasChanged && nodeIds.includes(last.nodeId)) return last.nodeId;
    if (nodeIds.includes(volumeNodeId)) return undefined;
    // The slot's copy has moved, or was restored on another node.
    const arriving = inOrderOfUse(copies, service).filter(({ isArriving }) => isArriving);
    const own = arriving.find(({ cleanups }) =>
      cleanups.some(({ kind, nodeId }) => kind === 'retire' && nodeId === volumeNodeId),
    );
    return (own ?? arriving[0])?.nodeId ?? free.next().value;
  };
  return new Map(
    tasks.flatMap((task) => {
      const nodeId = choose(task);
      return nodeId === undefined ? [] : [[task.id, nodeId] as const];
    }),
  );
}

/** Returns the newest task of each slot that has started. */
function lastStarted(view: LocationView, service: Service): Map<number, Task> {
  const started = [...view.tasksOfService(service.id)].filter(
    (one) => isReplica(one) && hasStarted(one),
  );
  return new Map(started.sort((a, b) => newestFirst(b, a)).map((one) => [one.slot, one]));
}

/** Returns why new tasks cannot use a node, by node id. Its copy is about to be replaced, or to be marked as outdated. */
export function unsettledNodes(
  view: LocationView,
  volumes: readonly string[],
): Map<string, string> {
  const avoided = new Map<string, string>();
  const inState = (state: string) =>
    view.byKey('location', 'state', state).filter(({ volume }) => volumes.includes(volume));
  for (const { volume, move } of inState('moving'))
    if (move?.toNodeId) avoided.set(move.toNodeId, `volume ${volume} is being moved there`);
  for (const { volume, cleanups, nodeId: own } of inState('cleanup')) {
    for (const { kind, nodeId } of cleanups)
      if (kind !== 'check' && nodeId !== own)
        avoided.set(nodeId, `a move of volume ${volume} is being cleaned up`);
  }
  return avoided;
}

/**
 * Records that tasks of one service start on nodes. If a task does not get the node of its copy, that copy is listed as
 * left. `changed` are the records that the same transaction already writes, and the result includes them.
 */
export function recordReplicas(
  view: LocationView,
  service: Service,
  placed: readonly Placed[],
  changed: readonly VolumeLocation[],
): Readonly<{ tasks: Task[]; locations: VolumeLocation[] }> {
  const draft = new CopyDraft(view, nameOf(service), changed);
  const others = activeReplicas(view, service).filter(({ nodeId }) => nodeId !== '');
  const isUsable = (id: string) => {
    const node = view.get('node', id);
    return node !== undefined && !isDown(node) && !isDrained(node);
  };
  const started = lastStarted(view, service);
  const leavesCopy = ({ task, nodeId, wantedNodeId }: Placed) => {
    if (wantedNodeId === nodeId || !isReplica(task)) return false;
    // A replica that is added beside others has no data to miss.
    const isNewSlot =
      task.volumeNodeId === undefined && started.get(task.slot)?.nodeId !== wantedNodeId;
    if (isNewSlot && others.length > 0) return false;
    const isStillUsed =
      others.some((one) => one.nodeId === wantedNodeId && one.slot !== task.slot) ||
      placed.some((one) => one.nodeId === wantedNodeId);
    return !(isStillUsed && isUsable(wantedNodeId ?? ''));
  };
  // After a mount was removed for a while, a slot can get a new copy on its own node, or all tasks can get new copies.
  const unusedCopy = (volume: string, { task, nodeId: own }: Placed) => {
    const copies = copiesOf(view, service).filter((one) => one.volume === volume);
    const nodeIds = [...others, ...placed].map(({ nodeId }) => nodeId);
    const unused = copies.filter(({ nodeId }) => !nodeIds.includes(nodeId));
    const isMissed = task.volumeNodeId === own || unused.length === copies.length;
    return isMissed ? inOrderOfUse(unused, service)[0] : undefined;
  };
  const tasks = placed.map((one): Task => {
    const { task, nodeId, wantedNodeId = '' } = one;
    const uses = perNodeVolumes(service, task.spec).map((volume): LocalVolumeUse => {
      const { predatesDrain: _, ...own } = draft.ensure(volume, nodeId, task.id, CopyStart.REUSE);
      const left =
        (leavesCopy(one) ? draft.on(volume, wantedNodeId) : undefined) ??
        (own.meta === undefined && isReplica(task) ? unusedCopy(volume, one) : undefined);
      draft.put(left ? withLeftCopy(view, own, left) : own);
      return { name: volume, copyId: own.copyId, start: own.start, leftOn: '', isPerNode: true };
    });
    draft.endRecall(task, nodeId);
    return { ...task, localVolumes: { uses: [...(task.localVolumes?.uses ?? []), ...uses] } };
  });
  return { tasks, locations: draft.written };
}

/**
 * Returns the records of a service that have to change to match its tasks. Unrecorded copies, as from before a scale-up, get
 * a record where they are. The copy of the lowest slot lists the service in `services`, so that a single replica gets it.
 */
export function reconciledCopies(view: LocationView, service: Service): VolumeLocation[] {
  const volumes = perNodeVolumes(service, service.spec?.task);
  if (volumes.length === 0) return [];
  const name = nameOf(service);
  const draft = new CopyDraft(view, nameOf(service), []);
  const replicas = activeReplicas(view, service);
  const assigned = replicas.filter(({ nodeId }) => nodeId !== '').sort((a, b) => a.slot - b.slot);
  for (const volume of volumes) {
    const users = assigned.filter((task) => perNodeVolumes(service, task.spec).includes(volume));
    const isNew = !draft.all(volume).some(({ replicaServices }) => replicaServices.includes(name));
    const unrecorded = users.filter(({ localVolumes }) =>
      (localVolumes?.uses ?? []).every((use) => use.name !== volume),
    );
    const nodeIds = [
      ...(isNew ? holdingNodes(view, service, volume) : []),
      ...draft.all(volume).flatMap((one) => (one.services.includes(name) ? one.nodeId : [])),
      ...unrecorded.flatMap(({ nodeId }) => (isDown(view.get('node', nodeId)) ? [] : nodeId)),
    ];
    for (const nodeId of new Set(nodeIds)) {
      const node = view.get('node', nodeId);
      if (node === undefined || draft.on(volume, nodeId)?.replicaServices.includes(name)) continue;
      // A task without a record can have written to a copy that is marked as outdated.
      const copy = draft.ensure(volume, nodeId, nodeId, CopyStart.ADOPT);
      const isIdle = users.every((task) => task.nodeId !== nodeId);
      draft.put(isDrained(node) && isIdle && !copy.move ? { ...copy, predatesDrain: true } : copy);
    }
    const isPending = ({ nodeId }: VolumeLocation, serviceId: string, slot: number) =>
      serviceId === service.id
        ? hasNotReturned(view, replicas, slot, nodeId)
        : view.get('service', serviceId) !== undefined;
    for (const copy of draft.all(volume)) {
      const recalled = copy.recalled.filter((one) => isPending(copy, one.serviceId, one.slot));
      if (recalled.length < copy.recalled.length) draft.put({ ...copy, recalled });
    }
    // The copy of a removed node no longer counts, unless a task has yet to report its loss.
    for (const copy of draft.all(volume)) {
      const { nodeId, services, replicaServices } = copy;
      const isAwaited = replicas.some((one) => (one.nodeId || one.volumeNodeId) === nodeId);
      if (view.get('node', nodeId) || isAwaited || services.includes(name)) continue;
      draft.put({ ...copy, replicaServices: replicaServices.filter((one) => one !== name) });
    }
    const copies = draft.all(volume);
    if (copies.some(({ recalled }) => recalled.length > 0)) continue;
    const hasFirst = copies.some(({ services }) => services.includes(name));
    const lowest = Math.min(...replicas.map(({ slot }) => slot));
    const firstNodeId = users.findLast(({ slot }) => slot === lowest)?.nodeId;
    const first = draft.on(volume, firstNodeId ?? (hasFirst ? '' : (nodeIds[0] ?? '')));
    if (first !== undefined) for (const copy of withFirstCopy(copies, first, name)) draft.put(copy);
  }
  return draft.written.filter((one) => !sameValue(one, view.get('location', one.id)));
}

/** Returns the records of a volume's copies, of which only `first` lists the service in `services`. */
export function withFirstCopy(
  copies: readonly VolumeLocation[],
  first: VolumeLocation,
  name: string,
): VolumeLocation[] {
  return copies.map((copy) => {
    if (copy.services.includes(name) === (copy.id === first.id)) return copy;
    const others = copy.services.filter((one) => one !== name);
    return { ...copy, services: copy.id === first.id ? [...others, name] : others };
  });
}

/** Returns the record of a node's copy with these services as its users. It can be one that is not stored yet. */
export function copyOnNode(
  view: LocationView,
  volume: string,
  nodeId: string,
  users: readonly Service[],
): VolumeLocation {
  const copy = new CopyDraft(view, '', []).find(volume, nodeId, '', CopyStart.ADOPT);
  return { ...copy, replicaServices: users.map(nameOf) };
}

/** Returns the tasks of a service's slots that are meant to run. */
export function activeReplicas(view: LocationView, { id }: Service): Task[] {
  return [...view.tasksOfService(id)].filter((task) => isActive(task) && !isPreStart(task));
}

/** The records of a service's copies, with the changes of one transaction. */
class CopyDraft {
  readonly #view: LocationView;
  readonly #name: string;
  readonly #written: Map<string, VolumeLocation>;

  constructor(view: LocationView, service: string, changed: readonly VolumeLocation[]) {
    this.#view = view;
    this.#name = service;
    this.#written = new Map(changed.map((one) => [one.id, one]));
  }

  get written(): VolumeLocation[] {
    return [...this.#written.values()];
  }

  all(volume: string): VolumeLocation[] {
    const stored = this.#view.byKey('location', 'volume', volume);
    return [
      ...stored.filter(({ id }) => !this.#written.has(id)),
      ...this.written.filter((one) => one.volume === volume),
    ].filter(({ nodeId }) => nodeId !== '');
  }

  on(volume: string, nodeId: string): VolumeLocation | undefined {
    return this.all(volume).find((one) => one.nodeId === nodeId);
  }

  /** Returns the record of a node's copy, or a new one with `copyId` and `start`. */
  find(volume: string, nodeId: string, copyId: string, start: CopyStart): VolumeLocation {
    const created = () => newLocation(this.#view, { volume, service: '', nodeId });
    return (
      this.on(volume, nodeId) ?? { ...created(), id: this.#freeId(volume, nodeId), copyId, start }
    );
  }

  /** Like `find`, but the result has the service as a user. */
  ensure(volume: string, nodeId: string, copyId: string, start: CopyStart): VolumeLocation {
    const [view, name] = [this.#view, this.#name];
    const copy = this.find(volume, nodeId, copyId, start);
    if (copy.replicaServices.includes(name)) return copy;
    const others = copy.replicaServices.filter((one) => view.byName('service', one));
    return { ...copy, replicaServices: [...others, name] };
  }

  put(copy: VolumeLocation): void {
    this.#written.set(copy.id, copy);
  }

  /** Ends the recall of a task's slot if the task has received another node. Otherwise, it lasts until a task has started. */
  endRecall(task: Task, nodeId: string): void {
    for (const stored of this.#view.byKey('location', 'service', this.#name)) {
      if (stored.nodeId === nodeId || recalledTo([stored], task) === undefined) continue;
      const copy = this.#written.get(stored.id) ?? stored;
      const recalled = copy.recalled.filter(({ serviceId }) => serviceId !== task.serviceId);
      this.put({ ...copy, recalled });
    }
  }

  /** Concurrent first uses of a node choose the same id, so only one of their writes succeeds. */
  #freeId(volume: string, nodeId: string): string {
    const isTaken = (id: string) => this.#written.has(id) || this.#view.get('location', id);
    let id = isTaken(volume) ? `${volume}//${nodeId}` : volume;
    for (let count = 2; isTaken(id); count++) id = `${volume}//${nodeId}/${count}`;
    return id;
  }
}

function isReplica(task: Task): boolean {
  return !isPreStart(task) && task.jobIteration === undefined;
}

function isRecorded(view: LocationView, service: Service): boolean {
  const name = nameOf(service);
  return copiesOf(view, service).some(({ replicaServices }) => replicaServices.includes(name));
}

/** Sorts copies so that the one of the lowest slot comes first. */
function inOrderOfUse(copies: readonly VolumeLocation[], service: Service): VolumeLocation[] {
  const isFirst = ({ services }: VolumeLocation) => Number(services.includes(nameOf(service)));
  return copies.toSorted((a, b) => isFirst(b) - isFirst(a));
}

/** Returns the nodes on which tasks have started with the volumes of a task, for copies that have no records. */
function nodesOfHolders(view: LocationView, service: Service, task: Task): string[] {
  const shared = hasVolumeTemplates(task.spec) ? plainSources(task.spec) : undefined;
  return writtenVolumes(service, task)
    .filter((name) => shared?.includes(name) ?? true)
    .flatMap((name) => holdingNodes(view, service, name));
}

/** Lists a copy as left, unless its node has reported it as unwritten. The node is asked whether the copy has data. */
function withLeftCopy(
  view: LocationView,
  own: VolumeLocation,
  left: VolumeLocation,
): VolumeLocation {
  const isUnwritten = unwrittenOn(view.get('node', left.nodeId), left.volume) !== undefined;
  return withCheck(isUnwritten ? own : withLeft(own, left), left);
}

/** Reports whether a recalled slot still exists, and has yet to start a task on the node. */
function hasNotReturned(
  view: LocationView,
  replicas: readonly Task[],
  slot: number,
  nodeId: string,
): boolean {
  const tasks = replicas.filter((task) => task.slot === slot);
  return (
    tasks.length > 0 &&
    view.get('node', nodeId) !== undefined &&
    tasks.every((task) => task.nodeId !== nodeId || !hasStarted(task))
  );
}
