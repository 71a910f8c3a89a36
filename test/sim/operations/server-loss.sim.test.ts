import test from 'ava';
import { failureReport } from './outcome.ts';
import { runLossSeed } from './server-loss.ts';

const SEEDS = 60;

test('the loss of a server has the effect that the status has announced', async (t) => {
  const counts = { survives: 0, 'right warning': 0, 'needless warning': 0 };
  for (let seed = 1; seed <= SEEDS; seed++) {
    const outcome = await runLossSeed(seed);
    t.is(failureReport(outcome), undefined, `seed ${seed}`);
    for (const key of Object.keys(counts) as (keyof typeof counts)[])
      counts[key] += outcome.world.journal.counts[key] ?? 0;
  }
  t.true(counts.survives > 0 && counts['right warning'] > 0, JSON.stringify(counts));
});
