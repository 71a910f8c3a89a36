import { stepClock } from '../clock-steps.ts';
import type { SeededRandom } from '../random.ts';
import { Client } from './client.ts';
import { FAULT_NAMES, type FaultName, Nemesis } from './nemesis.ts';
import { type Operation, Operator } from './operator.ts';
import { startCluster } from './oracle/rules.ts';
import { type Outcome, outcomeOf } from './outcome.ts';
import { loseAndRecover } from './recovery.ts';
import { settle } from './settle.ts';
import { serviceSpec } from './specs.ts';
import { StackFile } from './stack-file.ts';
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
    'remove unused volume',
  ],
  moves: ['drain', 'move', 'move', 'activate', 'restart', 'reboot'],
  reboots: ['reboot', 'reboot', 'upgrade', 'deploy', 'back up', 'drain', 'move', 'block'],
  nodes: ['resize pool', 'reboot', 'drain', 'activate', 'remove node', 'rebalance', 'scale'],
  recovery: ['back up', 'reboot', 'drain', 'deploy'],
} satisfies Record<string, readonly Operation[]>;

type Profile = keyof typeof PROFILES;
const PROFILE_NAMES = Object.keys(PROFILES) as Profile[];

const OPERATIONS = 14;
const PAUSES_MS = [0, 5, 300, 1_000, 3_000, 6_000, 10_000];

export function profileOf(seed: number): Profile {
  return PROFILE_NAMES[seed % PROFILE_NAMES.length] as Profile;
}

/** Overlaps random operations and faults, ends the faults, and waits for everything to finish. */
export async function runSeed(seed: number, code?: Code): Promise<Outcome> {
  const world = await startCluster({
    seed,
    code,
    managers: 3,
    workers: 2,
    taskHistoryLimit: 2,
    latencyMs: seed % 5 === 0 ? 150 : 10,
  });
  return await outcomeOf(world, async () => {
    const operator = new Operator(world, new StackFile(world.random));
    await createWorkload(world, operator.file);
    const isRecovering = await overlap(world, operator, seed);
    world.journal.note('fault', 'all faults end');
    await settle(world, operator, isRecovering);
  });
}

async function createWorkload(world: World, file: StackFile): Promise<void> {
  const client = new Client(world);
  const { random } = world;
  await client.deploy(file.specs());
  if (random.chance(0.5))
    await client.create(
      'service',
      serviceSpec('logs', 'logs:1', { mode: { $case: 'global', value: {} } }),
    );
  if (random.chance(0.5)) {
    await client.create('volume', {
      name: 'media',
      driver: CSI_DRIVER,
      access: { scope: 'single', sharing: 'all' },
    });
    await client.create('service', serviceSpec('media', 'media:1', { data: ['csi:media'] }));
  }
  if (random.chance(0.3)) world.storage.addReplicated(world.host('n0'), world.host('n1'));
  await world.until('the first release', () => !client.isReleasing);
}

/** Returns a function that reports whether a recovery is still in progress. */
async function overlap(world: World, operator: Operator, seed: number): Promise<() => boolean> {
  const { random } = world;
  const profile = profileOf(seed);
  const nemesis = new Nemesis(world);
  const all = Object.keys(operator.operations) as Operation[];
  const favored: readonly Operation[] = PROFILES[profile];
  const faults = faultsOf(random);
  let isRecovering = false;
  const endSteps = seed % 7 === 1 ? stepClock(world.clock, 2 * seed + 1) : undefined;
  world.hasFaults = faults.length > 0;
  world.faultOf = () => (world.fault(0.01) ? random.pick(WRITE_FAULTS) : undefined);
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
    operator.start(random.pick(favored.length > 0 && random.chance(0.7) ? favored : all));
    await world.run(random.pick(PAUSES_MS));
    if (world.fault(0.35)) nemesis.inject(random.pick(faults));
    await world.run(random.pick(PAUSES_MS) / 2);
  }
  world.hasFaults = false;
  endSteps?.();
  nemesis.heal();
  return () => isRecovering;
}

/** Each run has a subset of the faults, so that rare operations also get to complete. */
function faultsOf(random: SeededRandom): FaultName[] {
  return random.chance(0.15) ? [] : FAULT_NAMES.filter(() => random.chance(0.5));
}
