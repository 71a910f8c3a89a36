// A model of an agent with its local volumes. Each running container appends one acknowledged write per step.
import type { VolumeFacts } from '../../../manager/operations/local-volumes/copier.ts';
import { taskStatusAction } from '../../../manager/store/tables.ts';
import {
  CopyStart,
  type LocalVolumeUse,
  type Task,
  TaskState,
  TaskStatus,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { isTerminal, isWanted } from '../../../shared/model/service/task-state.ts';
import type { World } from './world.ts';

/** `writes` is the number of acknowledged writes that the copy contains. */
export type Copy = { id: string; writes: number; movedTo: string };

export class Host {
  readonly id: string;
  readonly volumes = new Map<string, Copy>();
  /** By `NAME/ID`. */
  readonly staged = new Map<string, { writes: number; isFinished: boolean }>();
  readonly setAside: Copy[] = [];
  readonly containers = new Map<string, Task>();
  isReachable = true;
  freeBytes = 1000;
  readonly #world: World;

  constructor(world: World, id: string) {
    this.#world = world;
    this.id = id;
  }

  usersOf(volume: string): Task[] {
    return [...this.containers.values()].filter((task) => volumesOf(task).includes(volume));
  }

  facts(volume: string): VolumeFacts {
    const copy = this.volumes.get(volume);
    return {
      isPresent: copy !== undefined,
      isPlain: true,
      copyId: copy?.id ?? '',
      movedTo: copy?.movedTo ?? '',
      isEmpty: !copy?.writes,
      usedBytes: copy === undefined ? 0 : 100,
      freeBytes: this.freeBytes,
      runningContainers: this.usersOf(volume).map(({ id }) => ({ name: id, taskId: id })),
    };
  }

  activate(volume: string, id: string): void {
    const staged = this.staged.get(`${volume}/${id}`);
    if (!staged?.isFinished) return;
    this.#replace(volume, { id, writes: staged.writes, movedTo: '' });
    this.staged.delete(`${volume}/${id}`);
  }

  /** Lets the containers write, and returns the status reports for the node's tasks. */
  step(): StoreAction[] {
    for (const task of this.containers.values()) {
      for (const name of volumesOf(task)) this.#world.write(name, this.volumes.get(name));
    }
    if (!this.isReachable) return [];
    const { store, clock } = this.#world;
    for (const id of this.containers.keys()) if (!store.get('task', id)) this.containers.delete(id);
    return [...store.tasksOfNode(this.id)].flatMap((task) => {
      const state = this.#next(task);
      if (state === undefined) return [];
      const status = { state, atMs: clock.now(), healthy: true, container: {} };
      return [taskStatusAction(task.id, TaskStatus.fromPartial(status))];
    });
  }

  #next(task: Task): TaskState | undefined {
    const state = task.status?.state ?? TaskState.NEW;
    if (state < TaskState.ASSIGNED || isTerminal(state)) return undefined;
    if (!isWanted(task.desiredState)) {
      if (this.#world.random.next() < 0.5) return undefined;
      this.containers.delete(task.id);
      return TaskState.SHUTDOWN;
    }
    if (state === TaskState.RUNNING)
      return this.containers.has(task.id) ? undefined : TaskState.FAILED;
    if (task.desiredState !== TaskState.RUNNING) return undefined;
    const uses = task.localVolumes?.uses ?? [];
    if (!uses.every((use) => this.#prepare(use))) return TaskState.REJECTED;
    for (const name of volumesOf(task)) {
      if (!this.volumes.has(name)) this.volumes.set(name, { id: '', writes: 0, movedTo: '' });
    }
    this.containers.set(task.id, task);
    return TaskState.RUNNING;
  }

  #prepare({ name, copyId: id, start }: LocalVolumeUse): boolean {
    this.activate(name, id);
    const copy = this.volumes.get(name);
    if (copy?.id === id) return copy.movedTo === '';
    const isOutdated = copy !== undefined && copy.movedTo !== '';
    if (!copy || start === CopyStart.EMPTY || (start === CopyStart.REUSE && isOutdated)) {
      this.#replace(name, { id, writes: 0, movedTo: '' });
    } else if (start === CopyStart.KEEP && (isOutdated || copy.id !== '')) return false;
    else Object.assign(copy, { id, movedTo: '' });
    return true;
  }

  #replace(name: string, copy: Copy): void {
    const present = this.volumes.get(name);
    if (present !== undefined) this.setAside.push(present);
    this.volumes.set(name, copy);
  }
}

function volumesOf({ spec, slot }: Task): string[] {
  const mounts = spec?.container?.mounts ?? [];
  return mounts.map(({ source }) => source.replace('{{.Task.Slot}}', String(slot)));
}
