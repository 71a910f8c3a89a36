// Automatic and requested rebalancing, on nodes of different sizes. These runs last hours or days, so heartbeats are rare.
import { updateAction } from '../../../../manager/store/tables.ts';
import { SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import { MIB } from '../../../../shared/docker/units.ts';
import type { Client } from '../client.ts';
import { AFTER_LABEL, STABLE_MS } from '../oracle/moves.ts';
import { startCluster } from '../oracle/rules.ts';
import { type Outcome, outcomeOf } from '../outcome.ts';
import { restarted, type SpecOptions, serviceSpec } from '../specs.ts';
import type { Code } from '../world/environment.ts';
import type { Attachment } from '../world/usage.ts';
import { FOLLOW, on, Steps } from './story.ts';

const GIB = 1024 * MIB;
const HOUR_MS = 3_600_000;
const WEEK_MS = 7 * 24 * HOUR_MS;
const NODES = ['n0', 'n1', 'n2'] as const;
const ATTACHMENTS: readonly Attachment[] = ['files', 'connections', 'unknown'];

/** Returns the spec of a service that moves by default. If its name is that of an attachment, its tasks have that one. */
function server(name: string, replicas: number, options: SpecOptions = {}) {
  const endpoint = { ports: [{ targetPort: 80 }] };
  return serviceSpec(name, 'web:1', { replicas, order: 'start-first', endpoint, ...options });
}

class BalanceSteps extends Steps {
  /** Number of the rebalancer's writes, each of which moves tasks. */
  get moves(): number {
    return this.world.journal.counts['writes of rebalancer'] ?? 0;
  }

  get counts(): number[] {
    return NODES.map((id) => this.world.host(id).tasks.running.length);
  }

  async setDrained(id: string, isDrained: boolean): Promise<void> {
    await (isDrained ? this.drain(id) : this.activate(id));
    await this.world.run(60_000);
  }

  /** Starts the services while only n0 is active. */
  async startTogether(...specs: Parameters<Client['start']>[0][]): Promise<void> {
    for (const id of NODES.slice(1)) await this.drain(id);
    for (const spec of specs) await this.start(spec);
    for (const id of NODES.slice(1)) await this.activate(id);
  }

  /** Runs until no task has moved for longer than the hourly budget can delay a move. */
  async untilSteady(): Promise<void> {
    for (let rounds = 0, before = -1; before !== this.moves; rounds++) {
      if (rounds === 6) this.world.fail('moves', 'they do not end');
      before = this.moves;
      await this.world.run(HOUR_MS + 3 * STABLE_MS);
    }
  }

  imbalances(includesMinor: boolean) {
    const { code, store, clock } = this.world;
    return code.imbalancesOf({ store, clock }, SOCKET_CALLER, includesMinor);
  }

  /** Does what `shoal service rebalance` does. Returns the number of requests. */
  async rebalanceAll(waitMs: number): Promise<number> {
    for (let requests = 0; ; requests++) {
      const [next] = await this.imbalances(true);
      if (next === undefined) return requests;
      if (requests > 50) this.world.fail('moves', 'the requested ones do not end');
      await this.update(next.serviceName, (spec) => spec, {
        serviceAction: 'rebalance',
        budget: 10,
      });
      await this.world.run(waitMs);
    }
  }

  expectNodes(name: string, count: number): void {
    const nodes = this.nodesOf(name);
    this.expect(new Set(nodes).size === count, `${name} runs on ${nodes}, not on ${count} nodes`);
  }
}

async function drainInTurn(steps: BalanceSteps, waitMs: number): Promise<void> {
  for (let i = 0; i < 9; i++) {
    steps.world.usage.bytes.set(`app${i}`, 100 * MIB);
    await steps.start(serviceSpec(`app${i}`, 'app:1'));
  }
  for (const id of NODES)
    for (const isDrained of [true, false]) await steps.setDrained(id, isDrained);
  await steps.world.run(3 * STABLE_MS);
  steps.expect(steps.counts.toSorted().join() === '0,4,5', `the drains leave ${steps.counts}`);
  steps.expect((await steps.imbalances(false)).length > 0, 'the imbalance is not reported');
  const requests = await steps.rebalanceAll(waitMs);
  await steps.world.run(60_000);
  steps.expect(
    `${steps.counts} ${requests}` === '3,3,3 3',
    `${requests} moves leave ${steps.counts}`,
  );
  steps.expect((await steps.imbalances(true)).length === 0, 'an imbalance is still reported');
}

const STORIES = {
  async 'replicas that share a node are separated, unless their tasks must stay'(steps) {
    const staying = [
      ...ATTACHMENTS.map((name) => server(name, 2)),
      server('never', 2, { labels: { [AFTER_LABEL]: 'never' } }),
      server('stops-first', 2, { order: 'stop-first' }),
      server('worker', 2, { endpoint: undefined }),
      server('data', 2, { data: ['cache'], labels: { 'shoal.place-volume': 'ignore' } }),
      server('packed', 2, { labels: { 'shoal.place-order': 'pack' } }),
      server('followed', 2),
    ];
    const follower = serviceSpec('follower', 'app:1', {
      labels: { 'shoal.place-near': 'followed' },
    });
    await steps.startTogether(server('web', 3), ...staying, follower);
    await steps.world.run(STABLE_MS - 60_000);
    steps.expectNodes('web', 1);
    await steps.untilSteady();
    steps.expectNodes('web', 3);
    for (const { name } of staying) steps.expectNodes(name, 1);
    const reported = (await steps.imbalances(false)).map(({ serviceName }) => serviceName);
    steps.expect(
      reported.includes('files') && reported.includes('worker') && !reported.includes('never'),
      `the imbalances are those of ${reported}`,
    );
    steps.world.usage.attachmentOf = () => undefined;
    await steps.untilSteady();
    steps.expectNodes('connections', 2);
  },
  async 'the tasks of an earlier version stay until a deployment replaces them'(steps) {
    const { world } = steps;
    await steps.startTogether(server('web', 2));
    const stored = steps.service('web');
    if (stored)
      world.commit('upgrade', [
        updateAction('service', { ...stored, automaticRebalancing: undefined }),
      ]);
    world.changeLeader();
    await steps.update('web', (spec) => spec);
    await steps.untilSteady();
    steps.expect(steps.tasks('web').length === 2, 'an upgrade has restarted a task');
    for (const id of NODES.slice(1)) await steps.drain(id);
    await steps.update('web', restarted);
    await world.run(60_000);
    await steps.activate('n1');
    await steps.untilSteady();
    steps.expectNodes('web', 2);
  },
  async 'a node that becomes nearly full is relieved by its largest task'(steps) {
    const { world } = steps;
    const sizes = { db: 3 * GIB, large: 2 * GIB, small: 512 * MIB, tiny: 16 * MIB };
    for (const [name, bytes] of Object.entries(sizes)) world.usage.bytes.set(name, bytes);
    const db = serviceSpec('db', 'db:1', { data: ['db'] });
    await steps.startTogether(db, server('tiny', 1), server('small', 1), server('large', 1));
    await steps.untilSteady();
    steps.expect(steps.moves === 0, 'a task has left a node that has room');
    // This change has the services evaluated soon after the node has filled up.
    world.usage.bytes.set('tiny', 32 * MIB);
    await world.run(STABLE_MS / 2);
    world.usage.bytes.set('db', 5.5 * GIB);
    await world.run(STABLE_MS);
    steps.expect(steps.moves === 0, 'a node is relieved before the stable period has passed');
    await steps.untilSteady();
    const left = world.host('n0').tasks.running.map(({ serviceName }) => serviceName);
    steps.expect(left.toSorted().join() === 'db,small,tiny', `the full node keeps ${left}`);
  },
  async 'all nodes are nearly full'(steps) {
    const { usage } = steps.world;
    for (const id of NODES) {
      usage.bytes.set(`db-${id}`, 6.3 * GIB);
      await steps.start(serviceSpec(`db-${id}`, 'db:1', { task: on(id) }));
    }
    usage.bytes.set('web', 1.2 * GIB);
    await steps.start(server('web', 1));
    await steps.untilSteady();
    steps.expect(steps.moves === 0, 'a task has moved to a node without room');
  },
  'three nodes are drained in turn, and all services are rebalanced': (steps) =>
    drainInTurn(steps, 30_000),
  'all services are rebalanced without waiting for their moves': (steps) => drainInTurn(steps, 0),
} satisfies Record<string, (steps: BalanceSteps) => Promise<void>>;

export type BalanceStory = keyof typeof STORIES;
export const BALANCE_STORY_NAMES = Object.keys(STORIES) as BalanceStory[];

export function runBalanceStory(name: BalanceStory, seed: number, code?: Code): Promise<Outcome> {
  return run(seed, code, STORIES[name]);
}

/** Draws sizes and services, disturbs the cluster, and waits until the moves end. No task must move during `steadyMs`. */
export function runBalanceHistory(seed: number, code?: Code, steadyMs = 2 * HOUR_MS) {
  return run(seed, code, async (steps) => {
    const { world } = steps;
    const { random, usage } = world;
    usage.draw();
    const names = ['a', 'b', 'c', 'd', 'e', random.pick(ATTACHMENTS)];
    await steps.start(serviceSpec('db', 'db:1', { data: ['db'], labels: FOLLOW }));
    await steps.start(serviceSpec('worker', 'worker:1', { replicas: random.pick([1, 2, 3]) }));
    for (const name of names) await steps.start(server(name, random.pick([1, 1, 2, 2, 3, 5])));
    for (let step = 0; step < 6; step++) {
      await disturb(steps, names);
      await world.run(random.pick([0, STABLE_MS / 2, STABLE_MS + 1_000, 2 * STABLE_MS]));
    }
    await steps.untilSteady();
    const tasks = () =>
      world.hosts.flatMap((host) => host.tasks.running.map(({ id }) => id)).join();
    const before = tasks();
    await world.run(steadyMs);
    if (tasks() !== before) world.fail('moves', 'a steady cluster has moved a task');
    await steps.rebalanceAll(60_000);
    const moves = steps.moves;
    await steps.untilSteady();
    if (steps.moves !== moves) world.fail('moves', 'a requested rebalance is undone');
  });
}

export const runSteadyWeek = (seed: number, code?: Code) => runBalanceHistory(seed, code, WEEK_MS);

async function disturb(steps: BalanceSteps, names: readonly string[]): Promise<void> {
  const { world } = steps;
  const { random, usage } = world;
  const id = random.pick(NODES);
  const disturbances = [
    async () => {
      for (const isDrained of [true, false]) await steps.setDrained(id, isDrained);
    },
    async () => {
      world.host(id).die();
      await world.run(5 * 60_000);
      world.host(id).repair();
      await world.run(60_000);
    },
    async () => {
      const name = random.pick(['db', 'worker', ...names]);
      usage.bytes.set(
        name,
        Math.min(3 * GIB, (usage.bytes.get(name) ?? GIB) * random.pick([2, 4])),
      );
    },
    async () => world.changeLeader(),
  ];
  await random.pick(disturbances)();
}

async function run(
  seed: number,
  code: Code | undefined,
  script: (steps: BalanceSteps) => Promise<void>,
): Promise<Outcome> {
  const world = await startCluster({
    seed,
    code,
    managers: 0,
    workers: NODES.length,
    heartbeatMs: 30_000,
  });
  world.usage.attachmentOf = ({ serviceName }) => ATTACHMENTS.find((one) => one === serviceName);
  return await outcomeOf(world, () => script(new BalanceSteps(world)));
}
