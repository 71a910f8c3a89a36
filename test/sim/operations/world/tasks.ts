// A model of an agent's task manager, which has a runner for each assigned task and saves the assignments.

import { isHeld, sameAssignment } from '../../../../manager/model/nodes/items.ts';
import { taskStatusAction } from '../../../../manager/store/tables.ts';
import type { Timer } from '../../../../shared/clock.ts';
import { type Task, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import { isWanted } from '../../../../shared/model/service/task-state.ts';
import type { Environment, Machine } from './environment.ts';
import { sourcesOf } from './mounts.ts';
import { Runner } from './runner.ts';

const SAVE_AFTER_MS = 500;
const LEADERLESS_AFTER_MS = 10_000;

export class Tasks {
  readonly #world: Environment;
  readonly #host: Machine;
  readonly #runners = new Map<string, Runner>();
  /** The last assignments that the node has received, and those on its disk. Neither has the tasks that have ended. */
  #assigned: ReadonlyMap<string, Task> = new Map();
  #saved = this.#assigned;
  #saveTimer: Timer | undefined;
  #leaderTimer: Timer | undefined;

  constructor(world: Environment, host: Machine) {
    this.#world = world;
    this.#host = host;
  }

  /** The tasks whose container is running. */
  get running(): Task[] {
    const running: Task[] = [];
    for (const { task, hasProcess } of this.#runners.values()) if (hasProcess) running.push(task);
    return running;
  }

  usersOf(name: string): Task[] {
    const type = name.startsWith('/') ? 'bind' : 'volume';
    return this.running.filter((task) => sourcesOf(task, type).includes(name));
  }

  /** Kills the containers that `selects` accepts, as a crash of their programs does. */
  kill(selects: (task: Task) => boolean = () => true): void {
    for (const runner of this.#runners.values())
      if (runner.hasProcess && selects(runner.task)) runner.kill();
  }

  losePower(): void {
    this.#assigned = this.#saved;
    for (const [id, runner] of this.#runners) runner.losePower(this.#saved.get(id));
  }

  daemonStarted(): void {
    const runners = [...this.#runners.values()];
    for (const runner of runners) runner.resume();
    if (runners.some(({ awaitsAdmission }) => awaitsAdmission))
      this.#leaderTimer = this.#world.clock.after(LEADERLESS_AFTER_MS, () => this.#admit());
  }

  daemonStopped(): void {
    this.#leaderTimer?.cancel();
    this.#saveTimer?.cancel();
    this.#saveTimer = undefined;
  }

  /** Follows the node's assignments, and returns the status reports that the store lacks. */
  sync(): StoreAction[] {
    const assigned = new Map<string, Task>();
    for (const task of this.#world.store.tasksOfNode(this.#host.id))
      if (isHeld(task)) assigned.set(task.id, task);
    this.#receive(assigned);
    for (const [id, runner] of this.#runners) {
      const task = assigned.get(id);
      if (task === undefined || !isWanted(task.desiredState)) runner.stop();
      if (task === undefined && runner.hasEnded) this.#runners.delete(id);
    }
    const reports: StoreAction[] = [];
    for (const task of assigned.values()) {
      const runner = this.#runners.get(task.id) ?? this.#add(task);
      runner.update(task);
      const status = runner.report();
      if (status !== undefined) reports.push(taskStatusAction(task.id, status));
    }
    return reports;
  }

  #add(task: Task): Runner {
    const runner = new Runner(this.#world, this.#host, task, (one) => this.#awaitsWriter(one));
    this.#runners.set(task.id, runner);
    return runner;
  }

  /** The agent saves a stop before anything relies on it, and other changes after a delay. */
  #receive(assigned: ReadonlyMap<string, Task>): void {
    const isRevoked = ({ id, desiredState }: Task) =>
      isWanted(desiredState) && !isWanted(assigned.get(id)?.desiredState ?? TaskState.REMOVE);
    const isSaved = (task: Task) => {
      const saved = this.#saved.get(task.id);
      return saved !== undefined && sameAssignment(saved, task);
    };
    if (this.#assigned.values().some(isRevoked)) this.#saved = assigned;
    this.#assigned = assigned;
    if (this.#saveTimer !== undefined || assigned.values().every(isSaved)) return;
    this.#saveTimer = this.#world.clock.after(SAVE_AFTER_MS, () => {
      this.#saveTimer = undefined;
      this.#saved = this.#assigned;
    });
  }

  /** Starts what the host ran before its boot, because it has found no leader. */
  #admit(): void {
    for (const [id, runner] of this.#runners) {
      const saved = this.#saved.get(id);
      if (!runner.awaitsAdmission || !saved?.restartsInPlace || !isWanted(saved.desiredState))
        continue;
      if (!saved.volumes?.attachments.length) runner.admitWithoutLeader();
    }
  }

  /** Unlike the agent, the model waits for another service's task only if the managers have deleted it, and so cannot order the two. */
  #awaitsWriter(task: Task): boolean {
    const stopping = [...this.#runners.values()]
      .filter(({ isStopping }) => isStopping)
      .map((other) => ({
        task: other.task,
        isRemoved: this.#world.store.get('task', other.task.id) === undefined,
        released: Promise.resolve(),
      }));
    return this.#world.code.formerWriters(task, stopping).length > 0;
  }
}
