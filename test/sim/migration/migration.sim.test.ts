// Upgrades the managers one at a time under writes, killed leaders and power cuts, until the store is migrated. See
// README.md.
import test from 'ava';
import { plantedBugs, seeds } from '../../support/sample.ts';
import { detect, MIGRATION_MUTANTS } from './mutants.ts';
import { report, runUpgrade } from './run.ts';

for (const seed of seeds(20)) {
  test.serial(`a migration under faults leaves equal replicas, seed ${seed}`, async (t) => {
    const result = await runUpgrade(seed);
    t.is(result.breach, undefined, report(result));
  });
}

for (const mutant of plantedBugs(MIGRATION_MUTANTS)) {
  test.serial(`the simulation detects that ${mutant.name}`, async (t) => {
    t.is((await detect(mutant, mutant.seed ?? 1, 300))?.breach?.rule, mutant.rule);
  });
}
