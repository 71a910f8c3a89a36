// Checks that the simulation finds every planted bug. The tests are serial because they share the module loader.
import test from 'ava';
import { findMutant, MUTANTS } from './mutants.ts';

for (const mutant of MUTANTS) {
  test.serial(`the simulation finds the bug: ${mutant.name}`, async (t) => {
    t.truthy(await findMutant(mutant), `no trial has caused ${mutant.violation}`);
  });
}
