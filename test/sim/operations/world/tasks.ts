// A model of an agent's task manager, which has a runner for each assigned task and saves the assignments.

import { isHeld, sameAssignment } from '../../../../manager/model/nodes/items.ts';
import { taskStatusAction } from '../../../../manager/store/tables.ts';
import type { Timer } from '../../../../shared/clock.ts';
import { type Task, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import { isWanted } from '../../../../shared/model/service/task-state.ts';
import type { Environment, Machine } from './environment.ts';
import { taskName } from './journal.ts';
import { sourcesOf } from './mounts.ts';
import { Runner } from './runner.ts';

const SAVE_AFTER_MS = 500;
const POLL_MS = 500;

export class Tasks {
  readonly #world: Environment;
  readonly #host: Machine;
  readonly #runners = new Map<string, Runner>();
  /** The last assignments that the node has received, and those on its disk. Neither has the tasks that have ended. */
  #assigned: ReadonlyMap<string, Task> = new Map();
  #saved = this.#assigned;
  #saveTimer: Timer | undefined;
  #pollTimer: Timer | undefined;
  /** When the daemon started, or when it last had a leader. */
  #searchStartMs = 0;
  /** When the host last had a leader. It is undefined after a boot. */
  #seenMs: number | undefined;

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

  /** Makes the running tasks report the files that a replacement would lack. */
  announceShutdown(): void {
    for (const runner of this.#runners.values()) runner.announceShutdown();
  }

  losePower(): void {
    this.#assigned = this.#saved;
    this.#seenMs = undefined;
    for (const [id, runner] of this.#runners) runner.losePower(this.#saved.get(id));
  }

  daemonStarted(): void {
    this.#searchStartMs = this.#world.nowMs;
    for (const runner of this.#runners.values()) runner.resume();
    this.#poll();
  }

  daemonStopped(): void {
    this.#pollTimer?.cancel();
    this.#saveTimer?.cancel();
    this.#saveTimer = undefined;
  }

  /** Follows the node's assignments, and returns the status reports that the store lacks. */
  sync(): StoreAction[] {
    const assigned = new Map<string, Task>();
    for (const task of this.#world.store.tasksOfNode(this.#host.id))
      if (isHeld(task)) assigned.set(task.id, task);
    this.#receive(assigned);
    this.#noteLeader();
    for (const [id, runner] of this.#runners) {
      const task = assigned.get(id);
      if (task === undefined || !isWanted(task.desiredState)) runner.stop();
      if (task === undefined && runner.hasEnded) this.#runners.delete(id);
    }
    const reports: StoreAction[] = [];
    for (const task of assigned.values()) {
      const runner = this.#runners.get(task.id) ?? this.#add(task);
      runner.update(task);
      if (runner.awaitsAdmission) this.#admit(runner, 'current');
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

  #noteLeader(): void {
    this.#searchStartMs = this.#world.nowMs;
    this.#seenMs = this.#world.nowMs;
  }

  /** Checks the tasks that wait after a boot, until none is left. A task that was not saved needs a leader. */
  #poll(): void {
    const waiting = [...this.#runners.values()].filter(({ awaitsAdmission }) => awaitsAdmission);
    if (waiting.length === 0) return;
    this.#pollTimer = this.#world.clock.after(POLL_MS, () => this.#poll());
    if (this.#host.isConnected && this.#world.leader !== undefined) return;
    for (const runner of waiting)
      if (this.#assigned.has(runner.task.id)) this.#admit(runner, 'none');
  }

  /** A manager's own store can only keep further tasks from starting, so the model omits it. */
  #admit(runner: Runner, leader: 'current' | 'none'): void {
    const [{ code, nowMs, journal }, { disk }] = [this.#world, this.#host];
    const task = this.#assigned.get(runner.task.id) ?? runner.task;
    const uses = task.localVolumes?.uses ?? [];
    const { kind } = code.admitAfterBoot(task, {
      leader,
      searchMs: nowMs - this.#searchStartMs,
      disk: this.#seenMs === undefined ? 'unchecked' : 'confirmed',
      contactAgeMs: this.#seenMs === undefined ? undefined : nowMs - this.#seenMs,
      isStopped: false,
      outdatedVolume: uses.find(({ name }) => disk.restartProblem(name, uses))?.name,
      hasSecret: () => this.#host.raftId !== '',
    });
    if (kind === 'wait') return;
    journal.count(`admissions after a boot ${leader === 'none' ? 'without' : 'with'} a leader`);
    if (leader === 'none') journal.note(this.#host.id, `admits ${taskName(task)} without a leader`);
    runner.admit(leader === 'none');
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
