import { createAction } from '../../../manager/store/tables.ts';
import { StoreTransaction } from '../../../shared/gen/shoal/v1/store.ts';
import { newId } from '../../../shared/ids.ts';
import { RESTORED_LABEL } from '../../../shared/labels/names.ts';
import { clusterFixture, networkFixture } from '../../support/objects.ts';
import { Agent } from './agent.ts';
import { differences } from './final-checks.ts';
import { LOOPS, type Loops, leaderOf, Manager } from './manager.ts';
import { type Cluster, Nemesis } from './nemesis.ts';
import { Observer } from './observer.ts';
import { Operator } from './operator.ts';
import { hostName, KINDS, NETWORK, randomNode } from './specs.ts';
import { type Breach, World } from './world.ts';

const MANAGERS = 3;
const AGENTS = 100;
const TROUBLE_MS = 190_000;
/** The period of the schedules, and the time for an election. */
const SCHEDULE_WITHIN_MS = 70_000;
const LOOK_MS = 5_000;
/** The cluster counts as settled after this long without a change. It is longer than any restart delay. */
const REST_MS = 35_000;
/** Time allowed for settling. A move that finds no capacity is abandoned only after ten minutes. */
const REST_WITHIN_MS = 900_000;

export type ClusterResult = Readonly<{
  seed: number;
  agents: number;
  breach: Breach | undefined;
  counts: Readonly<Record<string, number>>;
  journal: readonly string[];
}>;

export type ClusterOptions = Readonly<{ agents?: number; loops?: Loops }>;

/** Simulates three minutes of requests and faults, and then waits for the cluster to settle. */
export async function runCluster(
  seed: number,
  options: ClusterOptions = {},
): Promise<ClusterResult> {
  const world = new World(seed);
  const observer = new Observer(world);
  const cluster = await found(world, observer, options);
  await trouble(cluster);
  if (world.hasClockSteps) await awaitSchedules(cluster, observer);
  await comeToRest(cluster, observer);
  for (const { id, duplicate, spec } of observer.store.all('node'))
    if (duplicate !== undefined || spec?.labels[RESTORED_LABEL] !== undefined)
      world.fail('incarnations', id, 'an ordinary fault looks like a clone or a snapshot');
  const { breach, counts, journal } = world;
  return { seed, agents: cluster.agents.length, breach, counts, journal };
}

/**
 * Formats the violation, the last `lines` journal entries about its subject and the faults, and the command to repeat
 * the run.
 */
export function report({ seed, agents, breach, journal }: ClusterResult, lines = 40): string {
  if (breach === undefined) return `seed ${seed} passed`;
  const concerns = new RegExp(`\\b${breach.subject}\\b| ! `);
  return [
    `seed ${seed} FAILED: ${breach.rule}: ${breach.subject}: ${breach.detail}`,
    ...journal.filter((line) => concerns.test(line)).slice(-lines),
    `again: npm run sim -- --cluster --agents ${agents} --from ${seed} --seeds 1`,
  ].join('\n');
}

export async function found(
  world: World,
  observer: Observer,
  options: ClusterOptions,
): Promise<Cluster> {
  const { agents: length = AGENTS, loops = LOOPS } = options;
  if (length < 10 || length > 250)
    throw new RangeError(`Cannot simulate ${length} agents: use 10 to 250`);
  const { random, clock } = world;
  const members = Array.from({ length: MANAGERS }, (_, i) => {
    const nodeId = hostName(i);
    return {
      raftId: newId(random),
      nodeId,
      address: `${nodeId}:2377`,
      raftAddress: `${nodeId}:7946`,
    };
  });
  const nodes = Array.from({ length }, (_, i) => randomNode(random, i, length, members[i]));
  const settings = { ...clusterFixture().spec, taskHistoryLimit: random.pick([1, 2, 5]) };
  const actions = [
    createAction('cluster', clusterFixture({ id: 'sim', spec: settings })),
    ...nodes.map((node) => createAction('node', node)),
    ...['ingress', NETWORK].map((name) => {
      const spec = { name, driver: 'overlay', ingress: name === 'ingress' };
      return createAction('network', networkFixture({ id: newId(random), spec }));
    }),
  ];
  observer.applied(1, StoreTransaction.encode({ id: '', atMs: clock.now(), actions }).finish());
  const state = [...observer.store.snapshot()];
  const managers: Manager[] = [];
  const deps = { world, loops, managers, applied: observer.applied.bind(observer) };
  const agents = nodes.flatMap(({ description }) => {
    const agentDeps = { world, managers, witness: observer };
    return description === undefined ? [] : new Agent(description, agentDeps);
  });
  for (const [i, member] of members.entries()) {
    const manager = new Manager(member, deps);
    managers.push(manager);
    const leader = leaderOf(managers)?.serving;
    if (leader === undefined) manager.start({ kind: 'bootstrap', member, state });
    else {
      manager.start({ kind: 'join', member, members: members.slice(0, i) });
      world.watch(manager.host, leader.consensus.addMember(member));
    }
    await world.run(4_000);
  }
  for (const agent of agents) clock.later(random.between(0, 1_000), () => agent.start());
  await world.run(3_000);
  return { world, managers, agents, operator: new Operator(world, managers, observer.store) };
}

async function trouble(cluster: Cluster): Promise<void> {
  const { world, operator } = cluster;
  for (const _ of KINDS) {
    operator.create();
    await world.run(300);
  }
  let isOver = false;
  const faults = new Nemesis(cluster).run(TROUBLE_MS).then(() => {
    isOver = true;
  });
  world.watch('nemesis', faults);
  while (!isOver && world.breach === undefined) {
    if (world.clock.monotonicMs() < TROUBLE_MS) operator.act();
    await world.run(world.random.between(0, 4_000));
  }
}

/** Checks that every schedule follows the clock again after the last step. */
async function awaitSchedules({ world, managers }: Cluster, observer: Observer): Promise<void> {
  await world.run(SCHEDULE_WITHIN_MS);
  const nowMs = leaderOf(managers)?.serving?.process.now() ?? Number.NaN;
  for (const { spec, cron } of observer.store.all('service')) {
    if (spec === undefined || cron === undefined || 'cron.suspend' in spec.labels) continue;
    if (Math.abs(nowMs - cron.followedUntilMs) < SCHEDULE_WITHIN_MS) continue;
    world.fail('cron', spec.name, 'the schedule does not continue after a step of the clock');
  }
}

async function comeToRest(cluster: Cluster, observer: Observer): Promise<void> {
  const { world, operator } = cluster;
  if (world.breach === undefined) world.note('! quiet');
  let stillMs = 0;
  for (let waitedMs = 0; world.breach === undefined; waitedMs += LOOK_MS) {
    const { length } = world.journal;
    operator.tidy();
    await world.run(LOOK_MS);
    stillMs = world.journal.length === length ? stillMs + LOOK_MS : 0;
    const isLate = waitedMs >= REST_WITHIN_MS;
    if (stillMs < REST_MS && !isLate) continue;
    const [first] = differences(cluster, observer);
    if (first === undefined && stillMs >= REST_MS) return;
    if (isLate) world.breach ??= first ?? { rule: 'rest', subject: '', detail: 'changes go on' };
  }
}
