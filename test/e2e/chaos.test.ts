// Short versions of both modes of `npm run chaos`: faults while clients use all managers, and while an operator runs a stack.
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { runOperations } from '../chaos/operations/run.ts';
import { summaryOf as summaryOfOperations } from '../chaos/operations/verdict.ts';
import { LEAST_WRITES, runChaos, summaryOf } from '../chaos/run.ts';
import { faultsOf, withLostWrite, withStaleRead } from '../chaos/verdict.ts';

const SEED = 7;
const CHAOS_MS = 45_000;
const OPERATIONS_MS = 45_000;

test.serial(
  'acknowledged writes persist and reads are linearizable under injected faults',
  async (t) => {
    const historyFile = join(tmpdir(), `shoal-chaos-e2e-${SEED}.jsonl`);
    const again = `npm run chaos -- --seed ${SEED}, history in ${historyFile}`;
    const result = await runChaos({
      cluster: 'e2e-chs',
      seed: SEED,
      durationMs: CHAOS_MS,
      historyFile,
      tell: (line) => t.log(line),
    }).catch((error: unknown) => {
      throw new Error(`the run broke: ${again}: ${error}`, { cause: error });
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
  },
);

test.serial(
  'overlapping operations under injected faults lose no write and stop no quorum',
  async (t) => {
    const output = join(tmpdir(), `shoal-chaos-e2e-operations-${SEED}`);
    const { record, found } = await runOperations({
      cluster: 'e2e-ops',
      seed: SEED,
      durationMs: OPERATIONS_MS,
      pace: 'fast',
      output,
      signal: new AbortController().signal,
      tell: (line) => t.log(line),
    });
    if (record !== undefined) t.log(summaryOfOperations(record));
    t.deepEqual(found, [], `npm run chaos -- --operations --fast --seed ${SEED}`);
    t.true(record?.operations.some(({ outcome }) => outcome === 'completed'));
    await rm(output, { recursive: true });
  },
);
