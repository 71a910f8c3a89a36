import test from 'ava';
import { AdaptiveTimeout } from '../../shared/adaptive-timeout.ts';

const PERIOD_MS = 1_000;
const LEAST_MS = 3_000;

function after(gaps: readonly number[]) {
  const rhythm = new AdaptiveTimeout();
  let atMs = 0;
  rhythm.heard(atMs, PERIOD_MS);
  for (const gapMs of gaps) {
    atMs += gapMs;
    rhythm.heard(atMs, PERIOD_MS);
  }
  return Math.round(rhythm.timeoutMs(LEAST_MS, PERIOD_MS));
}
const regular = Array<number>(40).fill(PERIOD_MS);

test('the timeout stays at the minimum for a new, regular or slightly late sender', (t) => {
  t.is(new AdaptiveTimeout().timeoutMs(LEAST_MS, PERIOD_MS), LEAST_MS);
  for (const gaps of [regular, [1_200, 800, 1_400, 700], [0, 0, 20, 980]])
    t.is(after(gaps), LEAST_MS);
});

test('the timeout grows with the longest recent gap, up to twice the minimum', (t) => {
  t.is(after([1_000, 2_000]), 4_000);
  t.is(after([1_000, 2_900]), 5_800);
  t.is(after([1_000, 5_000]), 6_000);
});

test('the timeout returns to the minimum when the sender is regular again', (t) => {
  t.true(after([2_900, ...regular.slice(0, 3)]) > LEAST_MS);
  t.is(after([2_900, ...regular.slice(0, 15)]), LEAST_MS);
});

test('the timeout ignores long outages and out-of-order heartbeats', (t) => {
  t.is(after([1_000, 60_000, 1_000]), LEAST_MS);
  t.is(after([1_000, 1_000, -500, 500]), LEAST_MS);
});
