// Tests the answer about the loss of a server by doing it: draws a stack and a state, asks, cuts the power of a node, and compares.

import { SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import type { ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { Client, STACK } from '../client.ts';
import { DataAlerts } from '../oracle/data-alerts.ts';
import { recordRule } from '../oracle/records.ts';
import { type Outcome, outcomeOf } from '../outcome.ts';
import type { Code } from '../world/environment.ts';
import { World } from '../world/world.ts';
import { LossOracle } from './oracle.ts';
import { Programs } from './programs.ts';
import { drawSpec, GIB, shopSpecs } from './specs.ts';
import {
  deploy,
  drawPrograms,
  enableDns,
  equipNodes,
  refused,
  type Scene,
  STATES,
  startTransfer,
} from './states.ts';

/** The numbers of managers and workers. */
const CLUSTERS = [
  [3, 0],
  [3, 1],
  [3, 0],
  [3, 2],
  [5, 0],
  [3, 1],
  [1, 2],
] as const;
/** Every seed that is a multiple of this runs the replicated shop. */
const SHOP_EVERY = 20;
/** How long the run continues after the lost servers have returned. */
const RETURN_MS = 15_000;

export async function runLossSeed(seed: number, code?: Code): Promise<Outcome> {
  const isShop = seed % SHOP_EVERY === 0;
  const [managers, workers] = (isShop ? undefined : CLUSTERS[seed % CLUSTERS.length]) ?? [3, 0];
  const world = await World.start({
    seed,
    managers,
    workers,
    code,
    heartbeatMs: 2_000,
    reportsStorage: true,
  });
  const { random, journal, store, clock } = world;
  const programs = new Programs(world);
  world.observers.push(recordRule(world));
  const alerts = new DataAlerts(world, (service) => programs.isStateless(service));
  return await outcomeOf(world, async () => {
    const keys = [...'abcde'].slice(0, random.between(1, 5));
    const isOfDocker = random.chance(0.3);
    const specs = isShop
      ? shopSpecs()
      : keys.map((key, index) => drawSpec(random, key, keys.slice(0, index), isOfDocker));
    for (const spec of specs) journal.note('spec', summaryOf(spec));
    const scene = { world, client: new Client(world), programs, specs };
    const oracle = new LossOracle(scene);
    for (const { name } of specs)
      world.usage.bytes.set(name, GIB * (isShop ? 1 : random.pick([0.25, 0.25, 0.25, 2, 4.5])));
    await (isShop ? enableDns(scene) : equipNodes(scene));
    if (!isShop) await drawPrograms(scene);
    await deploy(scene);
    if (!isShop) await drawState(scene);

    const { mirror } = world.requireLeader().account;
    const members = world.term?.status().members ?? [];
    const source = { store, clock, mirror, members, getFromNode: programs.getFromNode };
    const [answer] = await world.code.serverLossOf(source, SOCKET_CALLER, {
      stack: STACK,
      includesUnknown: true,
    });
    journal.note('status', JSON.stringify(answer ?? 'no answer'));
    const survives = answer?.survives;
    if (isShop && !survives) world.fail('loss', 'the replicated shop is not told that it survives');
    if (survives) journal.count('survives');
    else if (answer?.servers.length === 0) journal.count('unknown or short of memory');
    const up = world.hosts.filter(({ isOn }) => isOn);
    const busy = up.filter(({ tasks }) => tasks.running.length > 0);
    await oracle.lose(
      random.pick(busy.length > 0 && random.chance(0.7) ? busy : up),
      answer,
      source,
    );
    for (const host of world.hosts) host.repair();
    await world.run(RETURN_MS);
    await programs.slots.checkVisible();
    await alerts.checkRemaining();
  });
}

function summaryOf({ name, mode, labels, task }: ServiceSpec): string {
  const mounts = task?.container?.mounts.map(({ source, target }) => `${source}:${target}`);
  return JSON.stringify([name, mode, labels, mounts, task?.placement, task?.restart?.condition]);
}

async function drawState(scene: Scene): Promise<void> {
  const { world } = scene;
  const { random, journal } = world;
  for (const [name, [chance, enter]] of Object.entries(STATES)) {
    if (!random.chance(chance)) continue;
    journal.note('state', name);
    await Promise.resolve(scene)
      .then(enter)
      .then(() => journal.count(`state: ${name}`), refused(world));
  }
  await world.run(45_000);
  if (random.chance(0.6) && (await startTransfer(scene))) journal.count('state: a transfer');
}
