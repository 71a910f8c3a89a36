import { stepClock } from '../clock-steps.ts';
import type { SeededRandom } from '../random.ts';
import { Ambush } from './ambush.ts';
import { CHORES, type ChoreName } from './chores.ts';
import { Client } from './client.ts';
import { FAULT_NAMES, type FaultName, Nemesis } from './nemesis.ts';
import { type Operation, Operator } from './operator.ts';
import { STABLE_MS } from './oracle/moves.ts';
import { startCluster } from './oracle/rules.ts';
import { type Outcome, outcomeOf } from './outcome.ts';
import { race } from './races.ts';
import { loseAndRecover } from './recovery.ts';
import { settle } from './settle.ts';
import { serviceSpec } from './specs.ts';
import { SHARED_VOLUME, StackFile } from './stack-file.ts';
import { type Code, WRITE_FAULTS } from './world/environment.ts';
import { CSI_DRIVER } from './world/storage.ts';
import type { World } from './world/world.ts';

/** The operations that a run repeats most often. Every run also draws from all operations and faults. */
const PROFILES = {
  mixed: [],
  releases: [
    'deploy',
    'deploy',
    'rename',
    'rollback',
    'cancel',
    'scale',
    'change privilege',
    'change team',
    'change volume',
    'deploy another stack',
    'allow downtime',
    'remove unused volume',
  ],
  moves: ['drain', 'move', 'move', 'activate', 'restart', 'reboot', 'retire node'],
  reboots: ['reboot', 'reboot', 'upgrade', 'deploy', 'back up', 'drain', 'move', 'block'],
  nodes: [
    'resize pool',
    'reboot',
    'drain',
    'activate',
    'remove node',
    'rebalance',
    'scale',
    'preempt',
  ],
  recovery: ['back up', 'reboot', 'drain', 'deploy'],
} satisfies Record<string, readonly Operation[]>;

type Profile = keyof typeof PROFILES;
const PROFILE_NAMES = Object.keys(PROFILES) as Profile[];

/** The seeds that the tests run. */
export const CI_SEEDS = 24;

const OPERATIONS = 10;
const PAUSES_MS = [0, 5, 300, 1_000, 3_000, 6_000, 10_000];

/** Every third seed runs `races.ts`, and the others take turns with the profiles. */
export function profileOf(seed: number): Profile | 'races' {
  if (seed % 3 === 0) return 'races';
  return PROFILE_NAMES[(seed - Math.ceil(seed / 3)) % PROFILE_NAMES.length] as Profile;
}

/**
 * Overlaps random operations and faults, ends the faults, and waits for everything to finish. The search for a planted
 * bug omits that wait with `settles: false`.
 */
export async function runSeed(
  seed: number,
  code?: Code,
  { settles = true } = {},
): Promise<Outcome> {
  const world = await startCluster({
    seed,
    code,
    managers: 3,
    workers: 2,
    taskHistoryLimit: 2,
    latencyMs: seed % 5 === 0 ? 150 : 10,
  });
  return await outcomeOf(world, async () => {
    world.usage.draw();
    const isRace = profileOf(seed) === 'races';
    const file = new StackFile(world.random, isRace);
    const operator = new Operator(world, file, [choreOf(seed)]);
    await createWorkload(world, file, isRace);
    const isRecovering = await overlap(world, operator, seed);
    world.journal.note('fault', 'all faults end');
    if (!settles) return;
    await settle(world, operator, isRecovering);
    // The default moves begin only after the stable period, which takes longer than the rest of a run.
    if (seed % 8 === 2) await world.run(STABLE_MS + 120_000);
  });
}

/** Consecutive seeds take turns, so that the tests' seeds give each chore to at least two runs. */
function choreOf(seed: number): ChoreName {
  const names = Object.keys(CHORES) as ChoreName[];
  return names[(seed + Math.floor((seed - 1) / names.length)) % names.length] as ChoreName;
}

async function createWorkload(world: World, file: StackFile, isRace: boolean): Promise<void> {
  const client = new Client(world);
  const { random } = world;
  const createVolume = (name: string, scope: string) =>
    client.create('volume', { name, driver: CSI_DRIVER, access: { scope, sharing: 'all' } });
  if (Object.values(file.stores).some(({ storage }) => storage === 'cluster'))
    await createVolume(SHARED_VOLUME, 'multi');
  for (const volume of file.perNodeVolumes) world.ledger.untracked.add(volume);
  await client.deploy(file.specs());
  if (!isRace && random.chance(0.2))
    await client.create(
      'service',
      serviceSpec('logs', 'logs:1', { mode: { $case: 'global', value: {} } }),
    );
  if (!isRace && random.chance(0.3)) {
    await createVolume('media', 'single');
    await client.create('service', serviceSpec('media', 'media:1', { data: ['csi:media'] }));
  }
  await world.until('the first release', () => !client.isReleasing);
}

/** Returns a function that reports whether a recovery is still in progress. */
async function overlap(world: World, operator: Operator, seed: number): Promise<() => boolean> {
  const { random } = world;
  const profile = profileOf(seed);
  const nemesis = new Nemesis(world);
  const ambush = new Ambush(world, operator, nemesis);
  world.observers.push(ambush);
  world.latencyOf = (write) => ambush.latencyOf(write);
  world.holdFirstPass = () => ambush.holdFirstPass();
  world.faultOf = (write) => {
    if (ambush.rejects(write)) return 'reject';
    return world.fault(0.01) ? random.pick(WRITE_FAULTS) : undefined;
  };
  let isRecovering = false;
  if (profile === 'races') {
    await race(world, operator, nemesis, ambush);
    return () => isRecovering;
  }
  const all = Object.keys(operator.operations) as Operation[];
  const favored: readonly Operation[] = PROFILES[profile];
  const faults = faultsOf(random);
  const endSteps = seed % 7 === 1 ? stepClock(world.clock, 2 * seed + 1) : undefined;
  world.hasFaults = faults.length > 0;
  world.reached = () => void (world.fault(0.01) && nemesis.inject(random.pick(faults)));
  if (profile === 'recovery') operator.start('back up');
  for (let step = 0; step < OPERATIONS; step++) {
    if (profile === 'recovery' && step === OPERATIONS / 2) {
      const recovery = loseAndRecover(world, operator.client);
      isRecovering = recovery !== undefined;
      if (recovery)
        operator.follow('recover', [
          'lose all hosts, and recover',
          recovery.then(() => {
            isRecovering = false;
          }),
        ]);
    }
    if (world.fault(0.4)) ambush.arm();
    else ambush.disarm();
    if (!isRecovering) operator.continueChores();
    operator.start(random.pick(favored.length > 0 && random.chance(0.7) ? favored : all));
    await world.run(random.pick(PAUSES_MS));
    if (world.fault(0.35)) nemesis.inject(random.pick(faults));
    await world.run(random.pick(PAUSES_MS) / 2);
  }
  world.hasFaults = false;
  ambush.disarm();
  endSteps?.();
  nemesis.heal();
  return () => isRecovering;
}

/** Each run has a subset of the faults, so that rare operations also get to complete. */
function faultsOf(random: SeededRandom): FaultName[] {
  return random.chance(0.15) ? [] : FAULT_NAMES.filter(() => random.chance(0.5));
}
