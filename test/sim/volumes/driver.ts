// A strict model of a CSI controller. It records each violation of the call order.
import { isSingleNode } from '../../../manager/model/volumes/claims.ts';
import type {
  ControllerCall,
  CsiController,
} from '../../../manager/scheduling/volumes/controller.ts';
import { sleep } from '../../../shared/clock.ts';
import { storageNameOf } from '../../../shared/csi/existing-volume.ts';
import type { World } from './world.ts';

export class Driver {
  /** The attached nodes of each volume. */
  readonly volumes = new Map<string, Set<string>>();
  readonly snapshots = new Set<string>();
  /** Each call that was sent, as `KIND VOLUME`. */
  readonly calls: string[] = [];
  /** Returns a gRPC status to fail a call with, `IN_PROGRESS` for a slow call, or `hang`. */
  failWith: (kind: string, volumeId: string) => string | undefined = () => undefined;
  readonly #world: World;
  readonly #inFlight = new Set<string>();

  constructor(world: World) {
    this.#world = world;
  }

  readonly controller: CsiController = {
    createVolume: (call) =>
      this.#call('create', call, () => {
        const { spec } = call.volume;
        const id = storageNameOf(call.volume);
        if (!this.volumes.has(id)) this.volumes.set(id, new Set());
        const capacityBytes = spec?.requiredBytes ?? 0;
        return { volumeId: id, capacityBytes, context: {}, accessible: spec?.requisite ?? [] };
      }),
    deleteVolume: (call) =>
      this.#call('delete', call, () => {
        this.#world.check(!this.volumes.get(call.volume.id)?.size, 'deleted while attached');
        this.volumes.delete(call.volume.id);
      }),
    publish: (call, { nodeId }) =>
      this.#call('publish', call, () => {
        const nodes = this.volumes.get(call.volume.id)?.add(nodeId);
        this.#world.check(nodes !== undefined, 'attached a missing volume');
        this.#world.check(nodes?.size === 1 || !isSingleNode(call.volume), 'attached twice');
        return { device: nodeId };
      }),
    unpublish: (call, { nodeId, fencedBy }) =>
      this.#call('unpublish', call, () => {
        const isMounted = this.#world.host(nodeId).mounts.has(call.volume.id);
        this.#world.check(!isMounted || fencedBy === 'detach', 'detached while mounted');
        this.volumes.get(call.volume.id)?.delete(nodeId);
      }),
    expand: (call) =>
      this.#call('expand', call, () => ({
        capacityBytes: call.volume.spec?.requiredBytes ?? 0,
        nodeExpansionRequired: true,
      })),
    createSnapshot: (call, { id }) =>
      this.#call('snapshot', call, () => {
        const ready = this.snapshots.has(id);
        this.snapshots.add(id);
        return { driverSnapshotId: id, sizeBytes: 1, ready };
      }),
    deleteSnapshot: (call, { id }) =>
      this.#call('delete-snapshot', call, () => {
        this.snapshots.delete(id);
      }),
  };

  /** A call takes effect at any time before its deadline, even if its caller is gone. */
  async #call<T>(kind: string, call: ControllerCall, effect: () => T): Promise<T> {
    const world = this.#world;
    const { id } = call.volume;
    this.calls.push(`${kind} ${id}`);
    const status = this.failWith(kind, id);
    if (status === 'hang') return new Promise(() => undefined);
    const { DriverError } = world.loops;
    if (status === 'IN_PROGRESS') await sleep(world.clock, 10_000);
    if (status !== undefined) throw new DriverError(status, JSON.stringify(call.secrets));
    world.check(!this.#inFlight.has(id), 'two calls in flight');
    this.#inFlight.add(id);
    const delayMs = world.fault(0.3) ? Math.floor(world.random.next() * call.timeoutMs) : 100;
    const applied = sleep(world.clock, delayMs).then(() => {
      this.#inFlight.delete(id);
      return effect();
    });
    if (world.fault(0.1)) throw new Error('the connection to the relay broke');
    const result = await applied;
    if (world.fault(0.1)) throw new DriverError('UNAVAILABLE', 'the driver exited');
    return world.fault(0.1) ? new Promise(() => undefined) : result;
  }
}
