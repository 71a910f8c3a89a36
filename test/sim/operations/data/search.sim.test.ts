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

for (const fault of plantedBugs(FAULTS)) {
  test.serial(`the search finds the fault: ${fault.name}`, async (t) => {
    t.truthy(await findFault(fault));
  });
}
