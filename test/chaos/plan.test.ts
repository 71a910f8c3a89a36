/** Checks that a seed determines the fault plan, using the plans of many seeds. */
import test from 'ava';
import { SeededRandom } from '../sim/random.ts';
import { FAULT_KINDS, planFaults } from './plan.ts';

const plan = (seed: number, durationMs: number) =>
  planFaults(new SeededRandom(seed), 3, durationMs);

test('the same seed produces the same fault plan, and another seed a different one', (t) => {
  t.deepEqual(plan(1, 60_000), plan(1, 60_000));
  t.notDeepEqual(plan(1, 60_000), plan(2, 60_000));
});

test('the plan of a longer run starts with the plan of a shorter run with the same seed', (t) => {
  const short = plan(5, 60_000);
  t.deepEqual(plan(5, 600_000).slice(0, short.length), short);
});

test('a one-minute plan has nearly every kind of fault, and a five-minute plan has all', (t) => {
  for (let seed = 1; seed <= 50; seed++) {
    t.true(new Set(plan(seed, 60_000).map(({ kind }) => kind)).size >= FAULT_KINDS.length - 3);
    t.is(new Set(plan(seed, 300_000).map(({ kind }) => kind)).size, FAULT_KINDS.length);
  }
});

test('all faults end before the run ends, and they target both leaders and other nodes', (t) => {
  for (let seed = 1; seed <= 50; seed++) {
    const faults = plan(seed, 120_000);
    t.true(faults.every(({ atMs, forMs }) => atMs + forMs <= 120_000));
    t.true(faults.some(({ target }) => target === 'leader'));
    t.true(faults.some(({ target }) => target !== 'leader'));
  }
});
