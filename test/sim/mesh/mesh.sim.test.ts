// Goal: the mesh connects every pair of nodes that can be connected, by the best path and at a bounded cost, and a
// switch loses no packet. Method: seeded topologies and faults in `world.ts`. Planted bugs show that the checks work.
import assert from 'node:assert/strict';
import { setImmediate } from 'node:timers/promises';
import test from 'ava';
import { MeshNode } from '../../../agent/network/mesh/mesh.ts';
import { planMesh } from '../../../manager/nodes/mesh/plan.ts';
import { MeshPhase, OverlayReach } from '../../../shared/gen/shoal/v1/objects.ts';
import { PRIVATE_ADDRESS_LABEL, PRIVATE_NETWORK_LABEL } from '../../../shared/labels/names.ts';
import { plantedBugs, seeds } from '../../support/sample.ts';
import { loadEdited } from '../mutants.ts';
import { SeededRandom } from '../random.ts';
import { type Machine, type Production, pairOf, World } from './world.ts';

/** The simulated time within which the paths must be correct again after a fault. */
const REPAIR_MS = 8_000;
const SEEDS = 12;

function pairs({ alive }: World): [Machine, Machine][] {
  return alive.flatMap((a) =>
    alive.flatMap((b) => (a === b ? [] : [[a, b] as [Machine, Machine]])),
  );
}

function checkPaths(world: World): void {
  for (const [a, b] of pairs(world)) {
    const path = world.trace(a, b);
    const canRelay = (relay: Machine) =>
      relay.isManager && world.hasLink(a, relay) && world.hasLink(b, relay);
    if (world.hasLink(a, b)) assert.equal(path, 'direct', `${pairOf(a, b)} is not direct`);
    else if (world.alive.some(canRelay))
      assert.ok(typeof path === 'object' && path.isManager, `${pairOf(a, b)} has no relay`);
  }
  const addresses = [...(world.alive[0]?.hosts.values() ?? [])].map((host) => host.dataPathAddress);
  assert.equal(new Set(addresses).size, addresses.length, 'two hosts have the same address');
}

/** Adds a node. If a down node has its address, that node gets another one, which does not count as a further change. */
function join(world: World, nat: number): void {
  const down = world.machines.filter(({ isAlive }) => !isAlive).map(({ id }) => id);
  const before = world.hosts;
  const joined = world.join(nat);
  const address = world.hosts.get(joined.id)?.dataPathAddress;
  for (const id of down)
    if (before.get(id)?.dataPathAddress === address) world.changedHosts.delete(id);
}

async function runFaults(production: Production, seed: number): Promise<void> {
  const random = new SeededRandom(seed);
  const world = new World(production, random);
  world.hasOverlayProbes = seed % 2 === 1;
  world.setEnabled(true);
  for (let index = 0; index < 7; index++)
    world.join(index < 3 ? 0 : random.between(0, 3), index < 3);
  await world.runFor(REPAIR_MS);
  for (let step = 0; step < 12; step++) {
    checkPaths(world);
    world.changedHosts.clear();
    const fault = random.pick(['cut', 'cut', 'isolate', 'heal', 'power', 'power', 'join']);
    const [a, b] = random.shuffled(world.machines) as [Machine, Machine];
    if (fault === 'cut') world.cuts.add(pairOf(a, b));
    if (fault === 'isolate') for (const other of world.machines) world.cuts.add(pairOf(a, other));
    if (fault === 'heal') world.cuts.clear();
    if (fault === 'join') join(world, random.between(0, 3));
    if (fault === 'power') a.isAlive ? world.kill(a) : world.boot(a);
    await world.runFor(REPAIR_MS, () => {
      for (const [x, y] of random.chance(0.1) ? pairs(world) : [])
        assert.notEqual(world.trace(x, y), 'clear text', `${pairOf(x, y)} is in clear text`);
    });
    const isDeath = fault === 'power' && !a.isAlive;
    if (isDeath || fault === 'join' || fault === 'cut')
      assert.ok(world.changedHosts.size <= 1, `${fault} changed ${[...world.changedHosts]}`);
  }
  checkPaths(world);
}

/** A firewall blocks the mesh's port between two workers, so the switch must wait until they have a relay. */
async function runSwitches(production: Production, seed: number): Promise<void> {
  const random = new SeededRandom(seed);
  const world = new World(production, random);
  world.join(0, true);
  world.cuts.add(pairOf(world.join(0), world.join(0)));
  world.join(0);
  await world.runFor(1_000);
  const checkDelivery = () => {
    for (const [a, b] of pairs(world))
      assert.ok(world.trace(a, b), `${pairOf(a, b)} lost a packet`);
  };
  for (const isEnabled of [true, false, true]) {
    // The administrator starts the switch, cancels it, and starts it again.
    for (const setting of [isEnabled, !isEnabled]) {
      world.setEnabled(setting);
      await world.runFor(random.between(300, 1_500), checkDelivery);
    }
    world.setEnabled(isEnabled);
    await world.runFor(2 * REPAIR_MS, checkDelivery);
    const phases = new Set(world.alive.map((machine) => world.phaseOf(machine)));
    assert.deepEqual([...phases], [isEnabled ? MeshPhase.ENFORCED : MeshPhase.OFF]);
  }
}

for (const seed of seeds(SEEDS)) {
  test.serial(`paths follow faults, seed ${seed}`, async (t) => {
    await t.notThrowsAsync(runFaults({ MeshNode, planMesh }, seed));
  });
  test.serial(`a switch loses no packet, seed ${seed}`, async (t) => {
    await t.notThrowsAsync(runSwitches({ MeshNode, planMesh }, seed));
  });
}

test.serial('a worker loses its tasks only if it is isolated while it has a session', async (t) => {
  const world = new World({ MeshNode, planMesh }, new SeededRandom(1));
  world.setEnabled(true);
  const [manager, worker] = [world.join(0, true), world.join(0)];
  const reach = () => worker.mesh?.status?.reach;
  await world.runFor(REPAIR_MS);
  // No other manager can report that the only one is down. A long heartbeat period delays the end of the session.
  world.cuts.add(pairOf(manager, worker));
  await world.runFor(30_000);
  t.is(reach(), OverlayReach.UNREACHABLE);
  worker.mesh?.setConnected(false);
  t.is(reach(), OverlayReach.SUSPECT);
  await world.runFor(60_000);
  worker.mesh?.setConnected(true);
  await world.runFor(10_000);
  t.is(reach(), OverlayReach.SUSPECT);
  await world.runFor(10_000);
  t.is(reach(), OverlayReach.UNREACHABLE);
  world.cuts.clear();
  await world.runFor(REPAIR_MS);
  t.is(reach(), undefined);
});

test.serial(
  "the overlay's probes replace those of a direct path, and delay no report",
  async (t) => {
    const observe = async (hasOverlayProbes: boolean) => {
      const world = new World({ MeshNode, planMesh }, new SeededRandom(1));
      world.hasOverlayProbes = hasOverlayProbes;
      world.setEnabled(true);
      const [, a, b] = [world.join(0, true), world.join(0), world.join(0)];
      const probesPerSecond = async () => {
        await world.runFor(REPAIR_MS);
        const before = world.probeCount;
        await world.runFor(10_000);
        return (world.probeCount - before) / 10;
      };
      const direct = await probesPerSecond();
      await world.runFor(500);
      world.cuts.add(pairOf(a, b));
      let reportMs = 0;
      for (; reportMs < REPAIR_MS && !a.mesh?.status?.report.failed.length; reportMs += 100)
        await world.runFor(100);
      return { direct, reportMs, relayed: await probesPerSecond() };
    };
    t.deepEqual(await observe(false), { direct: 6, reportMs: 4_500, relayed: 6 });
    t.deepEqual(await observe(true), { direct: 0, reportMs: 4_500, relayed: 2 });
  },
);

test.serial('the route to a node has the measured MTU of its first hop', async (t) => {
  const world = new World({ MeshNode, planMesh }, new SeededRandom(1));
  world.setEnabled(true);
  const [manager, a, b] = [world.join(0, true), world.join(1), world.join(2)];
  const mtus = () =>
    [manager, a, b].map(({ routeMtus }) => [1, 2, 3].map((number) => routeMtus.get(number) ?? 0));
  world.pathMtus.set(pairOf(manager, a), 1340);
  await world.runFor(2 * REPAIR_MS);
  t.deepEqual(mtus(), [
    [0, 1328, 1420],
    [1328, 0, 1328],
    [1420, 1420, 0],
  ]);
  // `peers` does not wait for the next periodic measurement.
  world.pathMtus.set(pairOf(manager, a), 1000);
  t.like(await a.mesh?.peers(), [{ mtu: 992 }, { relay: manager.id, mtu: 992 }]);
  world.pathMtus.clear();
  await world.runFor(2 * REPAIR_MS);
  t.deepEqual(new Set(mtus().flat()), new Set([0, 1420]));
});

test.serial('new nodes without a path to the manager do not make it isolated', async (t) => {
  const world = new World({ MeshNode, planMesh }, new SeededRandom(1));
  world.setEnabled(true);
  const [manager, a, b] = [world.join(0, true), world.join(0), world.join(0)];
  for (const machine of [a, b]) {
    world.change(machine, { description: { joinProblem: 'checking' } });
    world.cuts.add(pairOf(manager, machine));
  }
  await world.runFor(30_000);
  t.like(manager.mesh?.status, { problem: undefined, reach: undefined });
  t.regex(
    a.mesh?.joinProblem('unknown') ?? '',
    /allow UDP port 4788 between it and 203\.0\.113\.1$/,
  );
  world.cuts.clear();
  await world.runFor(REPAIR_MS);
  t.is(a.mesh?.joinProblem('unknown'), undefined);
});

test.serial('a new node finds its path without waiting for a round of probes', async (t) => {
  const world = new World({ MeshNode, planMesh }, new SeededRandom(1));
  world.setEnabled(true);
  const manager = world.join(0, true);
  await world.runFor(REPAIR_MS);
  const worker = world.join(0);
  world.change(worker, { description: { joinProblem: 'checking' } });
  const afterReconciliation = async () => {
    worker.mesh?.applied();
    await setImmediate();
    return worker.mesh?.joinProblem('unknown');
  };
  while (worker.mesh === undefined) await world.runFor(1);
  t.is(await afterReconciliation(), 'unknown');
  while (!manager.peers.has(worker.key)) await world.runFor(1);
  t.is(await afterReconciliation(), undefined);
});

test.serial('nodes in one private network use it until their path fails', async (t) => {
  const world = new World({ MeshNode, planMesh }, new SeededRandom(1));
  world.setEnabled(true);
  const [a, b, elsewhere, moved] = [
    world.join(0, true),
    world.join(0),
    world.join(0),
    world.join(0),
  ];
  for (const [machine, network, address, actual = address] of [
    [a, 'one', '10.0.0.1'],
    [b, 'one', '10.0.0.2'],
    [elsewhere, 'two', '10.0.0.2'],
    [moved, 'one', '10.0.0.4', '10.0.0.9'],
  ] as const) {
    const labels = { [PRIVATE_NETWORK_LABEL]: network, [PRIVATE_ADDRESS_LABEL]: address };
    world.change(machine, {
      spec: { labels },
      description: { inventory: { addresses: [actual] } },
    });
  }
  const endpoints = () => [b, elsewhere, moved].map(({ key }) => a.peers.get(key)?.endpoint);
  await world.runFor(REPAIR_MS);
  t.deepEqual(endpoints(), ['10.0.0.2:4788', '203.0.113.3:4788', '203.0.113.4:4788']);
  world.cuts.add(pairOf(a, b));
  await world.runFor(REPAIR_MS);
  t.is(endpoints()[0], '203.0.113.2:4788');
});

const BUGS = [
  [
    'the two ends choose different relays',
    runFaults,
    'paths.ts',
    'Math.min(a.number, b.number)',
    'a.number',
  ],
  ['a relay needs a path to only one end', runFaults, 'paths.ts', ' && !isBlocked(b, relay)', ''],
  ['a dead relay is kept', runFaults, 'paths.ts', 'Number(x.isDown) - Number(y.isDown)', '0'],
  ['workers relay', runFaults, 'paths.ts', '({ isRelay }) => isRelay', '() => true'],
  ['a path never recovers', runFaults, 'mesh.ts', "differing('up')", '[]'],
  ['one report blocks a pair', runFaults, 'plan.ts', ' && listed.get(b)?.has(a)', ''],
  ['duplicate addresses are kept', runFaults, 'plan.ts', 'Address = true', 'Address = false'],
  [
    'a switch does not wait for the nodes',
    runSwitches,
    'plan.ts',
    ' || report?.phase !== phase',
    ' || !report',
  ],
  ['a switch does not wait for the paths', runSwitches, 'plan.ts', '!report.meshProblem', 'true'],
] as const;

for (const [name, run, file, find, replace] of plantedBugs(BUGS)) {
  test.serial(`the simulation detects that ${name}`, async (t) => {
    const [directory, entry] =
      file === 'plan.ts' ? ['manager/nodes/mesh', file] : ['agent/network/mesh', 'mesh.ts'];
    const root = new URL(`../../../${directory}/`, import.meta.url).href;
    const edited = await loadEdited(name, [{ file, find, replace }], entry, root);
    const runAll = async () => {
      for (const seed of seeds(SEEDS))
        await run({ MeshNode, planMesh, ...(edited as Partial<Production>) }, seed);
    };
    await t.throwsAsync(runAll, { instanceOf: assert.AssertionError });
  });
}
