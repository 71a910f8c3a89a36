import assert from 'node:assert/strict';
import { NodeAvailability, ServiceSpec, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import {
  isCordoned,
  isInProgress,
  isOpen,
  type Phase,
  type PlanKind,
  phaseOf,
} from '../../../shared/maintenance/plan.ts';
import { taskSpecFixture } from '../../support/objects.ts';
import type { SimulatedHost } from './host.ts';
import {
  BATCH_SIZE,
  CATCH_UP_MS,
  NEW_VERSION,
  type Production,
  TIMEOUT_MS,
  World,
} from './world.ts';

export const PHASES: Readonly<Record<PlanKind, readonly Phase[]>> = {
  upgrade: ['downloading', 'downloaded', 'installing', 'verifying'],
  reboot: ['moving', 'stopping', 'rebooting', 'verifying'],
};

/** Each fault is injected shortly after a node enters a phase. */
export const FAULTS = {
  'the leader changes': (world) => world.loseLeader(),
  'its daemon crashes': (_, host) => host.restartDaemon(200, 1_000),
  'it dies': (_, host) => host.die(),
  'its programs fail': (_, host) => {
    host.isBroken = true;
  },
  'another manager dies': (world, host) =>
    world.hosts.find((other) => other.isManager && other !== host)?.die(),
  'the operator pauses': (world) => world.change({ action: 'pause' }),
  'the operator cancels': (world) => world.change({ action: 'cancel' }),
} satisfies Record<string, (world: World, host: SimulatedHost) => unknown>;

export type Scenario = Readonly<{
  kind: PlanKind;
  phase: Phase;
  fault: keyof typeof FAULTS;
  seed: number;
}>;

const MANAGERS = 3;
const WORKERS = { upgrade: 4, reboot: 1 };
/** A write of the leader can be delayed, so a plan cannot react to more recent events. */
const REACTION_MS = 3_000;
const MAX_FAULT_DELAY_TICKS = 6;
const OPERATOR_DELAY_MS = 5_000;

/** Runs one plan to its end with a fault, and throws if an invariant is violated. Returns the plan's final state. */
export async function runScenario(
  { kind, phase, fault, seed }: Scenario,
  production?: Production,
): Promise<string> {
  const options = {
    seed,
    managers: MANAGERS,
    workers: WORKERS[kind],
    hasWriteFaults: seed % 2 === 0,
  };
  const world = await World.start({ ...options, ...(production && { production }) });
  try {
    const observer = new Observer(world, kind, await createWorkload(world));
    const victim = world.hosts[
      Math.floor(world.random.next() * world.hosts.length)
    ] as SimulatedHost;
    let [isInjected, idleSinceMs] = [false, world.nowMs];
    let delayTicks = Math.floor(world.random.next() * MAX_FAULT_DELAY_TICKS);
    await world.start(kind);
    for (const endMs = world.nowMs + 400_000; isOpen(world.plan); await world.tick()) {
      observer.check();
      assert(world.nowMs < endMs, `the plan does not end: ${world.describe()}`);
      if (!isInjected && observer.hasReached(victim, phase) && delayTicks-- <= 0) {
        isInjected = true;
        await FAULTS[fault](world, victim);
      }
      // The operator repairs all hosts and resumes, once the plan has come to rest or the quorum is lost.
      const { state } = world.plan ?? {};
      const isBusy = world.hosts.some((host) => isInProgress(world.node(host).maintenance));
      if (world.leader && state !== 'stopped' && (state !== 'paused' || isBusy))
        idleSinceMs = world.nowMs;
      if (world.nowMs - idleSinceMs < OPERATOR_DELAY_MS + (world.leader ? 0 : TIMEOUT_MS)) continue;
      for (const host of world.hosts) host.repair();
      await world.run(2_000);
      if (world.plan?.state === 'stopped' || world.plan?.state === 'paused')
        await world.change({ action: 'resume' });
      idleSinceMs = world.nowMs;
    }
    assert(isInjected, `the fault was not injected: ${world.describe()}`);
    await observer.checkEnd();
    return world.plan?.state ?? '';
  } finally {
    await world.close();
  }
}

type Workload = Readonly<{
  counts: ReadonlyMap<string, number>;
  web: string;
  withData: readonly string[];
}>;

async function createWorkload(world: World): Promise<Workload> {
  const mounting = (type: string, source: string) => ({
    task: taskSpecFixture({
      container: { image: 'db:1', mounts: [{ type, source, target: '/data' }] },
    }),
  });
  const { update } = ServiceSpec.fromPartial({ update: { order: 'start-first', parallelism: 1 } });
  const all = world.hosts.length;
  const [web = '', db = '', files = '', logs = ''] = await Promise.all([
    world.createService('web', 4, { update }),
    world.createService('db', 1, mounting('volume', 'db')),
    world.createService('files', 1, mounting('bind', '/srv')),
    world.createService('logs', all, { mode: { $case: 'global', value: {} } }),
  ]);
  const counts = new Map([
    [web, 4],
    [db, 1],
    [files, 1],
    [logs, all],
  ]);
  await world.until('the services', () =>
    [...counts].every(([id, count]) => world.ready(id).length === count),
  );
  await world.addVolume(world.hosts[MANAGERS] as SimulatedHost, world.hosts[0] as SimulatedHost);
  return { counts, web, withData: [db, files] };
}

/** Compares the plan's decisions with the true state of the hosts. */
class Observer {
  readonly #world: World;
  readonly #kind: PlanKind;
  readonly #workload: Workload;
  readonly #homes: ReadonlyMap<string, string | undefined>;
  readonly #firstTasks: string[];
  readonly #reached = new Set<string>();
  readonly #violations: string[] = [];
  #state = 'running';
  /** True once a host has died outside of its reboot. Services then lose tasks regardless of the plan. */
  #hasOutage = false;

  constructor(world: World, kind: PlanKind, workload: Workload) {
    this.#world = world;
    this.#kind = kind;
    this.#workload = workload;
    this.#homes = new Map(workload.withData.map((id) => [id, world.ready(id)[0]?.nodeId]));
    this.#firstTasks = this.#taskIds();
    world.onDown = (host) =>
      this.#expect(host.hasDied, `${host.id} is marked as down for its restart`);
    world.onPowerOff = (host) => {
      if (host.isDead) this.#hasOutage = true;
      else this.#onReboot(host);
    };
    world.store.onCommit(({ changes }) => {
      for (const { table, object, previous } of changes) {
        if (table !== 'node' || object.maintenance?.phase === previous?.maintenance?.phase)
          continue;
        this.#onPhase(world.host(object.id), phaseOf(object.maintenance));
      }
      this.#state = world.plan?.state ?? '';
    });
  }

  hasReached({ id }: SimulatedHost, phase: Phase): boolean {
    return this.#reached.has(`${id} ${phase}`);
  }

  check(): void {
    const world = this.#world;
    if (!this.#hasOutage) {
      this.#expect(world.ready(this.#workload.web).length >= 4, 'web has lost capacity');
      for (const [id, home] of this.#homes)
        this.#expect(
          world.cluster.running(id).every(({ nodeId }) => nodeId === home),
          'a task has left its data',
        );
    }
    assert.deepEqual(this.#violations, [], `${this.#violations[0]}: ${world.describe()}`);
  }

  async checkEnd(): Promise<void> {
    const world = this.#world;
    for (const host of world.hosts) {
      const node = world.node(host);
      const phase = phaseOf(node.maintenance);
      this.#expect(!isInProgress(node.maintenance), `${host.id} is left in maintenance`);
      this.#expect(node.spec?.availability === NodeAvailability.ACTIVE, `${host.id} is not active`);
      this.#expect(host.reboots <= 1, `${host.id} has rebooted twice`);
      this.#expect(
        host.hasDied || new Set(host.installs).size === host.installs.length,
        'an order ran twice',
      );
      const isOver = phase === 'done' || host.hasDied;
      this.#expect(world.plan?.state === 'cancelled' || isOver, `${host.id} was left out`);
      host.repair();
    }
    // A host that is still restarting would now miss its deadline.
    if (world.hosts.some(({ follower }) => follower === undefined)) await world.run(6_000);
    this.check();
    const { counts } = this.#workload;
    await world.until('the services', () =>
      [...counts].every(([id, count]) => world.ready(id).length === count),
    );
    if (this.#kind === 'upgrade' && !this.#hasOutage)
      this.#expect(
        this.#taskIds().join() === this.#firstTasks.join(),
        'the upgrade has replaced a task',
      );
    this.check();
  }

  #onPhase(host: SimulatedHost, phase: Phase): void {
    const world = this.#world;
    this.#reached.add(`${host.id} ${phase}`);
    const others = world.hosts.filter((other) => other !== host);
    const inPhase = (hosts: readonly SimulatedHost[], ...phases: Phase[]) =>
      hosts.filter((other) => phases.includes(phaseOf(world.node(other).maintenance)));
    if (phase === 'done') {
      this.#expect(
        this.#kind === 'upgrade' ? host.version === NEW_VERSION : host.boots > 0,
        'an untouched node is done',
      );
      const hasCaughtUp = world.nowMs - host.changedAtMs >= CATCH_UP_MS || host.hasDied;
      this.#expect(!host.isManager || hasCaughtUp, 'a manager is done before it has caught up');
      const hasRoutes = world.nowMs >= host.proxyReadyAtMs || host.hasDied;
      this.#expect(hasRoutes, 'a node is done before its proxy has started');
    }
    if ((phase === 'installing' || phase === 'rebooting') && host.isManager) {
      const lost = others.filter(
        (it) => it.isManager && !it.follower && world.nowMs - it.changedAtMs > REACTION_MS,
      );
      this.#expect(lost.length === 0, 'a restart breaks the quorum');
    }
    if (phase !== 'installing' && phase !== 'moving') return;

    this.#expect(this.#state === 'running', `a node starts while the plan is ${this.#state}`);
    this.#expect(inPhase(others, 'failed').length === 0, 'a node starts after a failure');
    const busy = others.filter((other) => isInProgress(world.node(other).maintenance));
    if (phase === 'moving') {
      this.#expect(
        busy.length === 0 && !others.some((other) => isCordoned(world.node(other))),
        'two nodes reboot together',
      );
      for (const [id, count] of this.#workload.counts)
        this.#expect(
          this.#hasOutage || world.ready(id).length >= count,
          'a node starts before the services are ready',
        );
      return;
    }
    const isProven = inPhase(others, 'done').some(({ isManager }) => !isManager);
    this.#expect(
      busy.length < (isProven && !host.isManager ? BATCH_SIZE : 1),
      'too many nodes are upgraded together',
    );
    const managers = inPhase(others, 'downloaded').filter(
      ({ isManager, hasDied }) => isManager && !hasDied,
    );
    this.#expect(
      (host.isManager && host !== world.leader) || managers.length === 0,
      'a node precedes a follower',
    );
  }

  #onReboot(host: SimulatedHost): void {
    const { store } = this.#world;
    const isEmpty = [...store.tasksOfNode(host.id)].every(
      ({ status }) => status?.state !== TaskState.RUNNING,
    );
    this.#expect(isEmpty, 'a host reboots with running tasks');
    const current = store.get('volume', 'volume')?.replication?.current ?? [];
    this.#expect(
      this.#hasOutage || current.some((id) => id !== host.id),
      'a host reboots with the only current copy',
    );
  }

  #taskIds(): string[] {
    return [...this.#workload.counts.keys()]
      .flatMap((id) => this.#world.ready(id).map((task) => task.id))
      .sort();
  }

  #expect(holds: boolean, violation: string): void {
    if (!holds) this.#violations.push(violation);
  }
}
