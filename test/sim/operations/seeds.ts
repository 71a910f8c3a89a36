// The command line of `npm run sim -- --operations`, `--data` and `--loss`.
import { setImmediate } from 'node:timers/promises';
import { FAULTS, findFault } from './data/faults.ts';
import { runDataSeed } from './data/run.ts';
import { runLossSeed } from './loss/run.ts';
import { findMutant, MUTANTS } from './mutants.ts';
import { failureReport } from './outcome.ts';
import { profileOf, runSeed } from './run.ts';

type Search = Readonly<{
  from: number;
  count: number;
  /** Lines of the journal to print for a failure. */
  events: number;
  /** Selects the search for lost data. */
  data: boolean;
  /** Selects the test of the answer about the loss of a server. */
  loss: boolean;
  /** Prints how often each kind of event has occurred. */
  counts: boolean;
  /** Prints whole journals. */
  verbose: boolean;
  /** Selects the planted bugs whose name contains this string. */
  only: string;
  tell: (line: string) => void;
}>;

/** Runs the seeds and returns whether all of them passed. */
export async function runSeeds({
  from,
  count,
  events,
  verbose,
  counts,
  data,
  loss,
  tell,
}: Search): Promise<boolean> {
  const search = data ? 'data' : loss ? 'loss' : 'operations';
  const run = { data: runDataSeed, loss: runLossSeed, operations: runSeed }[search];
  const totals = new Map<string, number>();
  let failed = 0;
  for (let seed = from; seed < from + count; seed++) {
    const outcome = await run(seed);
    if (verbose) tell(outcome.world.journal.lines().join('\n'));
    if (outcome.violation !== undefined) {
      failed += 1;
      tell(
        `seed ${seed} (${search === 'operations' ? profileOf(seed) : search}) FAILED: ${failureReport(outcome, verbose ? 0 : events)}`,
      );
      tell(`  repeat: npm run sim -- --${search} --from ${seed} --seeds 1 --verbose`);
    }
    for (const [what, times] of Object.entries(outcome.world.journal.counts))
      totals.set(what, (totals.get(what) ?? 0) + times);
    // A run never yields to the event loop, which keeps the targets of weak references alive.
    await setImmediate();
  }
  const { user, system } = process.cpuUsage();
  if (counts)
    tell(
      [...totals]
        .map(([what, times]) => `${what} ${times}`)
        .sort()
        .join(', '),
    );
  tell(`${count} seeds, ${failed} failed, ${((user + system) / 1e6).toFixed(0)} s of CPU time`);
  return failed === 0;
}

/** Returns whether every planted bug was found. */
export async function runMutantSeeds({
  only,
  events,
  verbose,
  data,
  tell,
}: Search): Promise<boolean> {
  if (data) return findFaults(only, tell);
  const mutants = MUTANTS.filter(({ name }) => name.includes(only));
  let missed = 0;
  for (const mutant of mutants) {
    const found = await findMutant(mutant);
    if (found === undefined) missed += 1;
    const report = found && failureReport(found.outcome, verbose ? events : 0);
    const trial = found?.trial === mutant.trial ? '' : ` (pin trial ${found?.trial})`;
    tell(found ? `caught  ${mutant.name}${trial}: ${report}` : `MISSED  ${mutant.name}`);
  }
  tell(`${mutants.length - missed} of ${mutants.length} planted bugs were caught`);
  return missed === 0;
}

async function findFaults(only: string, tell: Search['tell']): Promise<boolean> {
  let isComplete = true;
  for (const fault of FAULTS.filter(({ name }) => name.includes(only))) {
    const seed = await findFault(fault);
    isComplete &&= seed !== undefined;
    tell(seed === undefined ? `MISSED  ${fault.name}` : `caught  ${fault.name} with seed ${seed}`);
  }
  return isComplete;
}
