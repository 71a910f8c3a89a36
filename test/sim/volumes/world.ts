// Runs the leader's loops against models of a CSI driver and of three hosts, and checks the invariants after each step.

import { isSingleNode, sharingOf, writesTo } from '../../../manager/model/volumes/claims.ts';
import { Store } from '../../../manager/store/store.ts';
import { createAction, updateAction } from '../../../manager/store/tables.ts';
import type { TableName, Tables, Writer } from '../../../manager/store/types.ts';
import { StoreWriter } from '../../../manager/store/writer.ts';
import { ShoalError } from '../../../shared/errors.ts';
import { Node, NodeState, type Task, Volume } from '../../../shared/gen/shoal/v1/objects.ts';
import { VolumeSpec } from '../../../shared/gen/shoal/v1/storage.ts';
import { type Log, silentLog } from '../../../shared/log.ts';
import { isPreStart } from '../../../shared/model/service/pre-start.ts';
import { FEATURES } from '../../../shared/version-gates/table.ts';
import { settle } from '../../support/manual-clock.ts';
import {
  clusterFixture,
  nodeFixture,
  serviceFixture,
  taskSpecFixture,
} from '../../support/objects.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { InMemoryConsensus, type StoreFixture, storeFixture } from '../../support/store.ts';
import { Driver } from './driver.ts';
import { Host } from './host.ts';
import * as production from './loops.ts';

export type Loops = typeof production;
export type Backup = Readonly<{ index: number; chunks: readonly Uint8Array[] }>;
export const NODES = ['n0', 'n1', 'n2'] as const;
const STEP_MS = 1000;
/** A restore takes longer than a call of the previous leader can be in flight. */
const RESTORE_MS = 33_000;
const CAPABILITIES = ['CREATE_DELETE_VOLUME', 'PUBLISH_UNPUBLISH_VOLUME'];

/** Detaching a `disk` volume cuts the node off. A node can write to an `nfs` volume for as long as it is mounted. */
function nodeWithDrivers(id: string): Node {
  const node = nodeFixture({ id });
  const topology = { segments: { zone: id === 'n0' ? 'a' : 'b' } };
  const csi = [
    {
      name: 'disk',
      fencesByDetach: true,
      capabilities: [...CAPABILITIES, 'EXPAND_VOLUME', 'CREATE_DELETE_SNAPSHOT'],
      node: { nodeId: id, topology, maxVolumes: 2 },
    },
    { name: 'nfs', capabilities: CAPABILITIES, node: { nodeId: id, topology } },
  ].map((driver) => ({ ...driver, controller: true }));
  const description = { ...node.description, hostname: id, features: [...FEATURES] };
  return Node.fromPartial({ ...node, description: { ...description, storage: { csi } } });
}

export class World {
  store: Store;
  writer: Writer;
  readonly clock: StoreFixture['clock'];
  readonly consensus = { readBarrier: async () => this.store.index };
  readonly random: SeededRandom;
  readonly loops: Loops;
  readonly driver = new Driver(this);
  readonly violations: string[] = [];
  hasFaults = false;
  readonly #hosts = new Map<string, Host>(NODES.map((id) => [id, new Host(this, id)]));
  #leader = new AbortController();
  #ended: Promise<unknown> = Promise.resolve();

  private constructor({ store, writer, clock }: StoreFixture, seed: number, loops: Loops) {
    [this.store, this.writer, this.clock, this.loops] = [store, writer, clock, loops];
    this.random = new SeededRandom(seed);
  }

  static async start(seed = 1, loops: Loops = production): Promise<World> {
    const objects = { cluster: [clusterFixture()], node: NODES.map(nodeWithDrivers) };
    const world = new World(await storeFixture(objects, { seed }), seed, loops);
    await world.changeLeader();
    return world;
  }

  host(id: string): Host {
    return this.#hosts.get(id) as Host;
  }

  fault(chance: number): boolean {
    return this.hasFaults && this.random.next() < chance;
  }

  check(holds: boolean, violation: string): void {
    if (!holds) this.violations.push(violation);
  }

  async stop(): Promise<void> {
    this.#leader.abort(new Error('no longer the leader'));
    await this.#ended;
  }

  /** Replaces the leader. The old leader's calls still reach the driver. */
  async changeLeader(): Promise<void> {
    this.#leader.abort(new Error('no longer the leader'));
    this.#leader = new AbortController();
    const { signal } = this.#leader;
    const writer: Writer = {
      write: async (actions) => {
        if (signal.aborted || this.fault(0.05)) throw new ShoalError('unavailable', 'no quorum');
        const index = await this.writer.write(actions);
        if (this.fault(0.05)) throw new ShoalError('unknown-outcome', 'the answer was lost');
        return index;
      },
    };
    const { store, clock, random, loops, driver } = this;
    const log: Log = { ...silentLog, error: (text) => this.check(false, text), with: () => log };
    const deps = { store, writer, clock, random, log, controller: driver.controller };
    await settle();
    const runs = [loops.runAllocator, loops.runOrchestrator, loops.runScheduler, loops.runVolumes];
    this.#ended = Promise.all(runs.map((run) => run(deps, signal)));
  }

  backup(): Backup {
    return { index: this.store.index, chunks: [...this.store.snapshot()] };
  }

  /** Replaces the managers' state by an earlier one. The hosts and the driver keep theirs. */
  async restore({ index, chunks }: Backup): Promise<void> {
    const { clock, random, driver } = this;
    await this.stop();
    await clock.advance(RESTORE_MS);
    const store = new Store({});
    store.restore(index, chunks);
    const consensus = new InMemoryConsensus(store, { commitIndex: index, appliedIndex: index });
    [this.store, this.writer] = [store, new StoreWriter({ consensus, store, clock, random })];
    await this.writer.write(this.loops.distrustActions(store, clock.now()));
    for (const id of NODES) await this.connect(id, this.host(id).isConnected);
    // The operator deletes the snapshots that were taken after the backup.
    const known = [...store.all('volume')].flatMap(({ snapshots }) => snapshots);
    for (const id of driver.snapshots) {
      if (!known.some((one) => one.id === id && one.createStarted)) driver.snapshots.delete(id);
    }
    await this.changeLeader();
  }

  async change<K extends TableName>(table: K, id: string, edit: (now: Tables[K]) => Tables[K]) {
    await settle();
    const now = this.store.get(table, id);
    if (now !== undefined) await this.writer.write([updateAction(table, edit(now))]);
  }

  /** Disconnects or reconnects a node's agent. */
  async connect(id: string, isConnected: boolean): Promise<void> {
    this.host(id).isConnected = isConnected;
    const status = {
      state: isConnected ? NodeState.READY : NodeState.DOWN,
      message: '',
      address: '',
    };
    await this.change('node', id, (node) => ({ ...node, status }));
  }

  async addVolume(name: string, spec: Parameters<typeof VolumeSpec.fromPartial>[0]): Promise<void> {
    const volume = Volume.fromPartial({
      id: name,
      spec: VolumeSpec.fromPartial({ ...spec, name }),
    });
    await this.writer.write([createAction('volume', volume)]);
  }

  /** Adds a service that updates in the order start-first. */
  async addService(name: string, source: string, replicas = 1): Promise<void> {
    const mounts = [{ type: 'cluster', source, target: '/data' }];
    const service = serviceFixture({
      id: name,
      specVersion: 1,
      spec: {
        name,
        mode: { $case: 'replicated', value: { replicas } },
        update: { order: 'start-first', parallelism: 1, failureAction: 'continue' },
        task: taskSpecFixture({ container: { image: 'db:1', mounts } }),
      },
    });
    await this.writer.write([createAction('service', service)]);
  }

  async forceUpdate(id: string): Promise<void> {
    await this.change('service', id, (now) => {
      const task = now.spec?.task && { ...now.spec.task, forceUpdate: now.specVersion };
      return { ...now, specVersion: now.specVersion + 1, spec: now.spec && { ...now.spec, task } };
    });
  }

  /** Returns the service's containers on connected hosts. */
  running(serviceId: string): Task[] {
    return [...this.#hosts.values()]
      .flatMap((host) => (host.isConnected ? [...host.containers.values()] : []))
      .filter((task) => task.serviceId === serviceId);
  }

  async run(seconds: number, isDone = () => false): Promise<void> {
    for (let step = 0; step < seconds && !isDone(); step++) {
      await this.clock.advance(STEP_MS);
      for (const host of this.#hosts.values()) {
        await host.step();
        this.#checkWriters();
      }
    }
  }

  #checkWriters(): void {
    for (const volume of this.store.all('volume')) {
      const { id, spec } = volume;
      const hosts = NODES.filter(
        (nodeId) => spec?.driver !== 'disk' || this.driver.volumes.get(id)?.has(nodeId),
      ).map((nodeId) => this.host(nodeId));
      const mounts = hosts.filter((host) => host.mounts.has(id));
      const writers = hosts.flatMap((host) =>
        [...host.containers.values()].filter((task) => writesTo(task, id)),
      );
      // A `pre_start` step counts as one writer with a replica of its service on the same node.
      const [steps, replicas] = [
        writers.filter(isPreStart),
        writers.filter((task) => !isPreStart(task)),
      ];
      const places = new Set(writers.map(({ serviceId, nodeId }) => `${serviceId}/${nodeId}`));
      const isSingle = steps.length <= 1 && replicas.length <= 1 && places.size <= 1;
      this.check(isSingle || sharingOf(volume) === 'all', 'two writers');
      this.check(mounts.length <= 1 || !isSingleNode(volume), 'mounted on two nodes');
    }
  }
}
