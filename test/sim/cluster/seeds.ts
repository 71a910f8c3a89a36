import { CLUSTER_MUTANTS, loadLoops } from './mutants.ts';
import { report, runCluster } from './run.ts';

export type Search = Readonly<{
  from: number;
  count: number;
  agents: number;
  /** Lines of the journal to print for a failure. */
  events: number;
  /** Prints whole journals. */
  verbose: boolean;
  /** Selects the mutants whose name contains this string. */
  only: string;
  tell: (line: string) => void;
}>;

/** Runs the seeds and returns whether all of them passed. */
export async function runSeeds(search: Search): Promise<boolean> {
  const { from, count, agents, events, verbose, tell } = search;
  const totals = new Map<string, number>();
  let failed = 0;
  for (let seed = from; seed < from + count; seed++) {
    const result = await runCluster(seed, { agents });
    if (verbose) tell(result.journal.join('\n'));
    tell(report(result, events));
    if (result.breach !== undefined) failed += 1;
    for (const [what, times] of Object.entries(result.counts)) {
      totals.set(what, (totals.get(what) ?? 0) + times);
    }
  }
  const covered = [...totals].map(([what, times]) => `${what} ${times}`).sort();
  tell(`${count} seeds, ${failed} failed; ${covered.join(', ')}`);
  return failed === 0;
}

/** Returns whether every mutant was detected by some seed. */
export async function runMutantSeeds({
  from,
  count,
  agents,
  only,
  tell,
}: Search): Promise<boolean> {
  let missed = 0;
  for (const mutant of CLUSTER_MUTANTS.filter(({ name }) => name.includes(only))) {
    const loops = await loadLoops(mutant);
    let caught: string | undefined;
    for (let seed = from; seed < from + count && caught === undefined; seed++) {
      const { breach } = await runCluster(seed, { agents, loops });
      caught = breach && `seed ${seed}: ${breach.rule}: ${breach.detail}`;
    }
    if (caught === undefined) missed += 1;
    tell(caught === undefined ? `MISSED  ${mutant.name}` : `caught  ${mutant.name}: ${caught}`);
  }
  return missed === 0;
}
