// Checks that hosts are added for pending tasks and removed when idle, within the limit, despite program failures and
// leader changes. The real leader loops run over the in-memory store with a manual clock. A seeded fake cloud creates,
// loses or delays machines.

import test, { type ExecutionContext } from 'ava';
import { Autoscaler } from '../../../../manager/autoscaler/autoscaler.ts';
import { decide } from '../../../../manager/autoscaler/decide.ts';
import { EMPTY_MEMORY } from '../../../../manager/autoscaler/memory.ts';
import { admitted, poolHostOf } from '../../../../manager/model/nodes/host-pool.ts';
import type { HostProgram } from '../../../../manager/operations/host-pool/program.ts';
import { runHostPool } from '../../../../manager/operations/host-pool/runner.ts';
import {
  createAction,
  scaleDecisionAction,
  updateAction,
} from '../../../../manager/store/tables.ts';
import { isShoalError } from '../../../../shared/errors.ts';
import type { NodeLoad } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import {
  type Cluster,
  type ClusterSpec,
  type HostPoolSpec,
  NodeAvailability,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { DEFAULT_HOST_POOL } from '../../../../shared/model/cluster/host-pool.ts';
import { nanoCpusOf } from '../../../../shared/model/node/size.ts';
import { withReplicas } from '../../../../shared/model/service/replicas.ts';
import type { Random } from '../../../../shared/random.ts';
import { SimulatedCluster } from '../../../support/leader.ts';
import { respondingWith, withContents } from '../../../support/node-contents.ts';
import { nodeFixture, serviceFixture, taskSpecFixture } from '../../../support/objects.ts';
import { seeds } from '../../../support/sample.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { sizeAction } from '../../../support/sizes.ts';
import { NO_TRAFFIC, Outside } from '../../autoscaler/leader-fixture.ts';

const SECOND = 1_000_000_000;
const GIB = 1024 ** 3;
const SETTINGS = {
  ...DEFAULT_HOST_POOL,
  max: 4,
  pendingNs: SECOND,
  joinWithinNs: 30 * SECOND,
  idleNs: 10 * SECOND,
  coolDownNs: 5 * SECOND,
};

type Machine = { joinAtMs: number; secret: string; hasJoined: boolean };
/** The outcome of one program call. A call can fail and still create the machine, unless `isRefused` is set. */
type Fate = Readonly<{ error?: string; isRefused?: boolean; joinMs?: number }>;

/** A fake host program. It creates one machine per name, which joins with its token after a delay, or never. */
class Cloud implements HostProgram {
  readonly machines = new Map<string, Machine>();
  readonly made = new Set<string>();
  readonly removed: string[] = [];
  cluster: SimulatedCluster | undefined;
  fate: (action: string) => Fate = () => ({});

  async call(action: 'add' | 'remove', { text }: { text: string }): Promise<string | undefined> {
    const input = JSON.parse(text);
    const { error, isRefused = false, joinMs = 2000 } = this.fate(action);
    if (action === 'remove') {
      if (error !== undefined) return error;
      this.machines.delete(input.name);
      this.removed.push(input.name);
      return undefined;
    }
    // A machine that a failed or killed call already created is not created again.
    if (!this.machines.has(input.name) && !isRefused) {
      const secret = input.token.split('-').at(-1);
      const joinAtMs = (this.cluster?.nowMs ?? 0) + joinMs;
      this.machines.set(input.name, { joinAtMs, secret, hasJoined: false });
      this.made.add(input.name);
    }
    return error;
  }

  /** Joins the machines that are due, as the certificate authority would. */
  async join(): Promise<void> {
    const { store, writer } = this.cluster?.fixture ?? {};
    const nowMs = this.cluster?.nowMs ?? 0;
    for (const machine of this.machines.values()) {
      const cluster = store?.cluster();
      if (cluster === undefined || machine.hasJoined || machine.joinAtMs > nowMs) continue;
      const host = poolHostOf(cluster, machine.secret);
      if (host === undefined) continue;
      const pooled = admitted(cluster, withContents(nodeFixture()), host);
      const actions = [createAction('node', pooled.node), updateAction('cluster', pooled.cluster)];
      await writer?.write(actions).then(
        () => {
          machine.hasJoined = true;
        },
        (error: unknown) => {
          if (!isShoalError(error, 'out-of-sequence')) throw error;
        },
      );
    }
  }
}

/** The CPUs of all nodes. One service divides its demand evenly among its tasks, which share the cores of their node. */
class Cpus {
  readonly loads: Record<string, NodeLoad> = {};
  #autoscaler: Autoscaler | undefined;

  lead(autoscaler: Autoscaler, signal: AbortSignal): Promise<void> {
    this.#autoscaler = autoscaler;
    return autoscaler.run(signal);
  }

  /** Reports one second, and returns the load that was served. Both loads are in multiples of a node's size. */
  async serve(cluster: SimulatedCluster, serviceId: string, demand: number): Promise<number> {
    const tasks = cluster.serving(serviceId);
    let served = 0;
    for (const { id, description } of [...cluster.fixture.store.all('node')]) {
      const own = tasks.filter(({ nodeId }) => nodeId === id);
      const share = Math.min(1, (demand * own.length) / Math.max(1, tasks.length));
      served += share;
      this.loads[id] = { cpu: share, memory: 0, containersCpu: share };
      const cpuCores = (share * nanoCpusOf(description)) / 1e9 / own.length;
      const samples = own.map((task) => ({
        taskId: task.id,
        serviceId,
        windowMs: 1_000,
        cpuCores,
        networkBytes: 1e6,
      }));
      this.#autoscaler?.report({
        nodes: [{ nodeId: id, ageMs: 0, samples: { samples, knocks: [] } }],
      });
      const isCpuSaturated = share >= 0.9;
      if (description && isCpuSaturated !== Boolean(description.isCpuSaturated))
        await cluster.changeNode(id, (node) => ({
          ...node,
          description: { ...description, isCpuSaturated },
        }));
    }
    return served;
  }
}

async function start(
  t: ExecutionContext,
  options: { settings?: Partial<HostPoolSpec>; seed?: number; faults?: Random; cpus?: Cpus } = {},
) {
  const cloud = new Cloud();
  const cluster = await SimulatedCluster.start({
    nodes: 1,
    seed: options.seed ?? 1,
    ...(options.faults && { faults: options.faults }),
    loop: (deps, signal) =>
      Promise.all([
        runHostPool(
          {
            ...deps,
            program: cloud,
            getFromNode: respondingWith(),
            rootDigest: () => 'd'.repeat(50),
            loads: () => options.cpus?.loads ?? {},
          },
          signal,
        ),
        options.cpus?.lead(
          new Autoscaler({
            ...deps,
            decide,
            traffic: NO_TRAFFIC,
            openOutside: () => new Outside(),
          }),
          signal,
        ),
      ]),
  });
  cloud.cluster = cluster;
  t.teardown(() => cluster.stopLeading());
  const stored = () => cluster.fixture.store.cluster() as Cluster;
  const set = async (settings: Partial<HostPoolSpec>) => {
    const { spec, ...rest } = stored();
    if (spec === undefined) throw new Error('no spec');
    const hostPool = { ...SETTINGS, ...spec.hostPool, ...settings };
    await cluster.fixture.writer.write([
      updateAction('cluster', { ...rest, spec: { ...spec, hostPool } }),
    ]);
  };
  await set(options.settings ?? {});
  /** Creates a service whose tasks reserve 4 GiB each, so that a node fits two. */
  const service = (replicas: number) =>
    cluster.create(
      serviceFixture({
        spec: {
          mode: { $case: 'replicated', value: { replicas } },
          task: taskSpecFixture({ resources: { reservations: { memoryBytes: 4 * GIB } } }),
        },
      }),
    );
  const scale = (id: string, replicas: number) =>
    cluster.update(id, (spec) => ({ ...spec, mode: { $case: 'replicated', value: { replicas } } }));
  const run = async (seconds: number) => {
    for (let i = 0; i < seconds * 2; i++) {
      await cloud.join();
      await cluster.run(500);
    }
  };
  return { cloud, cluster, stored, set, service, scale, run };
}

const states = ({ hostPool }: Cluster) => hostPool?.hosts.map(({ state }) => state) ?? [];

test('hosts are provisioned for tasks that do not fit and are removed when idle', async (t) => {
  const { cloud, cluster, stored, service, scale, run } = await start(t);
  const id = await service(6);
  await run(1);
  t.is(cloud.made.size, 0, 'tasks wait a moment first');
  await run(15);
  t.is(cluster.serving(id).length, 6);
  t.is(cloud.made.size, 2);
  t.deepEqual(states(stored()), ['joined', 'joined']);
  await scale(id, 0);
  await run(5);
  t.is(cloud.machines.size, 2, 'idle for a short time only');
  await run(20);
  t.is(cloud.machines.size, 0);
  t.deepEqual(states(stored()), []);
  t.is(cluster.fixture.store.count('node'), 1);
});

test('a host that never joins is removed and reported, and another is provisioned later', async (t) => {
  const { cloud, cluster, stored, service, run } = await start(t);
  cloud.fate = () => ({ joinMs: Number.POSITIVE_INFINITY });
  const id = await service(3);
  await run(33);
  t.is(stored().hostPool?.givenUp, 1);
  t.is(cloud.removed.length, 1);
  t.regex(stored().hostPool?.note ?? '', /the last host never joined/);
  cloud.fate = () => ({});
  await run(12);
  t.is(cluster.serving(id).length, 3);
  t.is(cloud.made.size, 2);
});

test('a failing provisioning program is retried for the same host with backoff', async (t) => {
  const { cloud, cluster, stored, service, run } = await start(t, {
    settings: { joinWithinNs: 60 * SECOND },
  });
  let calls = 0;
  cloud.fate = () => {
    calls += 1;
    return calls < 3 ? { error: 'quota exceeded', isRefused: true } : {};
  };
  const id = await service(3);
  await run(4);
  t.like(stored().hostPool?.hosts[0], { failures: 1, error: 'quota exceeded' });
  await run(25);
  t.is(calls, 3);
  t.is(cloud.made.size, 1);
  t.is(cluster.serving(id).length, 3);
});

test('the pool stays between its minimum and maximum size', async (t) => {
  const { cloud, stored, set, service, run } = await start(t, { settings: { min: 1, max: 2 } });
  await run(20);
  t.deepEqual(states(stored()), ['joined']);
  await service(20);
  await run(20);
  t.is(cloud.machines.size, 2);
  t.regex(stored().hostPool?.note ?? '', /the pool has 2 hosts, and the maximum is 2/);
  await set({ min: 0, max: 0 });
  await run(20);
  t.is(cloud.machines.size, 2, 'they have something to do');
});

test('a failed host is removed once its tasks run elsewhere', async (t) => {
  const { cloud, cluster, stored, service, run } = await start(t);
  const id = await service(3);
  await run(10);
  await cluster.down(stored().hostPool?.hosts[0]?.nodeId ?? '');
  await run(30);
  t.is(cluster.serving(id).length, 3);
  t.is(cloud.made.size, 2);
  t.is(cloud.machines.size, 1);
});

test('an idle host that is draining is kept when tasks become pending again', async (t) => {
  const { cloud, cluster, stored, service, scale, run } = await start(t);
  cluster.behaviour = () => ({ stopMs: 60_000 });
  const everywhere = serviceFixture({ spec: { mode: { $case: 'global', value: {} } } });
  await cluster.create(everywhere);
  const id = await service(3);
  await run(10);
  cluster.behaviour = (task) => (task.serviceId === id ? { stopMs: 10 } : { stopMs: 60_000 });
  await scale(id, 0);
  await run(20);
  t.deepEqual(states(stored()), ['draining']);
  await scale(id, 3);
  await run(10);
  t.is(cluster.serving(id).length, 3);
  t.is(cloud.made.size, 1);
  const node = cluster.fixture.store.get('node', stored().hostPool?.hosts[0]?.nodeId ?? '');
  t.is(node?.spec?.availability, NodeAvailability.ACTIVE);
});

test('tasks are consolidated to free a host when the operator enables it', async (t) => {
  const { cloud, cluster, stored, set, service, scale, run } = await start(t);
  const id = await service(6);
  await run(15);
  t.is(cloud.machines.size, 2);
  const pool = new Set(stored().hostPool?.hosts.map(({ nodeId }) => nodeId));
  await scale(id, 3);
  await run(25);
  // Each of the three nodes runs one task, so none is idle.
  t.is(cluster.serving(id).filter(({ nodeId }) => pool.has(nodeId)).length, 2);
  t.is(cloud.machines.size, 2);
  await set({ pack: true });
  await run(80);
  t.is(cluster.serving(id).length, 3);
  t.is(cloud.machines.size, 1);
  t.is(cloud.made.size, 2);
});

test('consolidation keeps the hosts that the expected memory use needs', async (t) => {
  const { cloud, cluster, set, service, run } = await start(t);
  const reserving = await service(6);
  await run(15);
  const id = await cluster.create(
    serviceFixture({ spec: { mode: { $case: 'replicated', value: { replicas: 3 } } } }),
  );
  await cluster.fixture.writer.write([sizeAction(id, 5 * GIB)]);
  await run(5);
  await cluster.update(reserving, (spec) => withReplicas(spec, 0));
  await set({ pack: true });
  await run(80);
  t.is(cloud.machines.size, 2);
  await cluster.fixture.writer.write([sizeAction(id, 3 * GIB)]);
  await run(120);
  t.deepEqual([cloud.machines.size, cluster.serving(id).length], [1, 3]);
});

const BINDS = {
  'shoal.binds': JSON.stringify([{ source: '/srv', kind: 'host', path: '/srv', nodes: ['a'] }]),
};

for (const [title, memory, mounts, hosts, note, labels] of [
  ["the autoscaler's shortage provisions hosts for the tasks' expected size", {}, [], 2, /^$/, {}],
  [
    'a shortage that one client may have caused provisions no host',
    { isOneClient: true },
    [],
    0,
    /^no host is provisioned for .* one client/,
    {},
  ],
  [
    'a shortage of a service with a host path of some nodes names the path',
    {},
    [],
    0,
    /could not run tasks .* nodes that have \/srv/,
    BINDS,
  ],
  [
    'a shortage of slots whose volumes are on the full node provisions no host',
    {},
    [{ type: 'volume', source: 'data-{{.Task.Slot}}', target: '/data' }],
    0,
    /could not run tasks .* volume data-\d is on/,
    {},
  ],
] as const) {
  test(title, async (t) => {
    const { cloud, cluster, stored, run } = await start(t, { settings: { idleNs: 600 * SECOND } });
    const task = taskSpecFixture({ container: { image: 'app:1', mounts: [...mounts] } });
    const mode = { $case: 'replicated', value: { replicas: 5 } } as const;
    const serviceId = await cluster.create(
      serviceFixture({ spec: { mode, task, labels, autoscale: { max: 9 } } }),
    );
    await run(2);
    await cluster.update(serviceId, (spec) => withReplicas(spec, 1));
    await run(5);
    // One more task fits on the node, and two fit on each new host. The record stays although the hosts have joined.
    const shortage = { tasks: 4, sinceMs: cluster.nowMs, atMs: cluster.nowMs, obstacle: '' };
    await cluster.fixture.writer.write([
      sizeAction(serviceId, 3 * GIB),
      scaleDecisionAction({
        serviceId,
        serviceName: '',
        record: undefined,
        memory: { ...EMPTY_MEMORY, ...memory, shortage },
      }),
    ]);
    await run(15);
    t.is(cloud.made.size, hosts);
    t.regex(stored().hostPool?.note ?? '', note);
  });
}

/** Starts a service without reservations, whose CPU target is half a node. */
async function cpuBound(
  t: ExecutionContext,
  settings: Partial<HostPoolSpec>,
  autoscale: object = {},
) {
  const cpus = new Cpus();
  const it = await start(t, { settings, cpus });
  const average = nanoCpusOf(it.cluster.nodes[0]?.description) / 2e9;
  const metrics = [{ kind: { $case: 'cpu', value: { average } } }] as const;
  const id = await it.cluster.create(
    serviceFixture({
      spec: {
        mode: { $case: 'replicated', value: { replicas: 2 } },
        autoscale: {
          max: 9,
          metrics: [...metrics],
          down: { stabilizeNs: 10 * SECOND },
          ...autoscale,
        },
      },
    }),
  );
  const load = async (demand: number, seconds: number) => {
    let served = 0;
    for (let second = 0; second < seconds; second++) {
      await it.run(1);
      served = await cpus.serve(it.cluster, id, demand);
    }
    return served;
  };
  return { ...it, load, scaling: () => it.cluster.fixture.store.get('autoscaling', id) };
}

test('a service on saturated CPUs gets a host, serves more, and gives the host back', async (t) => {
  const { cloud, load } = await cpuBound(t, {});
  t.true((await load(1.3, 40)) > 1.25);
  t.is(cloud.made.size, 1);
  await load(0.2, 70);
  t.deepEqual([cloud.made.size, cloud.machines.size], [1, 0]);
});

test('packing keeps a host until the other nodes can carry its CPU load', async (t) => {
  const { cloud, load } = await cpuBound(t, { pack: true }, { min: 2 });
  await load(1.3, 20);
  await load(0.8, 60);
  t.deepEqual([cloud.made.size, cloud.machines.size], [1, 1]);
  await load(0.5, 40);
  t.deepEqual([cloud.made.size, cloud.machines.size], [1, 0]);
});

for (const [title, settings, autoscale] of [
  ['the pool is at its maximum', { max: 0 }, {}],
  ['no task could get to a new host', {}, { max: 2 }],
] as const) {
  test(`saturated CPUs are only reported if ${title}`, async (t) => {
    const { cloud, load, scaling } = await cpuBound(t, settings, autoscale);
    await load(1.3, 25);
    t.is(cloud.made.size, 0);
    t.is(scaling()?.memory?.overload?.reason, 'no-cpu');
    t.notRegex(scaling()?.records.at(-1)?.message ?? 'steady', /steady/);
  });
}

test('without a provisioning program the pool does nothing and reports why', async (t) => {
  const cluster = await SimulatedCluster.start({
    nodes: 1,
    loop: (deps, signal) =>
      runHostPool(
        { ...deps, program: undefined, getFromNode: respondingWith(), rootDigest: () => '' },
        signal,
      ),
  });
  t.teardown(() => cluster.stopLeading());
  const stored = cluster.fixture.store.cluster() as Cluster;
  const spec = { ...(stored.spec as ClusterSpec), hostPool: { ...SETTINGS, min: 2 } };
  await cluster.fixture.writer.write([updateAction('cluster', { ...stored, spec })]);
  await cluster.run(3_000);
  const pool = cluster.fixture.store.cluster()?.hostPool;
  t.deepEqual(pool?.hosts, []);
  t.regex(pool?.note ?? '', /host-program is not configured/);
});

test('a pool whose state was lost is rebuilt from the labels of its nodes', async (t) => {
  const { cloud, cluster, stored, service, scale, run } = await start(t);
  const id = await service(3);
  await run(10);
  const { hostPool: _, ...rest } = stored();
  await cluster.fixture.writer.write([updateAction('cluster', rest)]);
  await scale(id, 0);
  await run(30);
  t.is(cloud.machines.size, 0);
});

for (const seed of seeds(12)) {
  test(`limits hold under failures, and no unneeded host remains afterwards, seed ${seed}`, async (t) => {
    const random = new SeededRandom(seed);
    const chance = (one: number) => random.next() < one;
    const { cloud, cluster, stored, service, scale, run } = await start(t, {
      seed,
      ...(seed % 2 === 0 && { faults: new SeededRandom(seed + 1000) }),
    });
    cloud.fate = () => ({
      ...(chance(0.2) && { error: 'no luck', isRefused: chance(0.5) }),
      joinMs: chance(0.2) ? Number.POSITIVE_INFINITY : random.next() * 20_000,
    });
    cluster.onStep = () => {
      t.true(cloud.machines.size <= SETTINGS.max, `${cloud.machines.size} machines`);
      const adding = states(stored()).filter((state) => state === 'adding').length;
      t.true(adding <= SETTINGS.maxAdding, `${adding} hosts are added`);
    };
    const id = await service(1);
    for (let round = 0; round < 6; round++) {
      await scale(id, Math.floor(random.next() * 12)).catch((error: unknown) => {
        if (!isShoalError(error, 'out-of-sequence')) throw error;
      });
      await run(Math.ceil(random.next() * 25));
      if (!chance(0.5)) continue;
      await cluster.stopLeading();
      cluster.lead();
    }
    cloud.fate = () => ({});
    // Wait until the machines that never join have been abandoned.
    await run(60);
    await scale(id, 5);
    await run(60);
    t.is(cluster.serving(id).length, 5);
    t.deepEqual(
      new Set(cloud.machines.keys()),
      new Set(stored().hostPool?.hosts.map(({ name }) => name)),
    );
    await scale(id, 0);
    await run(40);
    t.is(cloud.machines.size, 0);
  });
}
