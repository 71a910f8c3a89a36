import test from 'ava';
import {
  checksUntilNext,
  decideTrim,
  TRIM_START,
  type TrimState,
} from '../../../shared/process/idle-trim.ts';

const MIB = 2 ** 20;
const idle = { busyRatio: 0.02, heapBytes: 28 * MIB, heldBytes: 90 * MIB };

test('decideTrim() collects after two idle checks, but not after one', (t) => {
  const first = decideTrim(TRIM_START, idle);
  t.false(first.collect);
  t.true(decideTrim(first.state, idle).collect);
});

test('decideTrim() resets the idle count after a busy check', (t) => {
  const first = decideTrim(TRIM_START, idle);
  const busy = decideTrim(first.state, { ...idle, busyRatio: 0.5 });
  t.false(busy.collect);
  const again = decideTrim(busy.state, idle);
  t.false(again.collect);
  t.true(decideTrim(again.state, idle).collect);
});

test('decideTrim() skips a thread whose memory has barely grown since the last collection', (t) => {
  const settled: TrimState = { ...TRIM_START, idleChecks: 2, settledBytes: 88 * MIB };
  t.false(decideTrim(settled, idle).collect);
  t.true(decideTrim(settled, { ...idle, heldBytes: 92 * MIB }).collect);
});

/**
 * Returns the checks at which an idle thread collects garbage. `heldBytes` returns the memory held after a number of
 * collections.
 */
function collectionsOf(checks: number, heldBytes: (collections: number) => number): number[] {
  const at: number[] = [];
  let state = TRIM_START;
  for (let check = 1; check <= checks; check++) {
    const sample = { ...idle, heldBytes: heldBytes(at.length) };
    const judged = decideTrim(state, sample);
    state = judged.state;
    if (!judged.collect) continue;
    at.push(check);
    state = { ...state, settledBytes: sample.heldBytes };
  }
  return at;
}

test('decideTrim() collects only once while memory use stays low', (t) => {
  t.deepEqual(
    collectionsOf(1_000, () => 90 * MIB),
    [2],
  );
});

test('decideTrim() quadruples the interval between collections, up to 256 checks', (t) => {
  t.deepEqual(
    collectionsOf(1_000, (collections) => (90 + 4 * collections) * MIB),
    [2, 10, 42, 170, 426, 682, 938],
  );
});

test('decideTrim() shortens the interval again after activity', (t) => {
  const long: TrimState = {
    ...TRIM_START,
    idleChecks: 100,
    collections: 9,
    settledBytes: 88 * MIB,
  };
  const { state } = decideTrim(long, { ...idle, busyRatio: 0.5 });
  const more = { ...idle, heldBytes: 95 * MIB };
  t.true(decideTrim(decideTrim(state, more).state, more).collect);
});

test('decideTrim() skips the backoff after a sudden growth, but not after a gradual one', (t) => {
  const rested: TrimState = { ...TRIM_START, collections: 3, settledBytes: 90 * MIB };
  const holding = (mib: number) => ({ ...idle, heldBytes: mib * MIB, checks: 3 });
  t.true(decideTrim(rested, holding(98)).collect);
  t.false(decideTrim(decideTrim(rested, holding(94)).state, holding(98)).collect);
});

test('decideTrim() backs off if the memory grows back after every collection', (t) => {
  t.deepEqual(
    collectionsOf(500, (collections) => (90 + 8 * collections) * MIB),
    [2, 4, 6, 14, 46, 174, 430],
  );
});

test('decideTrim() skips the backoff again after the memory has stayed low', (t) => {
  const rested: TrimState = { ...TRIM_START, collections: 3, bursts: 2, settledBytes: 90 * MIB };
  const burst = { ...idle, heldBytes: 98 * MIB, checks: 3 };
  t.false(decideTrim(rested, burst).collect);
  t.true(decideTrim(decideTrim(rested, idle).state, burst).collect);
});

test('decideTrim() leaves a large heap to V8, unless most of it is garbage from a burst', (t) => {
  const { state } = decideTrim(TRIM_START, idle);
  const large = { ...idle, heapBytes: 200 * MIB, heldBytes: 300 * MIB };
  t.false(decideTrim(state, large).collect);
  t.false(decideTrim({ ...state, liveBytes: 150 * MIB }, large).collect);
  t.true(decideTrim({ ...state, liveBytes: 28 * MIB }, large).collect);
});

test('an idle thread is checked less often until it becomes busy again', (t) => {
  const rested: TrimState = { ...TRIM_START, collections: 1, settledBytes: 90 * MIB };
  t.is(checksUntilNext(TRIM_START), 1);
  t.is(checksUntilNext(rested), 3);
  t.is(decideTrim(rested, { ...idle, checks: 5 }).state.idleChecks, 5);
  t.is(checksUntilNext(decideTrim(rested, { ...idle, busyRatio: 0.5 }).state), 1);
});
