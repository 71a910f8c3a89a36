// The tests are serial because the planted faults share the module loader.
import test from 'ava';
import { plantedBugs, seeds } from '../../../support/sample.ts';
import { failureReport } from '../outcome.ts';
import { FAULTS, findFault } from './faults.ts';
import { runDataSeed } from './run.ts';

const SEEDS = 24;

test.serial('no sequence of commands loses a write without saying so', async (t) => {
  for (const seed of seeds(SEEDS))
    t.is(failureReport(await runDataSeed(seed)), undefined, `seed ${seed}`);
});

test.serial(
  'no write is lost while the store has the format of the previous release',
  async (t) => {
    for (const seed of seeds(SEEDS / 3))
      t.is(failureReport(await runDataSeed(seed, undefined, true)), undefined, `seed ${seed}`);
  },
);

for (const fault of plantedBugs(FAULTS)) {
  test.serial(`the search finds the fault: ${fault.name}`, async (t) => {
    t.truthy(await findFault(fault));
  });
}

for (const [seed, title] of [
  [302141, 'a replica follows its own copy while another copy has just moved too'],
  [303442, 'a copy that is chosen while the replicas stop sharing one gets a replica'],
  [310923, 'a volume is not replaced while the first task that mounts it is starting'],
  [314250, 'a prune keeps a copy that was left before the replicas spread again'],
  [317513, 'a replica returns to the chosen copy although an update replaces its new task'],
  [319044, 'another stack is refused a host path to which a stopping task still writes'],
  [321310, 'a rollback does not replace a volume whose first task has just been created'],
  [325357, 'a replica that has moved without a mount reports the copy that it has left'],
  [328907, 'a task that waits for a reboot does not return to a copy that was given up'],
  [331668, 'a replica keeps the chosen copy if its task starts just as an update replaces it'],
  [334529, 'a volume is not replaced while its first task waits for its predecessor'],
  [334694, 'a retired copy cannot be chosen while a release returns to its successor'],
  [338670, 'a new replica reports its copy if its first task starts just as a drain replaces it'],
] as const) {
  test.serial(title, async (t) => {
    t.is(failureReport(await runDataSeed(seed)), undefined);
  });
}
