// Models of cluster volumes, as far as other operations depend on them. `test/sim/volumes` and `test/sim/replication`
// simulate their protocols in depth.
import { usesVolume } from '../../../../manager/model/volumes/claims.ts';
import { volumeItem } from '../../../../manager/nodes/dispatcher/volume-items.ts';
import type { CsiController } from '../../../../manager/scheduling/volumes/controller.ts';
import { reportVolume } from '../../../../manager/scheduling/volumes/node-calls.ts';
import { createAction, updateAction } from '../../../../manager/store/tables.ts';
import { sleep } from '../../../../shared/clock.ts';
import { type Task, Volume } from '../../../../shared/gen/shoal/v1/objects.ts';
import { ClaimState } from '../../../../shared/gen/shoal/v1/storage.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import type { Environment, Machine } from './environment.ts';
import { CATCH_UP_MS } from './raft.ts';

export const CSI_DRIVER = 'disk';
export const REPLICATED_ID = 'replicated';
const CALL_MS = 100;

/** Returns the drivers that a node reports. Detaching a volume cuts the node off from it. */
export function storageOf(nodeId: string) {
  const capabilities = ['CREATE_DELETE_VOLUME', 'PUBLISH_UNPUBLISH_VOLUME'];
  const driver = { name: CSI_DRIVER, controller: true, fencesByDetach: true, capabilities };
  return { csi: [{ ...driver, node: { nodeId } }], replication: { freeBytes: 2 ** 36 } };
}

export class Storage {
  readonly #world: Environment;
  /** The node of each attached volume that only one node can use. */
  readonly #attached = new Map<string, string>();

  constructor(world: Environment) {
    this.#world = world;
  }

  readonly controller: CsiController = {
    createVolume: ({ volume }) =>
      this.#call(() => ({ volumeId: volume.id, capacityBytes: 1, context: {}, accessible: [] })),
    deleteVolume: () => this.#call(() => undefined),
    publish: ({ volume }, { nodeId }) =>
      this.#call(() => {
        if (volume.spec?.access?.scope === 'multi') return {};
        const other = this.#attached.get(volume.id) ?? nodeId;
        if (other !== nodeId && !this.#world.host(other).isDestroyed)
          this.#world.fail('one writer', `a CSI volume is attached to ${other} and ${nodeId}`);
        this.#attached.set(volume.id, nodeId);
        return {};
      }),
    unpublish: ({ volume }, { nodeId }) =>
      this.#call(() => {
        if (this.#attached.get(volume.id) === nodeId) this.#attached.delete(volume.id);
        this.#world.host(nodeId).tasks.kill((task) => usesVolume(task, volume.id));
      }),
    expand: unsupported,
    createSnapshot: unsupported,
    deleteSnapshot: unsupported,
  };

  /** Reports whether the task's node can mount all of its cluster volumes. */
  isPublished(task: Task): boolean {
    const { volumes, nodeId } = task;
    const { replicated } = this.#world;
    if (!replicated.volumesOf(task).every(({ id }) => replicated.mounted(id, nodeId))) return false;
    return (volumes?.attachments ?? []).every(
      ({ volumeId }) =>
        volumeItem(this.#world.store, volumeId, nodeId)?.claim?.state === ClaimState.PUBLISHED,
    );
  }

  /** Returns the calls that report the volumes that the host was asked to release and no longer uses. */
  releasesOf({ id, tasks }: Machine): (() => Promise<void>)[] {
    const { store, term, leader } = this.#world;
    if (term === undefined || leader === undefined) return [];
    return store.byKey('claim', 'node', id).flatMap(({ volumeId }) => {
      const claim = volumeItem(store, volumeId, id)?.claim;
      if (claim?.state !== ClaimState.PENDING_NODE_UNPUBLISH) return [];
      if (tasks.running.some((task) => usesVolume(task, volumeId))) return [];
      const result = { $case: 'unpublished', value: true } as const;
      const report = { volumeId, generation: claim.generation, result };
      const deps = { store, writer: leader.writer, consensus: term };
      return [() => reportVolume(deps, id, report, term.signal)];
    });
  }

  /**
   * Creates a replicated volume. The second copy is outdated until its host has been up for `CATCH_UP_MS`. The leader's
   * loop manages the volume only if it has the driver's name.
   */
  addReplicated(first: Machine, second: Machine, driver = ''): void {
    second.changedAtMs = this.#world.nowMs;
    const replication = { copies: [first.id, second.id], current: [first.id], formatted: true };
    const volume = Volume.fromPartial({
      id: REPLICATED_ID,
      spec: { name: 'shared', driver },
      replication,
    });
    this.#world.commit('drbd', [createAction('volume', volume)]);
  }

  /** True if a recovery on new hosts has left the replicated volume without any copy. */
  get hasLostCopies(): boolean {
    const world = this.#world;
    const copies = world.store.get('volume', REPLICATED_ID)?.replication?.copies;
    return copies?.every((id) => !world.host(id).isOn) ?? false;
  }

  /** A copy is outdated while its host is off, and current again some time later. The last current copy stays current. */
  replicate(): void {
    const world = this.#world;
    const volume = world.store.get('volume', REPLICATED_ID);
    if (volume?.replication === undefined) return;
    const { copies, current: before } = volume.replication;
    const current = copies.filter((id) => {
      const { isOn, changedAtMs } = world.host(id);
      return isOn && (before.includes(id) || world.nowMs - changedAtMs >= CATCH_UP_MS);
    });
    if (current.length === 0 || sameValue(current, before)) return;
    const replication = { ...volume.replication, current };
    world.commit('drbd', [updateAction('volume', { ...volume, replication })]);
  }

  async #call<T>(effect: () => T): Promise<T> {
    await sleep(this.#world.clock, CALL_MS);
    return effect();
  }
}

function unsupported(): Promise<never> {
  return Promise.reject(new Error('the driver does not have this capability'));
}
