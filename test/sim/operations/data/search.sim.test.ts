// The tests are serial because the planted faults share the module loader.
import test from 'ava';
import { plantedBugs, seeds } from '../../../support/sample.ts';
import { failureReport } from '../outcome.ts';
import { FAULTS, findFault } from './faults.ts';
import { runDataSeed } from './run.ts';

const SEEDS = 36;

test.serial('no sequence of commands loses a write without saying so', async (t) => {
  for (const seed of seeds(SEEDS))
    t.is(failureReport(await runDataSeed(seed)), undefined, `seed ${seed}`);
});

test.serial(
  'no write is lost while the store has the format of the previous release',
  async (t) => {
    for (const seed of seeds(SEEDS / 3))
      t.is(
        failureReport(await runDataSeed(seed, undefined, { isUpgrading: true })),
        undefined,
        `seed ${seed}`,
      );
  },
);

test.serial('the search draws crashes and reboots beside the other operations', async (t) => {
  const missing = new Set([
    'crashes',
    'restart',
    'admissions after a boot without a leader',
    'statuses with several exits',
    'copies handed over',
    ...['a move', 'a restore', 'an update', 'a job'].map((what) => `reboots during ${what}`),
  ]);
  for (let seed = 1; seed <= 100 && missing.size > 0; seed++) {
    const { world } = await runDataSeed(seed, undefined, { focus: { hasFaults: true } });
    for (const event of Object.keys(world.journal.counts)) missing.delete(event);
  }
  t.deepEqual([...missing], []);
});

for (const fault of plantedBugs(FAULTS)) {
  test.serial(`the search finds the fault: ${fault.name}`, async (t) => {
    t.truthy(await findFault(fault));
  });
}
