// One run of the search for lost data. It draws commands from the list of everything that changes services, tasks or volumes.
import { isRunning } from '../../../../manager/model/services/releases.ts';
import { isShoalError } from '../../../../shared/errors.ts';
import { isOpen } from '../../../../shared/maintenance/plan.ts';
import { replicasOf, withReplicas } from '../../../../shared/model/service/replicas.ts';
import { isOpenPhase } from '../../../../shared/model/volume/replacement.ts';
import { STATE_CHANGES } from '../../../inventory/state-changes.ts';
import { type Outcome, outcomeOf } from '../outcome.ts';
import type { Code } from '../world/environment.ts';
import { World } from '../world/world.ts';
import { COMMANDS, type CommandName, WEB, WEB_REPLICAS } from './commands.ts';
import { EXTERNAL_NETWORK } from './project.ts';
import { Session } from './session.ts';

const STEPS = 14;
const PAUSES_MS = [0, 300, 1_500, 6_000, 12_000];
const DRAWN = Object.values(STATE_CHANGES).flatMap(({ searched = [] }) => searched);

export async function runDataSeed(seed: number, code?: Code): Promise<Outcome> {
  const world = await World.start({ seed, code, managers: 3, workers: 2, taskHistoryLimit: 2 });
  const { random } = world;
  const isPinned = seed % 4 === 0;
  const names = seed % 4 === 1 ? ['db1', 'db2', 'db3'] : ['db'];
  const sources = Object.fromEntries(names.map((name) => [name, isPinned ? `/srv/${name}` : name]));
  const flags = { isBroken: false, isPinned, isReplicated: false, isGrouped: false };
  const web = {
    replicas: random.pick(WEB_REPLICAS),
    sharesOneCopy: random.chance(0.35),
    volumes: ['uploads'],
    hasExternalNetwork: false,
  };
  const session = new Session(world, { sources, version: 1, web, ...flags });
  return await outcomeOf(world, async () => {
    world.outside.queueLength = 1;
    await session.create('network', { name: EXTERNAL_NETWORK, driver: 'overlay' });
    await session.deployFile({});
    await world.until('the first release', () => !session.isReleasing);
    // A run repeats a few commands, so that the same two often meet.
    const favored = random.shuffled(DRAWN).slice(0, 5);
    world.hasFaults = seed % 3 === 0;
    for (let step = 0; step < STEPS; step++) {
      await perform(session, random.pick(random.chance(0.6) ? favored : DRAWN));
      await world.run(random.pick(PAUSES_MS));
      if (world.fault(0.25)) await disturb(session);
      session.checkStored();
    }
    world.hasFaults = false;
    await settle(session);
  });
}

/** The API can refuse any command, but an invalid request is a bug of the search. */
async function perform(session: Session, name: CommandName): Promise<void> {
  const { journal } = session.world;
  journal.note('operator', name);
  try {
    await COMMANDS[name](session);
    journal.count(name);
  } catch (error) {
    if (!isShoalError(error) || error.code === 'internal') throw error;
    journal.note('operator', `${name} is refused: ${error.message}`);
  }
}

async function disturb(session: Session): Promise<void> {
  const { world } = session;
  const { random } = world;
  if (random.chance(0.25)) return world.changeLeader();
  const service = random.chance(0.5) ? WEB : session.database();
  // Without two of its three managers, the cluster has no leader.
  const hosts = random.chance(0.2)
    ? random.shuffled(world.managers).slice(0, 2)
    : [world.host(session.nodesOf(service)[0] ?? random.pick(world.members).id)];
  for (const host of hosts) {
    if (random.chance(0.5)) host.die();
    else host.partition();
  }
  world.journal.count(hosts.length > 1 ? 'outages of the managers' : 'outages of a host');
  await world.run(random.pick([1_000, 15_000]));
  for (const host of hosts) host.repair();
}

/** Lets every service start, so that the oracle sees its data. A service that does not start must have a problem. */
async function settle(session: Session): Promise<void> {
  const { world } = session;
  const { store } = world;
  if (isOpen(session.plan)) await perform(session, 'cluster reboot');
  await perform(session, 'node activate');
  await world.until(
    'the transfers to end',
    () =>
      ![...store.all('release')].some((one) => isRunning(one) && one.state !== 'paused') &&
      !store.cluster()?.volumeReplacements.some(({ phase }) => isOpenPhase(phase)),
    40 * 60_000,
    1_000,
  );
  for (const { spec } of [...store.sorted('service')]) {
    const name = spec?.name ?? '';
    const isBroken = spec?.task?.container?.image.includes('bad');
    if (replicasOf(spec) === 0) await session.change(name, (live) => withReplicas(live, 1));
    const hasProblem = () =>
      [...store.all('alert')].some(({ subjectName }) => subjectName === name);
    await world.until(
      `${name} to run`,
      () => isBroken || session.ready(name).length > 0 || hasProblem(),
      600_000,
      500,
    );
  }
  await world.run(2_000);
  session.checkStored();
  await world.reaches(() => !session.uploads.hasUnreported, 60_000, 1_000);
  session.uploads.checkReported();
}
