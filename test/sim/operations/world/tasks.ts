// A model of an agent's task runners and their containers.

import { isHeld } from '../../../../manager/model/nodes/items.ts';
import { taskStatusAction } from '../../../../manager/store/tables.ts';
import type { Timer } from '../../../../shared/clock.ts';
import { type Task, TaskState, TaskStatus } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import { isTerminal, isWanted } from '../../../../shared/model/service/task-state.ts';
import { REPLICATED_DRIVER } from '../../../../shared/model/volume/cluster-mounts.ts';
import type { Environment, Machine } from './environment.ts';

type Runner = {
  task: Task;
  state: TaskState;
  healthy: boolean;
  err: string;
  /** Whether the container was created. */
  isPrepared?: true;
  isStopping: boolean;
  timers: Timer[];
};

export class Tasks {
  readonly #world: Environment;
  readonly #host: Machine;
  readonly #runners = new Map<string, Runner>();

  constructor(world: Environment, host: Machine) {
    this.#world = world;
    this.#host = host;
  }

  /** The tasks whose container is running. */
  get running(): Task[] {
    const running: Task[] = [];
    for (const { task, state } of this.#runners.values()) if (hasProcess(state)) running.push(task);
    return running;
  }

  usersOf(name: string): Task[] {
    const type = name.startsWith('/') ? 'bind' : 'volume';
    return this.running.filter((task) => sourcesOf(task, type).includes(name));
  }

  /** Kills the containers that `selects` accepts, as a crash of their programs or a power loss does. */
  kill(selects: (task: Task) => boolean = () => true): void {
    for (const runner of this.#runners.values())
      if (hasProcess(runner.state) && selects(runner.task))
        this.#exit(runner, TaskState.FAILED, 'the container was killed');
  }

  /** Follows the node's assignments, and returns the status reports that the store lacks. */
  sync(): StoreAction[] {
    const { store, clock } = this.#world;
    const assigned = new Map<string, Task>();
    for (const task of store.tasksOfNode(this.#host.id))
      if (isHeld(task)) assigned.set(task.id, task);
    for (const [id, runner] of this.#runners) {
      const task = assigned.get(id);
      if (task === undefined || !isWanted(task.desiredState)) this.#stop(runner);
      if (task === undefined && isTerminal(runner.state)) this.#runners.delete(id);
    }
    const reports: StoreAction[] = [];
    for (const task of assigned.values()) {
      const runner = this.#runners.get(task.id) ?? this.#add(task);
      runner.task = task;
      this.#advance(runner);
      const { state, healthy, err } = runner;
      const stored = task.status?.state ?? TaskState.NEW;
      if (state < stored || (state === stored && healthy === task.status?.healthy)) continue;
      const container =
        runner.isPrepared && state !== TaskState.REJECTED ? { containerId: task.id } : undefined;
      // Like the agent, the model keeps a task's reports in order after a step of the clock.
      const atMs = Math.max(clock.now(), state === stored ? (task.status?.atMs ?? 0) : 0);
      const { keptFiles } = this.#world.behaviorOf(task);
      const status = TaskStatus.fromPartial({ state, healthy, err, atMs, container, keptFiles });
      reports.push(taskStatusAction(task.id, status));
    }
    return reports;
  }

  #add(task: Task): Runner {
    const state = TaskState.ASSIGNED;
    const runner = { task, state, healthy: false, err: '', isStopping: false, timers: [] };
    this.#runners.set(task.id, runner);
    return runner;
  }

  #advance(runner: Runner): void {
    const { task, state, timers } = runner;
    if (!isWanted(task.desiredState)) this.#stop(runner);
    else if (state === TaskState.ASSIGNED && timers.length === 0) this.#prepare(runner);
    else if (state === TaskState.READY && task.desiredState >= TaskState.RUNNING)
      this.#start(runner);
  }

  #prepare(runner: Runner): void {
    const [world, host] = [this.#world, this.#host];
    const { task } = runner;
    if (!world.storage.isPublished(task)) return;
    const image = task.spec?.container?.image ?? '';
    const delayMs = host.disk.images.has(image) ? world.delayMs() : world.behaviorOf(task).pullMs;
    this.#after(runner, delayMs, () => {
      runner.timers = [];
      if (!host.isConnected) return;
      const missing = task.spec?.container?.mounts.find(({ source }) =>
        host.disk.missingPaths.has(source),
      );
      if (missing)
        this.#exit(
          runner,
          TaskState.REJECTED,
          `bind source path does not exist: ${missing.source}`,
        );
      else if (!host.pull(image))
        this.#exit(runner, TaskState.REJECTED, `No such image: ${image} (connection refused)`);
      else if (this.#hasVolumes(runner))
        Object.assign(runner, { state: TaskState.READY, isPrepared: true });
    });
  }

  #hasVolumes(runner: Runner): boolean {
    const { disk } = this.#host;
    const hasAll = (runner.task.localVolumes?.uses ?? []).every((use) => disk.prepare(use));
    if (!hasAll) this.#exit(runner, TaskState.REJECTED, 'the node has another copy of the volume');
    return hasAll;
  }

  #start(runner: Runner): void {
    const [world, host] = [this.#world, this.#host];
    const { task } = runner;
    if (this.#awaitsWriter(task) || !this.#hasVolumes(runner)) return;
    for (const name of sourcesOf(task, 'volume'))
      if (host.disk.volumes.get(name)?.movedTo !== '') host.disk.put(name, 0);
    for (const observer of world.observers) observer.starting?.(host, task);
    const { readyMs, end } = world.behaviorOf(task);
    // A task with a health check is starting until the check passes.
    runner.state = task.spec?.container?.healthcheck ? TaskState.STARTING : TaskState.RUNNING;
    world.ledger.write(host, task);
    if (end !== undefined) this.#after(runner, end.afterMs, () => this.#exit(runner, end.state));
    if (end?.state === TaskState.FAILED) return;
    this.#after(runner, readyMs, () => {
      runner.state = TaskState.RUNNING;
      runner.healthy = true;
    });
  }

  /** Unlike the agent, the model waits for another service's task only if the managers have deleted it, and so cannot order the two. */
  #awaitsWriter(task: Task): boolean {
    const stopping = [...this.#runners.values()]
      .filter(({ isStopping, state }) => isStopping && hasProcess(state))
      .map((other) => ({
        task: other.task,
        isRemoved: this.#world.store.get('task', other.task.id) === undefined,
        released: Promise.resolve(),
      }));
    return this.#world.code.formerWriters(task, stopping).length > 0;
  }

  #stop(runner: Runner): void {
    if (isTerminal(runner.state) || runner.isStopping) return;
    runner.isStopping = true;
    const exit = () => this.#exit(runner, TaskState.SHUTDOWN);
    if (!hasProcess(runner.state)) exit();
    else this.#after(runner, this.#world.behaviorOf(runner.task).stopMs, exit);
  }

  #exit(runner: Runner, state: TaskState, err = state === TaskState.FAILED ? 'exit 1' : ''): void {
    if (hasProcess(runner.state)) this.#world.ledger.write(this.#host, runner.task);
    for (const timer of runner.timers) timer.cancel();
    Object.assign(runner, { state, err, healthy: false, timers: [] });
    this.#host.wake();
  }

  #after(runner: Runner, delayMs: number, change: () => void): void {
    const timer = this.#world.clock.after(delayMs, () => {
      change();
      this.#host.wake();
    });
    runner.timers.push(timer);
  }
}

function hasProcess(state: TaskState): boolean {
  return state === TaskState.STARTING || state === TaskState.RUNNING;
}

/** Returns the sources of a task's writable mounts of one type. */
export function sourcesOf(task: Task, type: string): string[] {
  return (task.spec?.container?.mounts ?? [])
    .filter(
      (mount) =>
        mount.type === type && !mount.readOnly && mount.volume?.driver !== REPLICATED_DRIVER,
    )
    .map(({ source }) => expanded(source, task));
}

/** Returns the names of the volumes and host paths that a task mounts. A volume that binds a host path counts as that path. */
export function storageNames(task: Task): string[] {
  return (task.spec?.container?.mounts ?? []).map(
    ({ source, volume }) => volume?.driverOptions.device ?? expanded(source, task),
  );
}

/** Expands the templates of a source. A job counts its slots from 0, and the slot of a global task is its node. */
export function expanded(source: string, { slot, nodeId, jobIteration }: Task): string {
  if (!source.includes('{{')) return source;
  const index = slot === 0 ? nodeId : slot - Number(jobIteration !== undefined);
  return source.replace('{{.Task.Slot}}', String(index)).replace('{{.Node.ID}}', nodeId);
}
