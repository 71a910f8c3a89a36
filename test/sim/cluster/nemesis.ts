import { sleep } from '../../../shared/clock.ts';
import { CLOCK_ERRORS_MS } from '../clock-steps.ts';
import type { Agent } from './agent.ts';
import { leaderOf, type Manager } from './manager.ts';
import type { Operator } from './operator.ts';
import type { World } from './world.ts';

export type Cluster = Readonly<{
  world: World;
  managers: readonly Manager[];
  agents: readonly Agent[];
  operator: Operator;
}>;

/** Starts a fault and returns a function that ends it. */
type Fault = () => () => void;

const MINUTE_MS = 60_000;

/** Injects crashes, freezes, partitions and clock steps. Except for the steps, a host has at most one fault at a time. */
export class Nemesis {
  readonly #cluster: Cluster;
  readonly #struck = new Set<string>();

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  /** Resolves when the last fault has ended. */
  async run(untilMs: number): Promise<void> {
    await Promise.all([
      this.#troubleManagers(untilMs),
      this.#troubleWorkers(untilMs),
      this.#troubleClocks(untilMs),
    ]);
  }

  /** Steps the clocks of some hosts or of all. At the end the clocks agree, and are often behind the stored times. */
  async #troubleClocks(untilMs: number): Promise<void> {
    const { world, managers, agents } = this.#cluster;
    if (!world.hasClockSteps) return;
    const { clock, random } = world;
    const step = (hosts: readonly Readonly<{ host: string }>[]) => {
      const offsetMs = random.pick(CLOCK_ERRORS_MS);
      world.note(`! clock error of ${offsetMs} ms: ${hosts.map(({ host }) => host).join(' ')}`);
      world.count('clock steps');
      for (const { host } of hosts) world.setClock(host, offsetMs);
    };
    while (clock.monotonicMs() < untilMs) {
      const leader = leaderOf(managers) ?? random.pick(managers);
      step(
        random.pick([[leader], [leader], [random.pick(managers)], this.#someWorkers(4), agents]),
      );
      await sleep(clock, random.between(2_000, 20_000));
    }
    step(agents);
  }

  /**
   * Injects manager faults sequentially, so that there is a leader for part of every minute and no cron run is allowed
   * to be lost.
   */
  async #troubleManagers(untilMs: number): Promise<void> {
    const { world, managers } = this.#cluster;
    const { clock, random, network } = world;
    while (clock.monotonicMs() < untilMs) {
      await sleep(clock, random.between(8_000, 15_000));
      const leaderNowMs = leaderOf(managers)?.serving?.process.now() ?? clock.now();
      const toCronMs = MINUTE_MS - (leaderNowMs % MINUTE_MS);
      // Aim the fault at the moment when the leader writes the next cron run.
      const isAimed = toCronMs < 25_000;
      const offMs = random.between(-network.faults.maxDelayMs, 2 * network.faults.maxDelayMs);
      if (isAimed) await sleep(clock, toCronMs + offMs);
      const leader = isAimed || random.chance(0.6) ? leaderOf(managers) : undefined;
      await this.#strikeManager(leader ?? random.pick(managers), random.between(500, 15_000));
    }
  }

  #strikeManager(one: Manager, forMs: number): Promise<void> {
    const { world, managers, agents } = this.#cluster;
    const all = managers.map(({ host }) => host);
    const others = all.filter((host) => host !== one.host);
    const own = agents.filter(({ host }) => host === one.host);
    const side = [one.host, ...this.#someWorkers(agents.length / 5).map(({ host }) => host)];
    const rest = agents.map(({ host }) => host).filter((host) => !side.includes(host));
    const [what, hosts, ...faults] = world.random.pick<[string, string[], ...Fault[]]>([
      ['manager crash', [one.host], crash(one)],
      ['manager power loss', [one.host], crash(one), ...own.map(powerLoss)],
      ['all managers crash', all, ...managers.map(crash)],
      ['manager freeze', [one.host], () => one.serving?.process.freeze() ?? (() => undefined)],
      ['manager deaf', [one.host], this.#cut(others, [one.host])],
      ['split', side, this.#cut(side, rest), this.#cut(rest, side)],
    ]);
    return this.#strike(what, hosts, forMs, faults);
  }

  async #troubleWorkers(untilMs: number): Promise<void> {
    const { clock, random } = this.#cluster.world;
    const strikes: Promise<void>[] = [];
    while (clock.monotonicMs() < untilMs) {
      const count = random.chance(0.03)
        ? 0.65 * this.#cluster.agents.length
        : random.pick([1, 1, 2, 6]);
      strikes.push(this.#strikeWorkers(this.#someWorkers(count)));
      await sleep(clock, random.between(500, 14_000));
    }
    await Promise.all(strikes);
  }

  #strikeWorkers(agents: readonly Agent[]): Promise<void> {
    const { world, managers, operator } = this.#cluster;
    const { random } = world;
    const hosts = agents.map(({ host }) => host);
    const far = managers.map(({ host }) => host);
    const longMs = random.between(1_000, random.pick([6_000, 60_000]));
    const killed = agents.map(
      (agent): Fault =>
        () =>
        () =>
          agent.containers.killAll(),
    );
    const [what, forMs, ...faults] = random.pick<[string, number, ...Fault[]]>([
      ['power loss', longMs, ...agents.map(powerLoss)],
      // Keep the crash short, because `stop-after` relies on a running daemon.
      ['agent crash', random.between(100, 6_000), ...agents.map(crash)],
      ['agent cut off', longMs, this.#cut(hosts, far), this.#cut(far, hosts)],
      ['agent deaf', longMs, this.#cut(far, hosts)],
      ['containers die', 0, ...killed],
    ]);
    if (what === 'power loss' && hosts.length === 1 && random.chance(0.3)) {
      return this.#strike(what, hosts, 60_000, [
        ...faults,
        () => {
          for (const host of hosts) operator.removeNode(host);
          return () => undefined;
        },
      ]);
    }
    return this.#strike(what, hosts, forMs, faults);
  }

  /** Picks random workers, favoring those that run more containers. */
  #someWorkers(count: number): Agent[] {
    const { world, agents, managers } = this.#cluster;
    const weightOf = (agent: Agent) =>
      world.random.next() * (2 + agent.containers.running().length);
    return agents
      .slice(managers.length)
      .filter(({ host }) => !this.#struck.has(host))
      .map((agent) => ({ agent, weight: weightOf(agent) }))
      .sort((a, b) => b.weight - a.weight)
      .slice(0, count)
      .map(({ agent }) => agent);
  }

  async #strike(what: string, hosts: string[], forMs: number, faults: Fault[]): Promise<void> {
    const { world } = this.#cluster;
    world.note(`! ${what} for ${forMs} ms: ${hosts.join(' ')}`);
    world.count(what);
    for (const host of hosts) this.#struck.add(host);
    const ends = faults.map((begin) => begin());
    await sleep(world.clock, forMs);
    for (const end of ends) end();
    for (const host of hosts) this.#struck.delete(host);
  }

  /** Cuts the links from the senders to the receivers, in that direction only. */
  #cut(senders: readonly string[], receivers: readonly string[]): Fault {
    const { network } = this.#cluster.world;
    return () => {
      const links = senders
        .flatMap((from) => receivers.map((to) => [from, to] as const))
        .filter((link) => !network.isCut(...link));
      for (const link of links) network.cut(...link);
      return () => {
        for (const link of links) network.mend(...link);
      };
    };
  }
}

function crash(program: Agent | Manager): Fault {
  return () => {
    program.crash();
    return () => program.start();
  };
}

function powerLoss(agent: Agent): Fault {
  return () => {
    agent.powerOff();
    return () => agent.start();
  };
}
