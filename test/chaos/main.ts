/**
 * `npm run chaos -- [--minutes N] [--seed S] [--history FILE] [--stale]`
 * `npm run chaos -- --operations [--minutes N] [--seed S] [--output DIRECTORY] [--fast]`
 *
 * Runs a chaos test on real processes. Requires root. On failure, prints the violations, the seed and the path of the
 * history or the journal, and exits with 1.
 */
import { setMaxListeners } from 'node:events';
import { parseArgs } from 'node:util';
import { ChaosCluster } from './cluster.ts';
import { runOperations } from './operations/run.ts';
import { summaryOf as summaryOfOperations } from './operations/verdict.ts';
import { runChaos, summaryOf } from './run.ts';

const CLUSTER = 'chaos';

const { values } = parseArgs({
  options: {
    minutes: { type: 'string', default: '5' },
    seed: { type: 'string' },
    history: { type: 'string' },
    stale: { type: 'boolean', default: false },
    operations: { type: 'boolean', default: false },
    output: { type: 'string' },
    fast: { type: 'boolean', default: false },
  },
});
const minutes = Number(values.minutes);
const seed = Number(values.seed ?? Date.now() % 1_000_000_007);
const hasFlagOfOtherMode = values.operations
  ? values.stale || values.history !== undefined
  : values.fast || values.output !== undefined;
if (!(minutes > 0) || !Number.isInteger(seed) || hasFlagOfOtherMode)
  throw new RangeError('see the head of this file');
process.exitCode = await (values.operations ? checkOperations() : checkLinearizability());

async function checkLinearizability(): Promise<number> {
  const historyFile = values.history ?? `/tmp/shoal-chaos/${seed}.jsonl`;
  process.once('SIGINT', async () => {
    await new ChaosCluster(CLUSTER).down();
    process.exit(130);
  });
  console.log(`chaos: seed ${seed}, ${minutes} minutes, history in ${historyFile}`);
  const result = await runChaos({
    cluster: CLUSTER,
    seed,
    durationMs: minutes * 60_000,
    historyFile,
    staleReads: values.stale,
    tell: console.log,
  });
  console.log(summaryOf(result));
  for (const line of result.found.slice(0, 20)) console.error(line);
  console.log(
    result.found.length === 0
      ? 'verdict: linearizable, nothing acknowledged was lost, all managers hold the same'
      : `verdict: ${result.found.length} faults; again with --seed ${seed} --minutes ${minutes}, history in ${historyFile}`,
  );
  return result.found.length === 0 ? 0 : 1;
}

async function checkOperations(): Promise<number> {
  const output = values.output ?? `/tmp/shoal-chaos/operations-${seed}`;
  const interrupt = new AbortController();
  // Every planned fault waits on the signal.
  setMaxListeners(0, interrupt.signal);
  for (const name of ['SIGINT', 'SIGTERM']) process.on(name, () => interrupt.abort());
  console.log(`chaos: operations, seed ${seed}, ${minutes} minutes, journal in ${output}`);
  const { record, found } = await runOperations({
    // The name is unique, so that several runs can share a machine.
    cluster: `op${process.pid.toString(36)}`,
    seed,
    durationMs: minutes * 60_000,
    pace: values.fast ? 'fast' : 'normal',
    output,
    signal: interrupt.signal,
    tell: console.log,
  });
  if (record !== undefined) console.log(`\n${summaryOfOperations(record)}\n`);
  for (const line of found) console.error(line);
  console.log(
    found.length === 0
      ? 'verdict: no acknowledged write was lost, no planned stop took the quorum, and nothing is left over'
      : `verdict: ${found.length} problems with --seed ${seed} --minutes ${minutes}, journal and logs in ${output}`,
  );
  if (interrupt.signal.aborted) return 130;
  return found.length === 0 ? 0 : 1;
}
