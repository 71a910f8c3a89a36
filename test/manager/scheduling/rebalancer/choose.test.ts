// Checks that every move spreads a service more evenly, that the scheduler places the task accordingly, and that no
// task moves back. Seeded clusters have zones, arbitrarily placed tasks and full nodes. Each move runs as one scheduler
// round.
import test from 'ava';
import { movesFor } from '../../../../manager/scheduling/rebalancer/decide.ts';
import { Mirror } from '../../../../manager/scheduling/scheduler/mirror.ts';
import { createAction, removeAction } from '../../../../manager/store/tables.ts';
import {
  NodeAvailability,
  type Service,
  TaskState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { randomInt } from '../../../../shared/random.ts';
import { nodeFixture, serviceFixture, taskOf, taskSpecFixture } from '../../../support/objects.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { storeFixture } from '../../../support/store.ts';

const GIB = 1024 ** 3;

type Cluster = Readonly<{
  zones: readonly string[];
  /** Number of tasks on each node. */
  on: readonly number[];
  paused?: readonly number[];
  spreadOver?: readonly string[];
  order?: string;
  memoryGib?: number;
  labels?: Readonly<Record<string, string>>;
}>;

async function clusterOf({ zones, on, paused = [], spreadOver = [], ...more }: Cluster) {
  const { order = '', memoryGib = 0, labels = {} } = more;
  const nodes = zones.map((zone, i) => {
    const availability = paused.includes(i) ? NodeAvailability.PAUSE : NodeAvailability.ACTIVE;
    return nodeFixture({ id: `n${i}`, spec: { role: 0, availability, labels: { zone } } });
  });
  const replicas = on.reduce((total, count) => total + count, 0);
  const service: Service = serviceFixture({
    spec: {
      name: 'web',
      labels,
      mode: { $case: 'replicated', value: { replicas } },
      update: { parallelism: 1, order },
      task: taskSpecFixture({
        placement: { spreadOver: [...spreadOver] },
        resources: { reservations: { memoryBytes: memoryGib * GIB } },
      }),
    },
  });
  const task = on.flatMap((count, i) =>
    Array.from({ length: count }, (_, j) =>
      taskOf(service, {
        nodeId: `n${i}`,
        slot: i * 100 + j + 1,
        status: { state: TaskState.RUNNING },
      }),
    ),
  );
  const { store, writer } = await storeFixture({ node: nodes, service: [service], task });
  const choose = (budget: number) => {
    const cluster = new Mirror();
    cluster.load(store, 0);
    return movesFor({ store, cluster, nowMs: 0, newId: () => 'next' }, service, budget);
  };
  const carryOut = async (moves: ReturnType<typeof choose>) => {
    for (const {
      task: { id },
      toNodeId,
    } of moves) {
      const stored = store.get('task', id);
      if (stored === undefined) continue;
      await writer.write([removeAction('task', id, stored.meta?.version ?? 0)]);
      await writer.write([createAction('task', { ...stored, id: `${id}+`, nodeId: toNodeId })]);
    }
  };
  const counts = () => nodes.map(({ id }) => [...store.tasksOfNode(id)].length);
  return { choose, carryOut, counts, service };
}

const ZONE = 'node.labels.zone';
for (const [what, cluster, budget, expected, reason] of [
  [
    'a recovered node gets tasks',
    { zones: ['a', 'a', 'a'], on: [3, 3, 0] },
    10,
    [2, 2, 2],
    /n0|host/,
  ],
  ['a balanced service has no moves', { zones: ['a', 'a', 'a'], on: [2, 1, 1] }, 10, [2, 1, 1]],
  ['the budget limits the moves', { zones: ['a', 'a'], on: [6, 0] }, 1, [5, 1]],
  [
    'zones are balanced before nodes',
    { zones: ['a', 'a', 'a', 'b'], on: [2, 2, 2, 0], spreadOver: [ZONE] },
    10,
    [1, 1, 1, 3],
    /^rebalanced by node\.labels\.zone: a had 6 tasks of web, b had 0$/,
  ],
  [
    'nodes are balanced within balanced zones',
    { zones: ['a', 'a', 'b'], on: [3, 0, 3], spreadOver: [ZONE] },
    10,
    [2, 1, 3],
  ],
  [
    'start-first within the larger zone',
    { zones: ['a', 'a', 'b'], on: [4, 0, 3], spreadOver: [ZONE], order: 'start-first' },
    10,
    [2, 2, 3],
  ],
  [
    'zones that differ by one',
    { zones: ['b', 'b', 'a', 'a'], on: [0, 1, 2, 0], spreadOver: [ZONE] },
    10,
    [1, 1, 1, 0],
  ],
  ['a paused node gets no tasks', { zones: ['a', 'a'], on: [4, 0], paused: [1] }, 10, [4, 0]],
  ['tasks on a paused node stay', { zones: ['a', 'a'], on: [4, 0], paused: [0] }, 10, [4, 0]],
  [
    'no task moves without free capacity',
    { zones: ['a', 'a'], on: [2, 0], memoryGib: 9 },
    10,
    [2, 0],
  ],
  [
    'affinity to its own service blocks a move',
    { zones: ['a', 'b'], on: [3, 0], labels: { 'shoal.place-near': 'web' } },
    10,
    [3, 0],
  ],
] as const satisfies readonly (readonly [string, Cluster, number, readonly number[], RegExp?])[]) {
  test(`movesFor(): ${what}`, async (t) => {
    const { choose, carryOut, counts } = await clusterOf(cluster);
    const moves = choose(budget);
    await carryOut(moves);
    t.deepEqual(counts(), [...expected]);
    if (reason !== undefined) t.regex(moves[0]?.reason ?? '', reason);
  });
}

/** Returns the sums of squared task counts by zone and by node. Every move must reduce this pair lexicographically. */
function squares(counts: readonly number[], zones: readonly string[]): [number, number] {
  const byZone = new Map<string, number>();
  for (const [i, count] of counts.entries()) {
    byZone.set(zones[i] ?? '', (byZone.get(zones[i] ?? '') ?? 0) + count);
  }
  const sum = (values: Iterable<number>) => [...values].reduce((total, n) => total + n * n, 0);
  return [sum(byZone.values()), sum(counts)];
}

for (let seed = 1; seed <= 150; seed++) {
  test(`rebalancing terminates and never reverses a move, seed ${seed}`, async (t) => {
    const random = new SeededRandom(seed);
    const upTo = (most: number) => randomInt(random, 0, most + 1);
    const count = 2 + upTo(6);
    const zones = Array.from({ length: count }, () => 'abc'[upTo(2)] ?? 'a');
    const isByZone = upTo(1) === 0;
    const { choose, carryOut, counts } = await clusterOf({
      zones,
      on: Array.from({ length: count }, () => upTo(1) * upTo(5)),
      paused: upTo(2) === 0 ? [upTo(count - 1)] : [],
      spreadOver: isByZone ? [ZONE] : [],
      order: upTo(1) === 0 ? 'start-first' : '',
      memoryGib: upTo(2),
    });
    for (let round = 0; ; round++) {
      t.true(round < 60, 'it has an end');
      const before = squares(counts(), zones);
      const moves = choose(1 + upTo(3));
      if (moves.length === 0) break;
      await carryOut(moves);
      const after = squares(counts(), zones);
      const isLess =
        isByZone && after[0] !== before[0] ? after[0] < before[0] : after[1] < before[1];
      t.true(isLess, `${before} to ${after}: ${moves.map(({ reason }) => reason)}`);
    }
  });
}
