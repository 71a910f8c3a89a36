// One seeded history of faults and operator actions, followed by the checks for progress and leaks.

import { approveStart } from '../../../manager/store/start-gate.ts';
import { removeAction } from '../../../manager/store/tables.ts';
import { NodeAvailability } from '../../../shared/gen/shoal/v1/objects.ts';
import { VolumeSnapshot } from '../../../shared/gen/shoal/v1/storage.ts';
import { VOLUME_WATCHDOG_LABEL } from '../../../shared/labels/names.ts';
import { stepClock } from '../clock-steps.ts';
import { type Backup, type Loops, NODES, World } from './world.ts';

const VOLUMES = {
  disk: { driver: 'disk' },
  nfs: { driver: 'nfs' },
  leased: { driver: 'nfs', labels: { [VOLUME_WATCHDOG_LABEL]: '10s' } },
  onewriter: { driver: 'nfs', access: { scope: 'multi', sharing: 'onewriter' } },
  shared: { driver: 'nfs', access: { scope: 'single', sharing: 'all' } },
};
const NAMES = Object.keys(VOLUMES);
const EVENTS = 20;

/** Returns the invariants that the history violates. */
export async function runHistory(seed: number, loops?: Loops): Promise<string[]> {
  const world = await World.start(seed, loops);
  // The search for an injected bug runs without steps, because none of these bugs concerns the clock.
  if (loops === undefined) stepClock(world.clock, seed);
  world.hasFaults = true;
  for (const [name, spec] of Object.entries(VOLUMES)) {
    await world.addVolume(name, spec);
    await world.addService(name, name, 2);
  }
  // The driver creates this volume while its removal is already requested.
  await world.addVolume('brief', { driver: 'disk' });
  await world.run(1);
  await world.change('volume', 'brief', (now) => ({ ...now, pendingDelete: true }));
  const backups: Backup[] = [];
  for (let event = 0; event < EVENTS && world.violations.length === 0; event++) {
    backups.push(world.backup());
    await disturb(world, backups);
    await world.run(1 + Math.floor(world.random.next() ** 2 * 30));
  }
  if (world.violations.length === 0) await finish(world);
  await world.stop();
  return [...new Set(world.violations)];
}

async function disturb(world: World, backups: readonly Backup[]): Promise<void> {
  const pick = <T>(items: readonly T[]) =>
    items[Math.floor(world.random.next() * items.length)] as T;
  const [nodeId, name] = [pick(NODES), pick(NAMES)];
  const host = world.host(nodeId);
  await pick<() => unknown>([
    () => world.changeLeader(),
    () => world.restore(pick(backups)),
    async () => {
      await isolate(world, pick([name, 'onewriter']));
      await world.restore(pick(backups));
    },
    async () => {
      const service = pick([name, 'onewriter']);
      await isolate(world, service);
      await scale(world, service, 0);
      await world.run(2);
      await scale(world, service, 2);
    },
    () => world.connect(nodeId, false),
    () => world.connect(nodeId, true),
    () => world.connect(nodeId, true),
    () => world.forceUpdate(name),
    () => host.containers.clear(),
    () => setAvailability(world, nodeId, pick([NodeAvailability.DRAIN, NodeAvailability.ACTIVE])),
    async () => {
      host.powerOff();
      await world.connect(nodeId, false);
      for (const { id } of world.store.byKey('claim', 'node', nodeId)) {
        await world.change('claim', id, (claim) => ({ ...claim, detachRequested: true }));
      }
      await world.run(1);
    },
    () => scale(world, name, pick([0, 2])),
    () =>
      world.change('volume', 'disk', (now) => ({
        ...now,
        spec: now.spec && { ...now.spec, requiredBytes: now.info ? world.store.index : 0 },
        snapshots: [
          ...now.snapshots.map((one) => ({ ...one, pendingDelete: true })),
          VolumeSnapshot.fromPartial({ id: `s${world.store.index}` }),
        ],
      })),
  ])();
}

/** Disconnects a node on which the service runs. */
async function isolate(world: World, service: string): Promise<void> {
  const [task] = world.running(service);
  if (task !== undefined) await world.connect(task.nodeId, false);
}

function scale(world: World, service: string, replicas: number) {
  const mode = { $case: 'replicated', value: { replicas } } as const;
  return world.change('service', service, (now) => ({
    ...now,
    spec: now.spec && approveStart({ ...now.spec, mode }),
  }));
}

export function setAvailability(world: World, id: string, availability: NodeAvailability) {
  return world.change('node', id, (now) => ({
    ...now,
    spec: now.spec && { ...now.spec, availability },
  }));
}

async function finish(world: World): Promise<void> {
  const { store, driver } = world;
  world.hasFaults = false;
  for (const id of NODES) {
    await world.connect(id, true);
    await setAvailability(world, id, NodeAvailability.ACTIVE);
  }
  const isServed = () =>
    [...store.all('service')].every(
      ({ id, spec }) =>
        world.running(id).length > 0 ||
        (spec?.mode?.$case === 'replicated' && spec.mode.value.replicas === 0),
    );
  await world.run(300, isServed);
  world.check(isServed(), 'a service did not recover');
  await world.writer.write(NAMES.map((name) => removeAction('service', name)));
  for (const name of NAMES) {
    await world.change('volume', name, (now) => ({
      ...now,
      pendingDelete: true,
      snapshots: now.snapshots.map((one) => ({ ...one, pendingDelete: true })),
    }));
  }
  const stored = () => store.count('volume') + store.count('claim') + store.count('task');
  await world.run(300, () => stored() === 0);
  world.check(stored() === 0, 'leaked a claim, volume or task');
  world.check(driver.volumes.size + driver.snapshots.size === 0, 'leaked storage in the driver');
}
