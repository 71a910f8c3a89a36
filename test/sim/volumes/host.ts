// A model of a host with its agent, containers, mounts and watchdog.

import { isHeld } from '../../../manager/model/nodes/items.ts';
import { usesVolume } from '../../../manager/model/volumes/claims.ts';
import { taskStatusAction } from '../../../manager/store/tables.ts';
import type { VolumeReport } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import { type Task, TaskState, type VolumeClaim } from '../../../shared/gen/shoal/v1/objects.ts';
import { ClaimState } from '../../../shared/gen/shoal/v1/storage.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import type { World } from './world.ts';

const WATCHDOG_DELAY_MS = 9_000;
const NEVER = new AbortController().signal;

export class Host {
  /** False while the agent is dead or partitioned. The containers keep running. */
  isConnected = true;
  readonly mounts = new Map<string, { generation: number; deadlineMs: number }>();
  readonly containers = new Map<string, Task>();
  readonly #started = new Set<string>();
  readonly #world: World;
  readonly #id: string;

  constructor(world: World, id: string) {
    this.#world = world;
    this.#id = id;
  }

  powerOff(): void {
    this.isConnected = false;
    this.mounts.clear();
    this.containers.clear();
  }

  async step(): Promise<void> {
    const { store, clock } = this.#world;
    for (const [volumeId, { deadlineMs, generation }] of this.mounts) {
      const claim = this.#assignedClaim(volumeId);
      const isFenced =
        claim?.generation !== generation || claim.state === ClaimState.PENDING_CONTROLLER_UNPUBLISH;
      const isExpired = clock.monotonicMs() > deadlineMs + WATCHDOG_DELAY_MS;
      if (!isExpired && !(isFenced && this.isConnected)) continue;
      for (const task of this.#users(volumeId)) this.containers.delete(task.id);
      this.mounts.delete(volumeId);
    }
    if (!this.isConnected) return;
    for (const { volumeId } of store.byKey('claim', 'node', this.#id)) await this.#serve(volumeId);
    for (const id of this.containers.keys()) {
      const desired = store.get('task', id)?.desiredState ?? TaskState.REMOVE;
      if (!isWanted(desired) && !this.#world.fault(0.7)) this.containers.delete(id);
    }
    const reports = [...store.tasksOfNode(this.#id)].filter(isHeld).flatMap((task) => {
      const state = this.#run(task);
      if (task.status === undefined || state === undefined) return [];
      const healthy = state === TaskState.RUNNING;
      return [taskStatusAction(task.id, { ...task.status, atMs: clock.now(), state, healthy })];
    });
    await this.#world.writer.write(reports);
  }

  async #serve(volumeId: string): Promise<void> {
    const { store, clock, loops, driver } = this.#world;
    const sentMs = clock.monotonicMs();
    const { leases } = await loops.renewLeases(this.#world, this.#id, NEVER);
    const claim = this.#assignedClaim(volumeId);
    if (claim === undefined) return;
    const { generation, state, leaseMs } = claim;
    const mount = this.mounts.get(volumeId);
    if (mount && leases.some((lease) => lease.volumeId === volumeId)) {
      mount.deadlineMs = sentMs + leaseMs;
    }
    if (state === ClaimState.PENDING_NODE_UNPUBLISH && this.#users(volumeId).length === 0) {
      this.mounts.delete(volumeId);
      await this.#report(claim, { $case: 'unpublished', value: true });
    }
    if (state !== ClaimState.PUBLISHED) return;
    const isAttached = driver.volumes.get(volumeId)?.has(this.#id) === true;
    this.#world.check(isAttached, 'published but not attached');
    if (leaseMs > 0 && !leases.some((lease) => lease.volumeId === volumeId)) return;
    this.mounts.set(volumeId, { generation, deadlineMs: sentMs + (leaseMs || Infinity) });
    const sizeBytes = store.get('volume', volumeId)?.info?.nodeExpansionBytes;
    if (sizeBytes) await this.#report(claim, { $case: 'expandedBytes', value: sizeBytes });
  }

  #assignedClaim(volumeId: string): VolumeClaim | undefined {
    const { loops, store } = this.#world;
    return loops.volumeItem(store, volumeId, this.#id)?.claim;
  }

  #report({ volumeId, generation }: VolumeClaim, result: VolumeReport['result']): Promise<void> {
    const report = { volumeId, generation, result };
    return this.#world.loops.reportVolume(this.#world, this.#id, report, NEVER);
  }

  /** Returns the task's new state, if it has changed. */
  #run(task: Task): TaskState | undefined {
    if (this.containers.has(task.id)) return undefined;
    // A restore can revive a task that has ended. The agent then starts it again.
    const hasExited = this.#started.delete(task.id);
    if (!isWanted(task.desiredState)) return TaskState.SHUTDOWN;
    if (hasExited) return TaskState.FAILED;
    const isMounted = task.volumes?.attachments.every(
      ({ volumeId }) =>
        this.mounts.has(volumeId) && this.#assignedClaim(volumeId)?.state === ClaimState.PUBLISHED,
    );
    if (isMounted === false) return undefined;
    // Only a step waits for the managers to see that it is ready.
    if (task.desiredState < TaskState.RUNNING) return task.preStart && TaskState.READY;
    this.containers.set(task.id, task);
    this.#started.add(task.id);
    return TaskState.RUNNING;
  }

  #users(volumeId: string): Task[] {
    return [...this.containers.values()].filter((task) => usesVolume(task, volumeId));
  }
}
