/** Runs histories, or searches for the planted bugs. See README.md. */
import { parseArgs } from 'node:util';
import { messageOf } from '../../../shared/errors.ts';
import { catchMutant, MUTANTS } from './mutants.ts';
import { PRODUCTION } from './protocol.ts';
import { runHistory } from './run.ts';

const { values } = parseArgs({
  options: {
    from: { type: 'string', default: '1' },
    seeds: { type: 'string', default: '10000' },
    mutants: { type: 'boolean', default: false },
    trace: { type: 'boolean', default: false },
  },
});
const from = Number(values.from);
const seeds = Number(values.seeds);
if (!Number.isSafeInteger(from) || !Number.isSafeInteger(seeds) || seeds < 1) {
  throw new Error('--from and --seeds must be whole numbers');
}
const print = (line: string) => process.stdout.write(`${line}\n`);

async function searchMutants(): Promise<number> {
  let missed = 0;
  for (const bug of MUTANTS) {
    const caught = await catchMutant(bug, from, seeds);
    if (caught === undefined) missed++;
    print(
      caught ? `caught  ${bug.name}: seed ${caught.seed}: ${caught.why}` : `MISSED  ${bug.name}`,
    );
  }
  print(`${MUTANTS.length - missed} of ${MUTANTS.length} planted bugs were caught`);
  return missed;
}

function runHistories(): number {
  const total = {
    failed: 0,
    writes: 0,
    failovers: 0,
    replacements: 0,
    overridden: 0,
    forgotten: 0,
  };
  for (let seed = from; seed < from + seeds; seed++) {
    try {
      const { writes, accepted, overridden, hasForgottenCopies } = runHistory(
        seed,
        PRODUCTION,
        values.trace ? print : undefined,
      );
      total.writes += writes;
      total.failovers += Number(accepted.has('take-over'));
      total.replacements += Number(accepted.has('retire'));
      total.overridden += Number(overridden);
      total.forgotten += Number(hasForgottenCopies);
    } catch (error) {
      total.failed++;
      print(`seed ${seed}: ${messageOf(error)}`);
    }
  }
  print(
    `${seeds - total.failed} of ${seeds} histories passed, with ${total.writes} acknowledged writes`,
  );
  print(
    `${total.failovers} had a failover, ${total.replacements} replaced a copy, and ${total.overridden} needed an override to recover`,
  );
  print(
    `${total.forgotten} restored a record from before a replacement, and were checked for safety only`,
  );
  return total.failed;
}

process.exitCode = (values.mutants ? await searchMutants() : runHistories()) === 0 ? 0 : 1;
