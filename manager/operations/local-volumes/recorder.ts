import {
  CopyStart,
  type Node,
  type Service,
  type Task,
  TaskState,
  type VolumeLocation,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { leftCopiesAmong } from '../../../shared/model/volume/copy-records.ts';
import { taskSpecOf } from '../../../shared/model/volume/kept-mounts.ts';
import {
  type LeaderDeps,
  type LoopBody,
  type Round,
  runLeaderLoop,
  type Unit,
} from '../../model/loop/loop.ts';
import { hasOtherWrites, servicesOf } from '../../model/volumes/locations/copies.ts';
import { identitiesAfterStart } from '../../model/volumes/locations/identity.ts';
import { CopyDraft, locationActions } from '../../model/volumes/locations/records.ts';
import { hasDataMounts } from '../../model/volumes/locations/slot-volumes.ts';
import { hasStarted, isActive } from '../../model/volumes/locations/volume-set.ts';
import { updateAction } from '../../store/tables.ts';
import type { Change, ChangeBatch, ReadView } from '../../store/types.ts';
import { recordKeptVolumes, servicesWithNewVolumes } from './kept-volumes.ts';
import { reconcileBindings } from './reconcile-bindings.ts';

const ROUND_SERVICES = 100;

/**
 * Runs the leader loop that keeps the bindings in line with the services. It also marks a copy as used once a task has started
 * with it, and keeps the identity of each written volume.
 */
export function runRecorder(deps: LeaderDeps, signal: AbortSignal): Promise<void> {
  return runLeaderLoop(deps, new Recorder(deps.store), signal);
}

class Recorder implements LoopBody {
  readonly name = 'volume-locations';
  readonly #view: ReadView;
  /** Ids of the services to check. */
  readonly #dirty = new Set<string>();
  #inProgress: string[] = [];

  constructor(view: ReadView) {
    this.#view = view;
  }

  start(): void {
    for (const service of this.#view.all('service'))
      if (hasDataMounts(taskSpecOf(service))) this.#dirty.add(service.id);
    for (const node of this.#view.all('node')) this.#trackNewVolumes(node);
  }

  onCommit({ changes }: ChangeBatch): boolean {
    for (const change of changes) this.#track(change);
    return this.#dirty.size > 0;
  }

  decide(): Round {
    const units: Unit[] = [];
    const written = new Set<string>();
    this.#inProgress = [];
    for (const id of this.#dirty) {
      if (this.#inProgress.length === ROUND_SERVICES) break;
      const service = this.#view.get('service', id);
      const { names = [], actions = [] } = service ? changesOf(this.#view, service) : {};
      // A transaction can write a record only once.
      if (names.some((name) => written.has(name))) continue;
      for (const name of names) written.add(name);
      this.#dirty.delete(id);
      this.#inProgress.push(id);
      if (actions.length > 0) units.push(actions);
    }
    return { units, wakeInMs: this.#dirty.size > 0 ? 0 : undefined };
  }

  failed(): void {
    for (const id of this.#inProgress) this.#dirty.add(id);
  }

  #track(change: Change): void {
    const view = this.#view;
    if (change.table === 'task') {
      const { object: task, previous, action } = change;
      const isDecided = task.nodeId !== '' || Boolean(task.status?.err) || action === 'remove';
      const isChanged =
        action !== 'update' ||
        task.status !== previous?.status ||
        task.desiredState !== previous?.desiredState;
      if (isDecided && isChanged && hasDataMounts(task.spec)) this.#dirty.add(task.serviceId);
    } else if (change.table === 'service') {
      const { object, previous } = change;
      if (object.spec !== previous?.spec && hasDataMounts(taskSpecOf(object)))
        this.#dirty.add(object.id);
    } else if (change.table === 'location') {
      const { object, previous } = change;
      const current = object.succession
        ? view.get('location', object.succession.currentId)
        : object;
      // The progress of a move changes no binding.
      if (current && !(object.move && previous?.move)) this.#trackUsers(current);
    } else if (change.table === 'node' && hasOtherWrites(change.object, change.previous)) {
      for (const copy of view.byKey('location', 'node', change.object.id)) this.#trackUsers(copy);
      this.#trackNewVolumes(change.object);
    }
  }

  #trackNewVolumes(node: Node): void {
    for (const id of servicesWithNewVolumes(this.#view, node)) this.#dirty.add(id);
  }

  #trackUsers(copy: VolumeLocation): void {
    for (const { id } of servicesOf(this.#view, copy)) this.#dirty.add(id);
  }
}

/** Returns the writes for a service, and the names of the data that they concern. */
function changesOf(view: ReadView, service: Service): { names: string[]; actions: StoreAction[] } {
  const draft = new CopyDraft(view);
  const tasks = [...view.tasksOfService(service.id)];
  // These writes change the records, so the service is checked again afterwards.
  const kept = recordKeptVolumes(view, draft, service, tasks);
  if (kept.length > 0)
    return {
      names: draft.written.map(({ volume }) => volume),
      actions: [...draft.actions, ...kept],
    };
  reconcileBindings(view, draft, service, tasks);
  const started = tasks.filter(hasStarted);
  for (const copy of started.flatMap((task) => copiesOfTask(draft, task)))
    if (copy.start !== CopyStart.KEEP || copy.isArriving)
      draft.update(copy, { start: CopyStart.KEEP, isArriving: false });
  // A task can complete between two rounds.
  const identities = new Map(
    started
      .filter(({ desiredState }) => isWanted(desiredState))
      .flatMap((task) => identitiesAfterStart(view, service, task))
      .map((one) => [one.identity?.name ?? '', one]),
  );
  return {
    names: [...draft.written.map(({ volume }) => volume), ...identities.keys()],
    actions: [
      ...draft.actions,
      ...locationActions([...identities.values()]),
      ...tasks.filter(isActive).flatMap((task) => noticeActions(draft, task)),
    ],
  };
}

/** Returns the current copies with which a task was assigned. */
function copiesOfTask(draft: CopyDraft, { localVolumes, nodeId }: Task): VolumeLocation[] {
  return (localVolumes?.uses ?? []).flatMap(({ name, copyId }) => {
    const copy = draft.on(name, nodeId);
    return copy?.copyId === copyId ? copy : [];
  });
}

/** Returns the write that makes a task name the node on which its earlier data was left, if that has changed. */
function noticeActions(draft: CopyDraft, task: Task): StoreAction[] {
  const { localVolumes, nodeId, status } = task;
  if (localVolumes === undefined || (status?.state ?? TaskState.NEW) < TaskState.ASSIGNED)
    return [];
  const uses = localVolumes.uses.map((use) => {
    const copy = draft.on(use.name, nodeId);
    const left = copy && leftCopiesAmong(draft.formerOf(copy), copy).at(-1);
    return copy ? { ...use, leftOn: left?.nodeName ?? '' } : use;
  });
  return sameValue(uses, localVolumes.uses)
    ? []
    : [updateAction('task', { ...task, localVolumes: { uses } })];
}
