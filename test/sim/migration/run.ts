import { unsupportedFeatureInUse } from '../../../manager/model/version-gates.ts';
import { Store } from '../../../manager/store/store.ts';
import { createAction, updateAction } from '../../../manager/store/tables.ts';
import { NodeRole } from '../../../shared/gen/shoal/v1/objects.ts';
import { newId } from '../../../shared/ids.ts';
import { CURRENT_FORMAT } from '../../../shared/migrations/format.ts';
import { nodeFixture } from '../../support/objects.ts';
import { applyDirect } from '../../support/store.ts';
import { type Breach, World } from '../cluster/world.ts';
import * as production from './code.ts';
import { type Code, leaderOf, Manager } from './manager.ts';
import { Oracle } from './oracle.ts';
import { ignoreRefusal, Workload } from './workload.ts';

/** Time without faults in which the migration must be committed. It covers a retry of the leader's loop. */
const SETTLE_WITHIN_MS = 120_000;

export type MigrationResult = Readonly<{
  seed: number;
  breach: Breach | undefined;
  counts: Readonly<Record<string, number>>;
  journal: readonly string[];
}>;

/** Upgrades the managers of a cluster one at a time, under writes and faults. */
export async function runUpgrade(seed: number, code: Code = production): Promise<MigrationResult> {
  const world = new World(seed);
  const upgrade = new Upgrade(world, code);
  await upgrade.createCluster();
  await upgrade.run();
  await upgrade.settle();
  return { seed, breach: world.breach, counts: world.counts, journal: world.journal };
}

/** Formats the violation, the last `lines` journal entries, and the command to repeat the run. */
export function report({ seed, breach, journal }: MigrationResult, lines = 40): string {
  if (breach === undefined) return `seed ${seed} passed`;
  return [
    `seed ${seed} FAILED: ${breach.rule}: ${breach.subject}: ${breach.detail}`,
    ...journal.slice(-lines),
    `again: npm run sim -- --migration --from ${seed} --seeds 1`,
  ].join('\n');
}

class Upgrade {
  readonly #world: World;
  readonly #oracle: Oracle;
  readonly #workload: Workload;
  /** The initial managers, and then `#worker`. */
  readonly #managers: Manager[] = [];
  /** A worker of the previous release. It can be promoted at the worst moment, and is upgraded last. */
  readonly #worker: Manager;
  #isPromoted = false;
  /** The leader's process that is handling the worker's join. */
  #joiningAt: Readonly<{ isAlive: boolean }> | undefined;
  #hasFaults = true;

  constructor(world: World, code: Code) {
    this.#world = world;
    this.#oracle = new Oracle(world);
    const managers = this.#managers;
    this.#workload = new Workload(world, managers);
    const onMigrating = (delayMs: number) => this.#disturbMigration(delayMs);
    const deps = { world, code, oracle: this.#oracle, managers, onMigrating };
    const create = (nodeId: string) => {
      const [raftId, address] = [newId(world.random), `${nodeId}:2377`];
      return new Manager({ raftId, nodeId, address, raftAddress: `${nodeId}:7946` }, deps);
    };
    const length = world.random.pick([1, 3, 3, 3, 5]);
    this.#worker = create('w');
    managers.push(...Array.from({ length }, (_, i) => create(`m${i + 1}`)), this.#worker);
  }

  async createCluster(): Promise<void> {
    const store = new Store({ migrations: [] });
    const nodes = this.#managers.map(({ host: id, features }) => {
      const role = id === this.#worker.host ? NodeRole.WORKER : NodeRole.MANAGER;
      return createAction('node', nodeFixture({ id, spec: { role }, description: { features } }));
    });
    applyDirect(store, [...nodes, ...Workload.initial()]);
    const initial = this.#managers.slice(0, -1);
    for (const [i, manager] of initial.entries()) {
      const { member } = manager;
      const members = initial.slice(0, i).map((one) => one.member);
      if (i === 0) manager.start({ kind: 'bootstrap', member, state: [...store.snapshot()] });
      else {
        manager.start({ kind: 'join', member, members });
        const added = leaderOf(initial)?.running?.consensus.addMember(member);
        this.#world.watch(manager.host, added ?? Promise.reject(new Error('there is no leader')));
      }
      await this.#world.run(4_000);
    }
  }

  async run(): Promise<void> {
    const { random } = this.#world;
    for (const manager of [...random.shuffled(this.#managers.slice(0, -1)), this.#worker]) {
      await this.#work(random.between(1_000, 8_000));
      this.#stop(manager, 'is upgraded');
      manager.isUpgraded = true;
    }
    await this.#work(random.between(3_000, 10_000));
  }

  /** Ends the faults, and checks that every manager ends with the same migrated state. */
  async settle(): Promise<void> {
    const world = this.#world;
    this.#hasFaults = false;
    world.network.mendAll();
    const stores = () =>
      this.#managers.filter((one) => one.hasJoined).map(({ running }) => running?.store);
    const isMigrated = () =>
      stores().every((store) => store?.format === CURRENT_FORMAT && store.index > 0);
    for (let ms = 0; ms < SETTLE_WITHIN_MS && !isMigrated(); ms += 1_000) await this.#work(1_000);
    await this.#work(3_000);
    await world.run(15_000);
    if (!isMigrated()) world.fail('the migration is committed', 'cluster', 'the time is up');
    const lastIndex = Math.max(...stores().map((store) => store?.index ?? 0));
    for (const { host, running } of this.#managers) {
      if (running === undefined) continue;
      if (running.store.index < lastIndex) world.fail('replicas are equal', host, 'it lags behind');
      this.#workload.check(host, running.store);
    }
    this.#oracle.checkKept(this.#managers);
  }

  async #work(durationMs: number): Promise<void> {
    const { random, clock } = this.#world;
    const untilMs = clock.monotonicMs() + durationMs;
    while (clock.monotonicMs() < untilMs && this.#world.breach === undefined) {
      this.#workload.write();
      if (random.chance(0.3)) this.#announce();
      if (this.#isPromoted && !this.#worker.hasJoined) this.#join();
      if (random.chance(0.04)) this.#fault();
      await this.#world.run(random.between(0, 300));
    }
  }

  #fault(): void {
    if (!this.#hasFaults) return;
    const { random, network, clock } = this.#world;
    const leader = leaderOf(this.#managers);
    const kind = random.pick(['leader', 'leader', 'one', 'power', 'partition']);
    if (kind === 'power') for (const one of this.#managers) this.#stop(one, 'loses power');
    else if (kind === 'one' || leader === undefined)
      this.#stop(random.pick(this.#managers), 'crashes');
    else if (kind === 'leader') this.#stop(leader, 'is killed as the leader');
    else {
      const alone = random.pick([leader, ...this.#managers]).host;
      this.#world.note(`${alone} is cut off`);
      network.partition(
        [alone],
        this.#managers.flatMap(({ host }) => (host === alone ? [] : host)),
      );
      clock.later(random.between(500, 6_000), () => network.mendAll());
    }
  }

  /** Stops a manager, and starts it again later. */
  #stop(manager: Manager, why: string): void {
    const { random, clock } = this.#world;
    if (manager.running === undefined) return;
    this.#world.note(`${manager.host} ${why}`);
    this.#world.count(`a manager ${why}`);
    manager.crash();
    clock.later(random.between(10, random.pick([500, 500, 6_000])), () => manager.start());
  }

  /** Aims writes, a fault and the promotion of the old worker at the moment of a migration. */
  #disturbMigration(delayMs: number): void {
    const { random, clock, network } = this.#world;
    const roundTripMs = 2 * network.faults.maxDelayMs;
    const near = (fromMs: number, toMs: number, action: () => void) =>
      clock.later(Math.max(0, delayMs + random.between(fromMs, toMs)), action);
    for (let i = 0; i < 3; i++) near(0, roundTripMs, () => this.#workload.write());
    if (random.chance(0.6)) near(-roundTripMs, 3 * roundTripMs, () => this.#fault());
    if (random.chance(0.4)) near(-2 * roundTripMs, roundTripMs / 2, () => this.#promote());
  }

  /** Stores the features of a node, as the leader does when the node's agent connects. */
  #announce(): void {
    const { store, writer } = leaderOf(this.#managers)?.running ?? {};
    for (const { host, features, running, hasJoined } of this.#managers) {
      const node = store?.get('node', host);
      if (!node?.description || !writer || (hasJoined && running === undefined)) continue;
      if (node.description.features.length === features.length) continue;
      const description = { ...node.description, features };
      const written = writer.write([updateAction('node', { ...node, description })]);
      this.#world.watch(host, written.catch(ignoreRefusal));
    }
  }

  #promote(): void {
    const { store, writer } = leaderOf(this.#managers)?.running ?? {};
    const node = store?.get('node', this.#worker.host);
    if (!store || !writer || !node?.spec || this.#isPromoted) return;
    if (unsupportedFeatureInUse(store, node.description?.features ?? []) !== undefined) return;
    this.#isPromoted = true;
    this.#world.note(`${node.id} is promoted`);
    const promoted = { ...node, spec: { ...node.spec, role: NodeRole.MANAGER } };
    const written = writer.write([updateAction('node', promoted)]);
    this.#world.watch(
      node.id,
      written.then(() => this.#join(), ignoreRefusal),
    );
  }

  #join(): void {
    const worker = this.#worker;
    const leader = leaderOf(this.#managers)?.running;
    if (leader === undefined || worker.hasJoined || this.#joiningAt?.isAlive) return;
    this.#joiningAt = leader.process;
    const joined = leader.members
      .join({ ...worker.member, raftId: '', features: worker.features })
      .then(({ raftId, members }) => {
        this.#world.note(`${worker.host} joins`);
        this.#world.count(`joins of ${worker.isUpgraded ? 'a new' : 'an old'} manager`);
        worker.member = { ...worker.member, raftId };
        worker.start({ kind: 'join', member: worker.member, members });
      }, ignoreRefusal)
      .finally(() => {
        this.#joiningAt = undefined;
      });
    this.#world.watch(worker.host, joined);
  }
}
