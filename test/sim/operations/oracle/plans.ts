import type { ChangeBatch } from '../../../../manager/store/types.ts';
import { type Node, NodeAvailability } from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  isInProgress,
  type Phase,
  type PlanKind,
  phaseOf,
} from '../../../../shared/maintenance/plan.ts';
import { BATCH_SIZE, Client, NEW_VERSION } from '../client.ts';
import type { Machine, Observer } from '../world/environment.ts';
import type { Host } from '../world/host.ts';
import { CATCH_UP_MS } from '../world/raft.ts';
import { REPLICATED_ID } from '../world/storage.ts';
import type { World } from '../world/world.ts';
import { isRebooting, isUp } from './facts.ts';

/** A write of the leader can be delayed, so a plan cannot react to more recent events. */
const REACTION_MS = 3_000;
const WITH_DATA = ['db', 'files'];

/** Compares the decisions of one plan with the true state of the hosts, while no other operation runs. */
export class PlanObserver implements Observer {
  readonly #world: World;
  readonly #client: Client;
  readonly #kind: PlanKind;
  readonly #counts: ReadonlyMap<string, number>;
  readonly #homes: readonly string[];
  readonly #firstTasks: string;
  readonly #reached = new Set<string>();
  #state = 'running';

  /** `counts` has the number of replicas of each service. */
  constructor(world: World, kind: PlanKind, counts: ReadonlyMap<string, number>) {
    this.#world = world;
    this.#client = new Client(world);
    this.#kind = kind;
    this.#counts = counts;
    this.#homes = WITH_DATA.flatMap((name) => this.#client.nodesOf(name));
    this.#firstTasks = this.#taskIds();
  }

  hasReached({ id }: Host, phase: Phase): boolean {
    return this.#reached.has(`${id} ${phase}`);
  }

  committed({ changes }: ChangeBatch): void {
    for (const { table, object, previous } of changes) {
      if (table !== 'node') continue;
      const host = this.#world.host(object.id);
      this.#expect(isUp(object) || host.hasFailed, `${host.id} is marked as down for its restart`);
      if (object.maintenance?.phase !== previous?.maintenance?.phase)
        this.#onPhase(host, phaseOf(object.maintenance));
    }
    this.#state = this.#client.plan?.state ?? '';
  }

  restarting(host: Machine, kind: PlanKind): void {
    if (kind !== 'reboot') return;

    const current = this.#world.store.get('volume', REPLICATED_ID)?.replication?.current ?? [];
    this.#expect(
      this.#isOutage() || current.some((id) => id !== host.id),
      'a host reboots with the only current copy',
    );
  }

  check(): void {
    if (this.#isOutage()) return;
    this.#expect(this.#client.ready('web').length >= 4, 'web has lost capacity');
    for (const [index, name] of WITH_DATA.entries())
      this.#expect(
        this.#client.nodesOf(name).every((id) => id === this.#homes[index]),
        'a task has left its data',
      );
  }

  async checkEnd(): Promise<void> {
    const world = this.#world;
    const hasOutage = this.#isOutage();
    for (const host of world.hosts) {
      const { id, reboots, installs, hasFailed } = host;
      const { maintenance, spec } = this.#node(host);
      this.#expect(!isInProgress(maintenance), `${id} is left in maintenance`);
      this.#expect(spec?.availability === NodeAvailability.ACTIVE, `${id} is not active`);
      this.#expect(reboots <= 1, `${id} has rebooted twice`);
      this.#expect(hasFailed || new Set(installs).size === installs.length, 'an order ran twice');
      const isOver = phaseOf(maintenance) === 'done' || hasFailed;
      this.#expect(this.#client.plan?.state === 'cancelled' || isOver, `${id} was left out`);
      host.repair();
    }
    // A host that is still restarting would now miss its deadline.
    if (world.hosts.some(({ isConnected }) => !isConnected)) await world.run(6_000);
    this.check();
    await world.until('the services', () =>
      [...this.#counts].every(([name, count]) => this.#client.ready(name).length === count),
    );
    if (this.#kind === 'upgrade' && !hasOutage)
      this.#expect(this.#taskIds() === this.#firstTasks, 'the upgrade has replaced a task');
    this.check();
  }

  /** Reports whether a host has died. Services then lose tasks regardless of the plan. */
  #isOutage(): boolean {
    return this.#world.hosts.some(({ hasFailed }) => hasFailed);
  }

  #onPhase(host: Host, phase: Phase): void {
    const { hosts, nowMs, term } = this.#world;
    this.#reached.add(`${host.id} ${phase}`);
    const others = hosts.filter((other) => other !== host);
    const inPhase = (wanted: Phase) =>
      others.filter((other) => phaseOf(this.#node(other).maintenance) === wanted);
    if (phase === 'done') this.#onDone(host);
    if ((phase === 'installing' || phase === 'rebooting') && host.isManager) {
      const isLost = (it: Host) =>
        it.isManager && !it.isConnected && nowMs - it.changedAtMs > REACTION_MS;
      this.#expect(!others.some(isLost), 'a restart breaks the quorum');
    }
    if (phase !== 'installing' && phase !== 'moving') return;

    this.#expect(this.#state === 'running', `a node starts while the plan is ${this.#state}`);
    this.#expect(inPhase('failed').length === 0, 'a node starts after a failure');
    const busy = others.filter((other) => isInProgress(this.#node(other).maintenance));
    if (phase === 'moving') {
      this.#expect(
        busy.length === 0 && !others.some((other) => isRebooting(this.#node(other))),
        'two nodes reboot together',
      );
      for (const [name, count] of this.#counts)
        this.#expect(
          this.#isOutage() || this.#client.ready(name).length >= count,
          'a node starts before the services are ready',
        );
      return;
    }
    const isProven = inPhase('done').some(({ isManager }) => !isManager);
    this.#expect(
      busy.length < (isProven && !host.isManager ? BATCH_SIZE : 1),
      'too many nodes are upgraded together',
    );
    const managers = inPhase('downloaded').filter(
      ({ isManager, hasFailed }) => isManager && !hasFailed,
    );
    // Without a term, the entry of a deposed leader commits.
    const isFollower = host.isManager && host !== term?.leader;
    this.#expect(isFollower || managers.length === 0, 'a node precedes a follower');
  }

  #onDone(host: Host): void {
    const { nowMs } = this.#world;
    const isTouched =
      this.#kind === 'upgrade' ? host.description.shoalVersion === NEW_VERSION : host.boots > 0;
    this.#expect(isTouched, 'an untouched node is done');
    if (host.hasFailed) return;
    this.#expect(
      !host.isManager || nowMs - host.changedAtMs >= CATCH_UP_MS,
      'a manager is done before it has caught up',
    );
    this.#expect(nowMs >= host.proxyReadyAtMs, 'a node is done before its proxy has started');
  }

  #node({ id }: Host): Node {
    return this.#world.store.get('node', id) as Node;
  }

  #taskIds(): string {
    return [...this.#counts.keys()]
      .flatMap((name) => this.#client.ready(name).map(({ id }) => id))
      .sort()
      .join();
  }

  #expect(holds: boolean, violation: string): void {
    if (!holds) this.#world.fail('plans', violation);
  }
}
