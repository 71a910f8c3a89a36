import type { Search } from '../cluster/seeds.ts';
import { detect, MIGRATION_MUTANTS } from './mutants.ts';
import { report, runUpgrade } from './run.ts';

/** Runs the seeds and returns whether all of them passed. */
export async function runSeeds({ from, count, events, verbose, tell }: Search): Promise<boolean> {
  const totals = new Map<string, number>();
  let failed = 0;
  for (let seed = from; seed < from + count; seed++) {
    const result = await runUpgrade(seed);
    if (verbose) tell(result.journal.join('\n'));
    if (result.breach !== undefined) {
      failed += 1;
      tell(report(result, events));
    }
    for (const [what, times] of Object.entries(result.counts))
      totals.set(what, (totals.get(what) ?? 0) + times);
  }
  const covered = [...totals].map(([what, times]) => `${what} ${times}`).sort();
  tell(`${count} seeds, ${failed} failed; ${covered.join(', ')}`);
  return failed === 0;
}

/** Returns whether every mutant was detected by some seed. */
export async function runMutantSeeds({ from, count, only, tell }: Search): Promise<boolean> {
  let missed = 0;
  for (const mutant of MIGRATION_MUTANTS.filter(({ name }) => name.includes(only))) {
    const { seed, breach } = (await detect(mutant, from, count)) ?? {};
    if (breach === undefined) missed += 1;
    tell(
      breach ? `caught  ${mutant.name}: seed ${seed}: ${breach.rule}` : `MISSED  ${mutant.name}`,
    );
  }
  return missed === 0;
}
