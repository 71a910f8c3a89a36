import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import test from 'ava';
import { EMPTY_CONF } from '../../../../manager/raft/core/conf-change.ts';
import { MemoryLog } from '../../../../manager/raft/core/memory-log.ts';
import type { SnapshotMeta } from '../../../../manager/raft/core/types.ts';
import {
  compactTo,
  DEFAULT_COMPACTION,
  neededFrom,
  snapshotDue,
} from '../../../../manager/raft/node/compaction.ts';
import { entry, logOf } from '../group.ts';
import { id } from '../member-ids.ts';

const ALL = Number.MAX_SAFE_INTEGER;
const at = (index: number, term: number): SnapshotMeta => ({ index, term, confState: EMPTY_CONF });

function filled(count: number): MemoryLog {
  const log = new MemoryLog();
  log.append(logOf(...Array.from({ length: count }, () => 1)));
  return log;
}

test('an empty log returns the term before its first index', (t) => {
  const log = new MemoryLog();
  t.deepEqual([log.firstIndex(), log.lastIndex(), log.term(0), log.term(1)], [1, 0, 0, undefined]);
});

test('append() overwrites from the first given index and rejects a gap', (t) => {
  const log = filled(4);
  log.append([entry(3, 2)]);
  t.deepEqual([log.lastIndex(), log.term(2), log.term(3)], [3, 1, 2]);
  t.throws(() => log.append([entry(5, 2)]), { message: /gap/ });
});

test('repeated compactions keep the term of the last dropped entry', (t) => {
  const log = filled(2_000);
  log.setSnapshot(at(1_900, 1));
  for (let to = 100; to <= 1_900; to += 100) {
    log.compact(to);
    t.is(log.firstIndex(), to + 1);
    t.is(log.term(to), 1);
    t.is(log.term(to - 1), undefined);
    t.is(log.entries(to + 1, to + 3, ALL)[0]?.index, to + 1);
  }
  t.is(log.lastIndex(), 2_000);
  t.throws(() => log.compact(1_950), { message: /beyond the newest snapshot/ });
  t.throws(() => log.entries(1_900, 1_901, ALL), { message: /the log has 1901 to 2000/ });
});

test('compaction frees the memory of dropped entries, however few they are', async (t) => {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  setFlagsFromString('--no-expose-gc');
  const log = new MemoryLog();
  const known = withLargeEntry(log);
  log.setSnapshot(at(1, 1));
  log.compact(1);
  // A WeakRef keeps its target alive until the end of the event loop turn in which it was created.
  await new Promise(setImmediate);
  collect();
  t.is(known.deref(), undefined);
  t.is(log.entries(2, 3, ALL).length, 1);
});

function withLargeEntry(log: MemoryLog): WeakRef<Uint8Array> {
  const data = new Uint8Array(1 << 20);
  log.append([{ ...entry(1, 1), data }, entry(2, 1)]);
  return new WeakRef(data);
}

test('an installed snapshot replaces the whole log, and an older local snapshot is ignored', (t) => {
  const log = filled(5);
  log.install(at(9, 4));
  t.deepEqual([log.firstIndex(), log.lastIndex(), log.term(9)], [10, 9, 4]);
  log.append([entry(10, 4)]);
  t.throws(() => log.setSnapshot(at(10, 3)), { message: /does not match the log/ });
  log.setSnapshot(at(10, 4));
  t.is(log.snapshot()?.index, 10);
});

test('a snapshot is due after enough applied entries, and leaves a log tail for slow members', (t) => {
  t.false(snapshotDue(DEFAULT_COMPACTION, 10_099, 100));
  t.true(snapshotDue(DEFAULT_COMPACTION, 10_100, 100));
  t.is(compactTo(DEFAULT_COMPACTION, 10_100), 9_600);
  t.is(compactTo(DEFAULT_COMPACTION, 300), 0);
});

test('a large state is snapshotted again only when the log has grown equally large', (t) => {
  const due = (logBytes: number, snapshotBytes: number, policy = DEFAULT_COMPACTION) =>
    snapshotDue(policy, 10_000, 0, { logBytes, snapshotBytes });
  t.false(due(50 << 20, 60 << 20));
  t.true(due(60 << 20, 60 << 20));
  t.true(due(1, 1 << 20), 'a small one costs nothing');
  t.true(due(1, 60 << 20, { ...DEFAULT_COMPACTION, leastLogRatio: 0 }));
  t.false(snapshotDue(DEFAULT_COMPACTION, 9_999, 0, { logBytes: 31 << 20, snapshotBytes: 0 }));
});

test('many small entries trigger a snapshot of a large state before they fill the heap', (t) => {
  const due = (entries: number) =>
    snapshotDue(DEFAULT_COMPACTION, 7 + entries, 7, {
      logBytes: entries * 124,
      snapshotBytes: 500 << 20,
    });
  t.false(due(249_999));
  t.true(due(250_000));
});

test('a few large entries trigger snapshots, whose total size stays proportional to the log', (t) => {
  t.true(snapshotDue(DEFAULT_COMPACTION, 30, 0, { logBytes: 32 << 20, snapshotBytes: 0 }));
  const entryBytes = 1 << 20;
  let last = { index: 0, snapshotBytes: 0 };
  let written = 0;
  for (let index = 1; index <= 2_000; index++) {
    const logBytes = (index - last.index) * entryBytes;
    t.true(logBytes <= Math.max(32 << 20, last.snapshotBytes) + entryBytes);
    if (!snapshotDue(DEFAULT_COMPACTION, index, last.index, { ...last, logBytes })) continue;
    last = { index, snapshotBytes: (index * entryBytes) / 2 };
    written += last.snapshotBytes;
  }
  t.true(written < 2 * 2_000 * entryBytes);
});

test('entries that a member needs are kept, unless already compacted or the member is inactive', (t) => {
  const of = (
    letter: string,
    state: 'probe' | 'replicate' | 'snapshot',
    match: number,
    next: number,
  ) => ({
    id: id(letter),
    state,
    match,
    next,
  });
  const all = () => true;
  t.is(neededFrom([], all, 10), undefined);
  t.is(neededFrom([of('b', 'replicate', 40, 50), of('c', 'replicate', 30, 50)], all, 10), 31);
  t.is(neededFrom([of('b', 'snapshot', 0, 21)], all, 10), 21, 'it has no match yet');
  t.is(neededFrom([of('b', 'probe', 3, 50), of('c', 'replicate', 60, 61)], all, 10), 61);
  t.is(
    neededFrom([of('b', 'replicate', 30, 50)], () => false, 10),
    undefined,
  );
});
