// Runs the leader's loops against three model hosts. The main invariant is that a task only writes to a copy that has
// every acknowledged write.
import { changeVolumeLocation } from '../../../manager/api/control/volumes/volume-locations.ts';
import { createAction, updateAction } from '../../../manager/store/tables.ts';
import type { TableName, Tables, Writer } from '../../../manager/store/types.ts';
import { sleep } from '../../../shared/clock.ts';
import { ShoalError } from '../../../shared/errors.ts';
import { ChangeVolumeLocationRequest } from '../../../shared/gen/shoal/v1/locations.ts';
import {
  Node,
  NodeAvailability,
  NodeState,
  type ServiceSpec,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { type Log, silentLog } from '../../../shared/log.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { FEATURES } from '../../../shared/version-gates/table.ts';
import { settle } from '../../support/manual-clock.ts';
import {
  clusterFixture,
  nodeFixture,
  serviceFixture,
  taskSpecFixture,
} from '../../support/objects.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { type StoreFixture, storeFixture } from '../../support/store.ts';
import { modelCopier } from './copier.ts';
import { type Copy, Host } from './host.ts';
import * as production from './loops.ts';

export type Loops = typeof production;
export type ServiceOptions = Readonly<{
  volumes?: readonly string[];
  labels?: Readonly<Record<string, string>>;
  replicas?: number;
  task?: Parameters<typeof taskSpecFixture>[0];
  order?: string;
}>;

export const NODES = ['n0', 'n1', 'n2'] as const;
const STEP_MS = 250;
const COMMIT_MS = 5;
/** The time that the managers take to notice that a node is down. */
const DETECTION_MS = 1000;

export class World {
  readonly store: StoreFixture['store'];
  readonly writer: Writer;
  readonly clock: StoreFixture['clock'];
  readonly random: SeededRandom;
  readonly violations = new Set<string>();
  /** The number of acknowledged writes, by volume name. */
  readonly acknowledged = new Map<string, number>();
  readonly firstPasses: Readonly<{ volume: string; users: readonly string[] }>[] = [];
  hasFaults = false;
  /** Called before and after each call to a node and each write of a record. */
  reached: (point: string) => void = () => undefined;
  readonly #loops: Loops;
  readonly #hosts = new Map<string, Host>(NODES.map((id) => [id, new Host(this, id)]));
  #leader = new AbortController();
  readonly #runs: Promise<unknown>[] = [];

  private constructor({ store, writer, clock }: StoreFixture, seed: number, loops: Loops) {
    [this.store, this.writer, this.clock, this.#loops] = [store, writer, clock, loops];
    this.random = new SeededRandom(seed);
  }

  static async start(seed = 1, loops: Loops = production): Promise<World> {
    const node = NODES.map((id) => {
      const base = nodeFixture({ id });
      const description = { ...base.description, hostname: id, features: [...FEATURES] };
      return Node.fromPartial({ ...base, description });
    });
    const world = new World(
      await storeFixture({ cluster: [clusterFixture()], node }, { seed }),
      seed,
      loops,
    );
    world.changeLeader();
    return world;
  }

  host(id: string): Host {
    return this.#hosts.get(id) as Host;
  }

  fault(chance: number): boolean {
    return this.hasFaults && this.random.next() < chance;
  }

  write(volume: string, copy: Copy | undefined): void {
    const acknowledged = this.acknowledged.get(volume) ?? 0;
    if (copy?.writes !== acknowledged) this.violations.add(`volume ${volume} has lost writes`);
    if (copy?.movedTo) this.violations.add(`an outdated copy of ${volume} is in use`);
    if (copy !== undefined) this.acknowledged.set(volume, ++copy.writes);
  }

  /** Replaces the leader. A write that the old leader has proposed can still be committed. */
  changeLeader(): void {
    this.#leader.abort(new Error('no longer the leader'));
    this.#leader = new AbortController();
    const { signal } = this.#leader;
    const { store, clock, random } = this;
    const writer: Writer = {
      write: async (actions) => {
        const isRecord = actions.some(({ action }) => action?.$case === 'require');
        if (isRecord) this.reached('before write');
        if (signal.aborted || this.fault(0.03)) throw new ShoalError('unavailable', 'no quorum');
        await sleep(clock, this.fault(0.1) ? 60 * COMMIT_MS : COMMIT_MS);
        const index = await this.writer.write(actions);
        if (isRecord) this.reached('after write');
        if (this.fault(0.03)) throw new ShoalError('unknown-outcome', 'the answer was lost');
        return index;
      },
    };
    const log: Log = {
      ...silentLog,
      error: (text, fields) => this.violations.add(`${text} ${JSON.stringify(fields)}`),
      with: () => log,
    };
    const deps = { store, writer, clock, random, log, copier: modelCopier(this) };
    const { runAllocator, runOrchestrator, runScheduler, runLocalVolumes } = this.#loops;
    const loops = [runAllocator, runOrchestrator, runScheduler, runLocalVolumes];
    this.#runs.push(settle().then(() => Promise.all(loops.map((run) => run(deps, signal)))));
  }

  async stop(): Promise<void> {
    this.#leader.abort(new Error('no longer the leader'));
    await this.clock.advance(1000);
    await Promise.all(this.#runs);
  }

  /** Cuts a host off. A crash also ends its containers, whereas they keep writing in a partition. */
  fail(id: string, how: 'crash' | 'partition'): void {
    const host = this.host(id);
    host.isReachable = false;
    if (how === 'crash') host.containers.clear();
    this.clock.after(DETECTION_MS, () => void this.#reportState(id));
  }

  async recover(id: string): Promise<void> {
    this.host(id).isReachable = true;
    await this.#reportState(id);
  }

  #reportState(id: string): Promise<void> {
    return this.change('node', id, (node) => {
      const state = this.host(id).isReachable ? NodeState.READY : NodeState.DOWN;
      return { ...node, status: { state, message: '', address: '' } };
    });
  }

  async change<K extends TableName>(table: K, id: string, edit: (now: Tables[K]) => Tables[K]) {
    for (let tries = 1; ; tries++) {
      await settle();
      try {
        await this.writer.write([
          updateAction(table, edit(this.store.get(table, id) as Tables[K])),
        ]);
        return;
      } catch (error) {
        if (tries === 5) throw error;
      }
    }
  }

  /** Drains a node with a deadline that has already passed. */
  drain(id: string, keepVolumes = false): Promise<void> {
    return this.#setSpec(id, {
      availability: NodeAvailability.DRAIN,
      drainUntilMs: 1,
      keepVolumes,
    });
  }

  activate(id: string): Promise<void> {
    return this.#setSpec(id, { availability: NodeAvailability.ACTIVE });
  }

  #setSpec(id: string, spec: Partial<Node['spec']>): Promise<void> {
    return this.change('node', id, (node) => Node.fromPartial({ ...node, spec }));
  }

  async addService(name: string, options: ServiceOptions): Promise<void> {
    const { volumes = [], labels = {}, replicas = 1, task, order } = options;
    const mounts = volumes.map((source) => ({ type: 'volume', source, target: `/${source}` }));
    const service = serviceFixture({
      id: `${name}-${this.store.index}`,
      specVersion: 1,
      spec: {
        name,
        labels,
        mode: { $case: 'replicated', value: { replicas } },
        ...(order && { update: { order, parallelism: 1 } }),
        task: taskSpecFixture({ ...task, container: { image: 'db:1', mounts } }),
      },
    });
    await this.writer.write([createAction('service', service)]);
  }

  async update(name: string, edit: (spec: ServiceSpec) => ServiceSpec): Promise<void> {
    await this.change('service', this.idOf(name), (now) => ({
      ...now,
      specVersion: now.specVersion + 1,
      spec: edit(now.spec as ServiceSpec),
    }));
  }

  request(action: string, volume: string, node = '') {
    const request = ChangeVolumeLocationRequest.fromPartial({ action, volume, node });
    return changeVolumeLocation(this, request);
  }

  idOf(service: string): string {
    return this.store.byName('service', service)?.id ?? '';
  }

  /** Returns the nodes on which a service runs, in the order of its slots. */
  nodesOf(service: string): string[] {
    return [...this.#hosts.values()]
      .flatMap((host) => (host.isReachable ? [...host.containers.values()] : []))
      .filter(({ serviceName }) => serviceName === service)
      .sort((a, b) => a.slot - b.slot)
      .map(({ nodeId }) => nodeId);
  }

  /** Returns why a service's task is pending. */
  reasonOf(service: string): string {
    const tasks = [...this.store.tasksOfService(this.idOf(service))];
    return tasks.find((task) => isWanted(task.desiredState))?.status?.err ?? '';
  }

  async run(seconds: number, isDone = () => false): Promise<void> {
    for (let ms = 0; ms < seconds * 1000 && !isDone(); ms += STEP_MS) {
      await this.clock.advance(STEP_MS);
      const reports = [...this.#hosts.values()].flatMap((host) => host.step());
      if (reports.length > 0) await this.writer.write(reports);
    }
  }
}
