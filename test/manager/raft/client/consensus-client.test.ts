import test from 'ava';
import { ConsensusClient } from '../../../../manager/raft/client/consensus-client.ts';
import { buffersOf, pack, type ToNode } from '../../../../manager/raft/node/protocol.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { noPulse } from '../../../support/pulse.ts';

function world() {
  const clock = new ManualClock();
  const posted: ToNode[][] = [];
  const applied: number[] = [];
  const deferred: (() => void)[] = [];
  const client = new ConsensusClient(
    { post: (batch) => posted.push([...batch]) },
    {
      stateMachine: {
        apply: (index) => applied.push(index),
        restore: () => undefined,
        snapshot: () => [],
      },
      clock,
      pulse: noPulse,
      defer: (fn) => deferred.push(fn),
      fatal: (error) => {
        throw error;
      },
    },
  );
  const turn = () => {
    for (const fn of deferred.splice(0)) fn();
  };
  const entries = (first: number, bytes = 10) =>
    client.take([{ kind: 'entries', first, ...pack([new Uint8Array(bytes)]), done: [] }]);
  return { client, clock, posted, applied, turn, entries };
}

test('the applied index is sent at the start of the next batch', async (t) => {
  const { client, posted, applied, turn, entries } = world();
  entries(1);
  entries(2);
  turn();
  t.deepEqual(applied, [1, 2]);
  t.deepEqual(posted, []);
  void client.readBarrier().catch(() => undefined);
  turn();
  t.deepEqual(posted, [
    [
      { kind: 'applied', index: 2 },
      { kind: 'read', context: 1 },
    ],
  ]);
  client.ended();
});

test('the applied index is sent on its own after a short delay, or immediately after many entries', async (t) => {
  const { client, clock, posted, turn, entries } = world();
  entries(1);
  await clock.advance(100);
  t.deepEqual(posted, [[{ kind: 'applied', index: 1 }]]);
  entries(2, 200_000);
  turn();
  t.is(posted.length, 1);
  entries(3, 200_000);
  turn();
  t.deepEqual(posted[1], [{ kind: 'applied', index: 3 }]);
  await clock.advance(100);
  t.is(posted.length, 2, 'once is enough');
  client.ended();
});

test('long batches and long restores report progress while they run', (t) => {
  let nowMs = 0;
  const posted: ToNode[] = [];
  const clock = {
    now: () => nowMs,
    monotonicMs: () => nowMs,
    after: () => ({ cancel: () => undefined }),
  };
  const work = (ms: number) => {
    nowMs += ms;
  };
  const client = new ConsensusClient(
    { post: (batch) => posted.push(...batch) },
    {
      stateMachine: {
        apply: () => work(400),
        restore: (_index, chunks) => {
          for (const _ of chunks) work(700);
        },
        snapshot: () => [],
      },
      clock,
      pulse: noPulse,
      defer: () => undefined,
      fatal: (error) => {
        throw error;
      },
    },
  );
  const one = new Uint8Array(1);
  client.take([{ kind: 'entries', first: 1, ...pack([one, one, one, one, one, one]), done: [] }]);
  t.deepEqual(posted.splice(0), [
    { kind: 'applied', index: 3 },
    { kind: 'applied', index: 6 },
  ]);
  client.take([{ kind: 'restore', index: 9, chunks: [one, one, one, one] }]);
  t.deepEqual(posted, [{ kind: 'restored-part' }, { kind: 'restored-part' }]);
  client.ended();
});

test('large buffers are transferred and small ones are copied', (t) => {
  const batch = (bytes: number): ToNode[] => [
    { kind: 'propose', firstId: 1, ...pack([new Uint8Array(bytes)]) },
  ];
  t.is(buffersOf(batch(400)).length, 0);
  t.is(buffersOf(batch(100_000)).length, 1);
});

test('a failed state restore fails the start, and no request is served from that state', async (t) => {
  const fatal: string[] = [];
  const client = new ConsensusClient(
    { post: () => undefined },
    {
      stateMachine: {
        apply: () => undefined,
        restore: () => {
          throw new Error('no such chunk');
        },
        snapshot: () => [],
      },
      clock: new ManualClock(),
      pulse: noPulse,
      defer: (fn) => fn(),
      fatal: ({ message }) => fatal.push(message),
    },
  );
  client.take([
    { kind: 'restore', index: 7, chunks: [] },
    { kind: 'started', raftId: 'a' },
  ]);
  await t.throwsAsync(client.started, { message: 'no such chunk' });
  t.deepEqual(fatal, ['no such chunk']);
  await t.throwsAsync(client.readBarrier());
});

/** Returns a client whose restores take one step per chunk and fail at an empty chunk. */
function restoringClient() {
  const seen: string[] = [];
  const posted: ToNode[] = [];
  const deferred: (() => void)[] = [];
  let nowMs = 0;
  const client = new ConsensusClient(
    { post: (batch) => posted.push(...batch) },
    {
      stateMachine: {
        apply: (index) => seen.push(`apply ${index}`),
        restore: () => undefined,
        *restoreInSteps(index, chunks) {
          for (const chunk of chunks) {
            if (chunk.length === 0) throw new Error('corrupt chunk');
            nowMs += 600;
            yield;
          }
          seen.push(`restore ${index}`);
        },
        snapshot: () => [],
      },
      clock: { now: () => nowMs, monotonicMs: () => nowMs, after: () => ({ cancel: () => 0 }) },
      pulse: noPulse,
      defer: (fn) => deferred.push(fn),
      fatal: ({ message }) => seen.push(`fatal ${message}`),
    },
  );
  const turn = () => {
    for (const fn of deferred.splice(0)) fn();
  };
  return { client, seen, posted, turn };
}

const BYTE = new Uint8Array(1);
const entryAt = (first: number) => ({ kind: 'entries', first, ...pack([BYTE]), done: [] }) as const;

test('a restore takes one step per turn, and later entries and snapshots wait for it', (t) => {
  const { client, seen, posted, turn } = restoringClient();
  client.take([{ kind: 'restore', index: 7, chunks: [BYTE, BYTE, BYTE] }, entryAt(8)]);
  client.take([{ kind: 'restore', index: 20, chunks: [BYTE] }]);
  turn();
  client.take([entryAt(21)]);
  turn();
  t.deepEqual([seen, client.status().appliedIndex], [[], 0]);
  t.deepEqual(posted, [{ kind: 'restored-part' }]);
  turn();
  t.deepEqual([seen, client.status().appliedIndex], [['restore 7', 'apply 8'], 8]);
  turn();
  t.deepEqual(seen, ['restore 7', 'apply 8', 'restore 20', 'apply 21']);
});

test('a restore that fails in a later step is fatal, and closing abandons a restore', async (t) => {
  const failing = restoringClient();
  const closing = restoringClient();
  failing.client.take([
    { kind: 'restore', index: 7, chunks: [BYTE, new Uint8Array(0)] },
    { kind: 'started', raftId: 'a' },
    entryAt(8),
  ]);
  closing.client.take([{ kind: 'restore', index: 7, chunks: [BYTE] }, { kind: 'closed' }]);
  for (const { turn } of [failing, failing, closing, closing]) turn();
  await t.throwsAsync(failing.client.started, { message: 'corrupt chunk' });
  t.deepEqual([failing.seen, closing.seen], [['fatal corrupt chunk'], []]);
});
