// Injects faults for about a minute while clients use all managers. `npm run chaos` does the same for longer.
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { LEAST_WRITES, runChaos, summaryOf } from '../chaos/run.ts';
import { faultsOf, withLostWrite, withStaleRead } from '../chaos/verdict.ts';

const SEED = 7;
const CHAOS_MS = 45_000;

test('acknowledged writes persist and reads are linearizable under injected faults', async (t) => {
  const historyFile = join(tmpdir(), `shoal-chaos-e2e-${SEED}.jsonl`);
  const again = `npm run chaos -- --seed ${SEED}, history in ${historyFile}`;
  const result = await runChaos({
    cluster: 'e2e-chs',
    seed: SEED,
    durationMs: CHAOS_MS,
    historyFile,
    tell: (line) => t.log(line),
  }).catch((error: unknown) => {
    throw new Error(`the run broke: ${again}`, { cause: error });
  });
  t.log(summaryOf(result));
  t.deepEqual(result.found, [], again);
  const { calls } = result.history;
  const won = result.history.wonCount();
  t.true(won >= LEAST_WRITES, `only ${won} writes were acknowledged`);
  t.true(result.nemesis.done.size >= 8, 'hardly anything failed');
  // The checker must reject the same history once it contains a wrong response.
  t.not(faultsOf(withStaleRead(calls) ?? []).length, 0);
  t.not(faultsOf(withLostWrite(calls) ?? []).length, 0);
  await rm(historyFile);
});
