// One seeded history of a node whose mounts get lost while it is partitioned, fenced and starting tasks. The agent's CSI
// backend and the managers' answers are the production code. The driver, the watchdog and the containers are models.
import type { CsiVolumes } from '../../../agent/cluster/volumes/csi/csi-volumes.ts';
import type {
  CsiVolumeDeps,
  MountState,
  Watchdog,
} from '../../../agent/cluster/volumes/csi/types.ts';
import { renewLeases } from '../../../manager/scheduling/volumes/node-calls.ts';
import { createAction, updateAction } from '../../../manager/store/tables.ts';
import { sleep } from '../../../shared/clock.ts';
import { AssignedVolume } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import { VolumeClaim } from '../../../shared/gen/shoal/v1/objects.ts';
import { ClaimState } from '../../../shared/gen/shoal/v1/storage.ts';
import { silentLog } from '../../../shared/log.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { type StoreFixture, storeFixture } from '../../support/store.ts';

const EVENTS = 25;
const NEVER = new AbortController().signal;

class SimulatedNode {
  readonly violations = new Set<string>();
  readonly volumes: CsiVolumes;
  /** False while the managers are unreachable. */
  isConnected = true;
  /** False while the node receives no assignments, which a node notices only after a timeout. */
  hasSession = true;
  mount: { state: MountState; device: string } | undefined;
  /** The device that each running container has mounted. */
  readonly containers = new Map<string, string | undefined>();
  problem = '';
  #lease: { deadlineMs: number; isExpired: boolean } | undefined;
  #counter = 0;
  readonly #cluster: StoreFixture;
  readonly #random: SeededRandom;

  constructor(cluster: StoreFixture, random: SeededRandom, Backend: typeof CsiVolumes) {
    [this.#cluster, this.#random] = [cluster, random];
    this.volumes = new Backend(this.#deps(), new Map());
  }

  get claim(): VolumeClaim {
    return this.#cluster.store.get('claim', 'v/n') as VolumeClaim;
  }

  check(holds: boolean, violation: string): void {
    if (!holds) this.violations.add(violation);
  }

  async run(seconds: number): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      if (this.isConnected && this.hasSession) {
        const claim = { ...this.claim, problem: this.problem };
        this.volumes.assign([AssignedVolume.fromPartial({ volume: { id: 'v' }, claim })]);
      }
      await this.#cluster.clock.advance(1_000);
      if (this.#lease === undefined || this.#leaseState() !== 'expired') continue;
      this.#lease.isExpired = true;
      for (const id of this.containers.keys()) this.stopTask(id);
      this.mount = undefined;
    }
  }

  async startTask(): Promise<void> {
    const id = `c${++this.#counter}`;
    await this.volumes.verify('v', id);
    if (!('path' in this.volumes.mountpoint('v'))) return;
    this.check(this.mount?.state === 'mounted', 'a task got a lost mount');
    this.volumes.hold('v', id);
    this.containers.set(id, this.mount?.device);
  }

  stopTask(id: string): void {
    this.containers.delete(id);
    void this.volumes.release(id);
  }

  #leaseState(): ReturnType<Watchdog['state']> {
    if (this.#lease === undefined) return 'none';
    const { isExpired, deadlineMs } = this.#lease;
    return isExpired || deadlineMs <= this.#cluster.clock.monotonicMs() ? 'expired' : 'armed';
  }

  #reachManager(): void {
    if (!this.isConnected) throw new Error('no manager is reachable');
  }

  #deps(): CsiVolumeDeps {
    const { clock, store } = this.#cluster;
    const ignore = () => undefined;
    // The claim can change while the driver is working.
    const unpublish = async () => {
      await sleep(clock, Math.floor(this.#random.next() ** 2 * 8_000));
      this.mount = undefined;
    };
    const unmount = async () => {
      this.check(this.containers.size === 0, 'unstaged under a running container');
      await unpublish();
    };
    const consensus = { readBarrier: async () => store.index };
    return {
      mounter: {
        pathsOf: () => ({ staging: '/staged', target: '/published' }),
        deviceOf: async () => this.mount?.device,
        stateOf: async () => this.mount?.state ?? 'unpublished',
        isWriteDisabled: async () => false,
        mount: async ({ generation }) => {
          const { claim } = this;
          const isAttached =
            claim.state === ClaimState.PUBLISHED && claim.generation === generation;
          this.check(isAttached, 'mounted without an attachment');
          this.check(
            claim.leaseMs === 0 || this.#leaseState() === 'armed',
            'mounted without a lease',
          );
          const device = this.#random.next() < 0.5 ? 'disk' : `fuse${++this.#counter}`;
          this.mount ??= { state: 'mounted', device };
        },
        unpublish,
        unmount,
        unmountWithoutDriver: unmount,
        expand: async () => undefined,
        usage: async () => undefined,
      },
      watchdog: {
        uptimeMs: () => clock.monotonicMs(),
        state: () => this.#leaseState(),
        arm: async (_id, _paths, deadlineMs) => {
          if (this.#lease?.isExpired) throw new Error('the lease has expired');
          this.#lease = { deadlineMs, isExpired: false };
        },
        renew: (_id, deadlineMs) => {
          if (this.#leaseState() === 'armed') this.#lease = { deadlineMs, isExpired: false };
        },
        disarm: async () => {
          this.#lease = undefined;
        },
        addUser: ignore,
        removeUser: ignore,
        close: async () => undefined,
      },
      save: async () => undefined,
      containersUsing: async () => [...this.containers.keys()],
      kill: async (id) => this.stopTask(id),
      report: async ({ result }) => {
        this.#reachManager();
        if (result?.$case === 'problem') this.problem = result.value;
      },
      renewLeases: async () => {
        this.#reachManager();
        return renewLeases({ store, consensus }, 'n', NEVER);
      },
      onChange: ignore,
      clock,
      log: silentLog,
    };
  }
}

/** Returns the invariants that the history violates. With an even seed, the volume has a lease. */
export async function runLostMounts(seed: number, Backend: typeof CsiVolumes): Promise<string[]> {
  const cluster = await storeFixture({}, { seed });
  const random = new SeededRandom(seed);
  const first = VolumeClaim.fromPartial({
    id: 'v/n',
    volumeId: 'v',
    nodeId: 'n',
    state: ClaimState.PUBLISHED,
    generation: 1,
    leaseMs: seed % 2 === 0 ? 10_000 : 0,
  });
  await cluster.writer.write([createAction('claim', first)]);
  const node = new SimulatedNode(cluster, random, Backend);
  const change = (fields: Partial<VolumeClaim>) =>
    cluster.writer.write([updateAction('claim', { ...node.claim, ...fields })]);
  const setState = (state: MountState) => {
    if (node.mount !== undefined && node.mount.state !== 'dead') node.mount.state = state;
  };
  const heal = async () => {
    [node.isConnected, node.hasSession] = [true, true];
    setState('mounted');
    const { state, generation } = node.claim;
    if (state !== ClaimState.PUBLISHED)
      await change({ state: ClaimState.PUBLISHED, generation: generation + 1 });
  };
  const unmount = () => {
    node.mount = undefined;
  };
  const events: (() => unknown)[] = [
    heal,
    heal,
    unmount,
    unmount,
    () => setState('dead'),
    () => setState('unresponsive'),
    () => node.startTask(),
    () => node.startTask(),
    () => {
      node.isConnected = false;
    },
    () => {
      node.hasSession = false;
      return change({ state: ClaimState.PENDING_CONTROLLER_UNPUBLISH });
    },
  ];
  for (let event = 0; event < EVENTS; event++) {
    await events[Math.floor(random.next() * events.length)]?.();
    await node.run(Math.floor(random.next() ** 2 * 15));
  }
  await heal();
  await node.run(50);
  await node.startTask();
  const devices = [...node.containers.values()];
  node.check(devices.length > 0 && node.problem === '', 'the volume did not recover');
  node.check(
    devices.every((device) => device === node.mount?.device),
    'a container kept an old mount',
  );
  setState('unresponsive');
  await node.run(12);
  node.check(node.problem !== '', 'a fault was not reported');
  await node.volumes.close();
  return [...node.violations];
}
