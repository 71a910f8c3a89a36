import test from 'ava';
import { NodeOutbox } from '../../../../manager/raft/node/node-outbox.ts';
import { type FromNode, pack } from '../../../../manager/raft/node/protocol.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

function world(isLeader = false) {
  const clock = new ManualClock();
  const batches: (readonly FromNode[])[] = [];
  const outbox = new NodeOutbox({
    clock,
    post: (batch) => batches.push(batch),
    isLeader: () => isLeader,
  });
  let index = 0;
  const commit = (bytes = 10) => {
    outbox.add({ kind: 'entries', first: ++index, ...pack([new Uint8Array(bytes)]), done: [] });
    outbox.release();
  };
  const commitEvery = async (intervalMs: number, count: number) => {
    for (let i = 0; i < count; i++) {
      await clock.advance(intervalMs);
      commit();
    }
  };
  const delivered = () =>
    batches.flat().flatMap((event) => (event.kind === 'entries' ? [event.first] : []));
  return { clock, outbox, batches, commit, commitEvery, delivered };
}

for (const [name, isLeader, intervalMs, count] of [
  ['a short burst', false, 1, 30],
  ['occasional writes', false, 20, 60],
  ['sustained writes on the leader', true, 1, 60],
] as const) {
  test(`the entries of ${name} are not delayed`, async (t) => {
    const { batches, commitEvery } = world(isLeader);
    await commitEvery(intervalMs, count);
    t.is(batches.length, count);
  });
}

test('a follower batches sustained writes, and delivers all entries in order', async (t) => {
  const { clock, batches, commitEvery, delivered } = world();
  await commitEvery(1, 100);
  await clock.advance(15);
  t.true(batches.length < 40);
  t.deepEqual(
    delivered(),
    Array.from({ length: 100 }, (_, i) => i + 1),
  );
});

test('batching continues after a short stall, and ends after a longer pause', async (t) => {
  const { commitEvery, delivered } = world();
  await commitEvery(1, 100);
  await commitEvery(40, 1);
  t.is(delivered().length, 100);
  await commitEvery(200, 1);
  t.is(delivered().length, 102);
});

test('a read does not wait for entries that are held back', async (t) => {
  const { outbox, commit, commitEvery, delivered } = world();
  await commitEvery(1, 40);
  t.is(delivered().length, 32);
  outbox.add({ kind: 'read-ready', context: 1, index: 41 });
  outbox.release();
  t.is(delivered().length, 40);
  commit();
  t.is(delivered().length, 41);
});

test('large entries are not held back', async (t) => {
  const { commit, commitEvery, delivered } = world();
  await commitEvery(1, 40);
  commit(64 << 10);
  t.is(delivered().length, 41);
});
