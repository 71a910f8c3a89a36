// The rules for restarts in place. They compare what the hosts start with the store's history and the disks.

import { isPausedByFailure } from '../../../../manager/safety/working-version.ts';
import type { ChangeBatch } from '../../../../manager/store/types.ts';
import {
  MovePhase,
  type Node,
  type Service,
  type Task,
  TaskState,
  type VolumeLocation,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { PLACE_VOLUME_LABEL } from '../../../../shared/labels/names.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { hasComposeLifecycle } from '../../../../shared/model/service/lifecycle.ts';
import { isTerminal, isWanted } from '../../../../shared/model/service/task-state.ts';
import { stopReasonOf } from '../../../../shared/reasons/read.ts';
import { restarted } from '../specs.ts';
import type { Machine, Observer, Write } from '../world/environment.ts';
import { taskName } from '../world/journal.ts';
import { sourcesOf, storageNames } from '../world/mounts.ts';
import type { World } from '../world/world.ts';
import { isDrained, isRebooting, isUp } from './facts.ts';
import { hasSeparateCopies } from './slot-data.ts';
import { stoppedTasks } from './stops.ts';

/** The number of exits that a node remembers for each task. */
const REMEMBERED_EXITS = 5;
const REPORT_MS = 5_000;

export class RestartRules implements Observer {
  /** The name of the service for which `shoal restart` is being sent. */
  requested: string | undefined;
  readonly #world: World;
  readonly #holdsData: (name: string) => boolean;
  /** The ids of the tasks that have started. */
  readonly #started = new Set<string>();
  /** The ids of the tasks whose service has had Swarm's life cycle, which their node can still be following. */
  readonly #ofSwarm = new Set<string>();
  /** The ids of the tasks that the leader has decided to stop before their start was reported. */
  readonly #unstarted = new Set<string>();
  /** The ids of the tasks whose node was rebooting when the leader decided to stop them. */
  readonly #rebooted = new Set<string>();
  /** The ids of the tasks whose copy the user has abandoned with `shoal volume use`. */
  readonly #overruled = new Set<string>();
  /** By task id, the numbers of the runs that have ended, and that the store has yet to receive. */
  readonly #exits = new Map<string, number[]>();
  /** The sources of completed moves, each with the id that it had. `shoal volume use` gives a copy another id. */
  readonly #handedOver = new Map<object, string>();
  /** By service id, the last spec version that has needed new containers. */
  readonly #versions = new Map<string, number>();

  /** `holdsData` reports whether the writes to a volume or a host path are worth keeping. */
  constructor(world: World, holdsData: (name: string) => boolean) {
    this.#world = world;
    this.#holdsData = holdsData;
    world.observers.push(this);
  }

  starting(host: Machine, task: Task): void {
    const world = this.#world;
    const isRestart = this.#started.has(task.id);
    this.#started.add(task.id);
    if (task.jobIteration !== undefined || task.preStart !== undefined) {
      world.journal.count('starts of jobs, steps and one-off tasks');
      if (isRestart) world.fail('restarts', `${taskName(task)} runs again`);
    }
    if (isRestart) world.journal.count('restarts in place');
    if (isRestart && !(host.isConnected && world.leader))
      world.journal.count('restarts in place without a leader');
    for (const name of sourcesOf(task, 'volume')) {
      const copy = host.disk.volumes.get(name);
      if (copy && (copy.movedTo !== '' || this.#handedOver.get(copy) === copy.id))
        world.fail('restarts', `${taskName(task)} starts on ${name}, which has moved away`);
    }
    for (const other of host.tasks.running) {
      const isOfSlot = other.serviceId === task.serviceId && other.slot === task.slot;
      if (!isOfSlot || !task.restartsInPlace || !other.restartsInPlace) continue;
      const name = storageNames(task).find((one) => storageNames(other).includes(one));
      if (name !== undefined && this.#holdsData(name))
        world.fail('one writer', `${taskName(task)} and ${taskName(other)} write to ${name}`);
    }
  }

  exited(_host: Machine, { id }: Task, run: number): void {
    this.#exits.set(id, [...(this.#exits.get(id) ?? []), run]);
  }

  proposed(write: Write): void {
    const { store } = this.#world;
    for (const { id, status, nodeId } of stoppedTasks(store, write)) {
      if (!status?.restarts && (status?.state ?? 0) < TaskState.STARTING) this.#unstarted.add(id);
      if (isRebooting(store.get('node', nodeId))) this.#rebooted.add(id);
    }
  }

  committed(batch: ChangeBatch): void {
    for (const { table, action, object, previous } of batch.changes) {
      if (table === 'service' && action !== 'remove') this.#readService(object, previous);
      if (table === 'location' && previous !== undefined) this.#readMove(object, previous);
      if (table === 'location' && object.succession?.untilMs) this.#readChoice(object, previous);
      if (table !== 'task' || action !== 'update' || previous === undefined) continue;
      if (object.status?.restarts !== previous.status?.restarts) this.#checkExits(object, batch);
      if (!previous.restartsInPlace) this.#ofSwarm.add(object.id);
      if (!object.restartsInPlace || !this.#started.has(object.id) || !isLive(previous)) continue;
      if (!isLive(object) && this.#mustKeep(object))
        this.#world.fail('restarts', `${taskName(object)} loses its container`);
    }
  }

  /** Checks that no task that is still in the store has an unreported exit. All hosts must be up. */
  async checkReported(): Promise<void> {
    const world = this.#world;
    const pending = [...this.#exits].flatMap(([id, runs]) => runs.map((run) => ({ id, run })));
    const unreported = () =>
      pending.flatMap(({ id, run }) => {
        const task = world.store.get('task', id);
        const isMissing = task && world.store.get('node', task.nodeId) && hasExit(id, run);
        return isMissing ? task : [];
      });
    const hasExit = (id: string, run: number) => this.#exits.get(id)?.includes(run);
    await world.reaches(() => unreported().length === 0, REPORT_MS);
    for (const task of unreported())
      world.fail('restarts', `an exit of ${taskName(task)} is not reported`);
  }

  #checkExits(task: Task, { changes }: ChangeBatch): void {
    const world = this.#world;
    const restarts = task.status?.restarts ?? 0;
    const runs = this.#exits.get(task.id) ?? [];
    const recorded = changes.flatMap(({ table, object }) =>
      table === 'task' && object.exitOf === task.id ? (object.status?.restarts ?? 0) : [],
    );
    const ended = runs.filter((run) => run < restarts);
    this.#exits.set(task.id, runs.slice(ended.length));
    if (ended.length > 1) world.journal.count('statuses with several exits');
    if (!sameValue(recorded, ended.slice(-REMEMBERED_EXITS)))
      world.fail(
        'restarts',
        `the history of ${taskName(task)} has exits [${recorded}] of [${ended}]`,
      );
    for (const _ of recorded) world.journal.count('exits in the history');
  }

  #readService(service: Service, previous: Service | undefined): void {
    const { id, spec, specVersion, preStart } = service;
    if (specVersion === previous?.specVersion) return;
    const isRestart =
      spec?.name === this.requested &&
      hasComposeLifecycle(spec?.labels) &&
      previous?.spec !== undefined &&
      sameValue(restarted(previous.spec).task, spec?.task);
    if (!isRestart) this.#versions.set(id, specVersion);
    else if (preStart !== undefined && previous.preStart === undefined)
      this.#world.fail('restarts', `the restart of ${spec?.name} runs its step again`);
  }

  #readChoice({ nodeId, volume }: VolumeLocation, previous: VolumeLocation | undefined): void {
    if (previous?.succession?.untilMs) return;
    for (const task of this.#world.store.tasksOfNode(nodeId))
      if (storageNames(task).includes(volume)) this.#overruled.add(task.id);
  }

  #readMove(location: VolumeLocation, previous: VolumeLocation): void {
    const hasMoved = previous.move?.phase === MovePhase.STOPPING && location.isArriving;
    if (!hasMoved || location.nodeId === previous.nodeId) return;
    const copy = this.#world.host(previous.nodeId).disk.volumes.get(previous.volume);
    if (copy === undefined) return;
    this.#handedOver.set(copy, copy.id);
    this.#world.journal.count('copies handed over');
  }

  /** Reports whether nothing but a crash, a restart or the reboot of a node to which a task is tied explains its end. */
  #mustKeep(task: Task): boolean {
    const { store } = this.#world;
    const [service, node] = [store.get('service', task.serviceId), store.get('node', task.nodeId)];
    if (service === undefined || node === undefined || isDrained(node)) return false;
    if (isWanted(task.desiredState)) return !this.#ofSwarm.has(task.id);
    if (task.desiredState === TaskState.REMOVE || this.#unstarted.has(task.id)) return false;
    if (this.#overruled.has(task.id)) return false;
    if (task.specVersion < (this.#versions.get(service.id) ?? 0)) return false;
    if (this.#isReverted(task, service)) return false;
    const code = stopReasonOf(task)?.code;
    // Moves, transfers and the rebalancer name their reason.
    if (code !== undefined && code !== 'keeps-failing' && code !== 'node-rebooting') return false;
    const isLeaving =
      code !== undefined || !isUp(node) || isRebooting(node) || this.#rebooted.has(task.id);
    return !isLeaving || this.#isTied(task, service, node);
  }

  /** Reports whether the working version has taken the slot of a task whose update has failed. */
  #isReverted({ slot, specVersion }: Task, service: Service): boolean {
    const working = service.workingVersion?.specVersion ?? specVersion;
    if (working >= specVersion || !isPausedByFailure(service)) return false;
    return [...this.#world.store.tasksOfService(service.id)].some(
      (other) => other.slot === slot && other.specVersion === working && isLive(other),
    );
  }

  /** Reports whether the managers know that a task has data which only its node has. */
  #isTied(task: Task, { spec }: Service, node: Node): boolean {
    const world = this.#world;
    // The container of a task with a cluster volume does not outlast the claim.
    if (task.volumes?.attachments.length) return false;
    if (task.status?.hasFiles && isUp(node)) return true;
    if (hasSeparateCopies(spec) || spec?.labels[PLACE_VOLUME_LABEL] === 'prefer') return false;
    const { disk } = world.host(node.id);
    const isReported = (name: string) =>
      !disk.isChecked(name) || node.description?.written?.volumes.some((one) => one.name === name);
    return storageNames(task).some(
      (name) => this.#holdsData(name) && disk.volumes.get(name)?.lastWrite && isReported(name),
    );
  }
}

function isLive({ desiredState, status }: Task): boolean {
  return isWanted(desiredState) && !isTerminal(status?.state ?? TaskState.NEW);
}
