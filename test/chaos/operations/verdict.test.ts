import test from 'ava';
import { observe } from './timeline.ts';
import {
  FULL_RUN_MS,
  OPERATION_KINDS,
  type RunRecord,
  STORES,
  summaryOf,
  violationsOf,
} from './verdict.ts';

const ENTRIES = [1, 2, 3, 4, 5].map((n) => [`key-${n}`, `value-${n}`] as const);
const GOOD: RunRecord = {
  durationMs: FULL_RUN_MS,
  operations: OPERATION_KINDS.map((kind) => ({ kind, outcome: 'completed' })),
  acknowledged: STORES.flatMap((store) =>
    ENTRIES.map(([key, value]) => ({ store, key, value, atMs: 0 })),
  ),
  failedWrites: { rows: 1, keys: 0, uploads: 0 },
  finalReads: STORES.map((store) => ({
    store,
    source: 'h1',
    contents: new Map([...ENTRIES, ['unacknowledged', 'value']]),
  })),
  etcd: observe(['+ss++', '+++++', '+++++']),
};

test('a run passes although it has stored a write that was not acknowledged', (t) => {
  t.deepEqual(violationsOf(GOOD), []);
});

test('a write that one source lacks or has changed is a violation', (t) => {
  const contents = new Map([...ENTRIES.slice(1), ['key-5', 'other']]);
  const run: RunRecord = {
    ...GOOD,
    finalReads: [...GOOD.finalReads, { store: 'keys', source: 'h2', contents }],
  };
  t.deepEqual(violationsOf(run), [
    'keys on h2: 2 of 5 acknowledged writes are missing or changed, such as key-1 of 00:00:00, key-5 of 00:00:00',
  ]);
  t.regex(summaryOf(run), /^keys +5 +3 +0$/m);
});

test('a run that has written, read or observed nothing does not pass', (t) => {
  t.deepEqual(violationsOf({ ...GOOD, finalReads: GOOD.finalReads.slice(1) }), [
    'the rows could not be read back',
  ]);
  t.is(violationsOf({ ...GOOD, acknowledged: [] }).length, STORES.length);
  t.deepEqual(violationsOf({ ...GOOD, etcd: observe([]) }), ['etcd was never observed']);
});

test('only a full run must complete every kind of operation', (t) => {
  const operations = GOOD.operations.with(0, { kind: 'release', outcome: 'refused' });
  t.deepEqual(violationsOf({ ...GOOD, operations }), ['no release was completed']);
  t.deepEqual(violationsOf({ ...GOOD, operations, durationMs: 60_000 }), []);
});

test('a planned loss of the quorum is a violation', (t) => {
  t.deepEqual(violationsOf({ ...GOOD, etcd: observe(['+ssssss+', '+++ssss+', '++++++++']) }), [
    '00:00:02 etcd-2 was stopped although etcd-1 was unavailable',
    '00:00:02 etcd had no quorum for 5 s: planned stop',
  ]);
});
