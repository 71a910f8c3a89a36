import test from 'ava';
import { Progress } from '../../../../manager/raft/core/progress.ts';
import type { RaftOptions } from '../../../../manager/raft/core/types.ts';

const OPTIONS = { maxInflightMessages: 100, maxInflightBytes: 1_000_000 } as RaftOptions;

test('a member with reordered appends gets one append at a time until the next heartbeat', (t) => {
  const progress = new Progress(1, OPTIONS);
  progress.update(10);
  let windows = 0;
  for (let refused = 90; refused > 20 && progress.mayReplicate(); refused--) {
    progress.becomeReplicate();
    windows++;
    for (let i = 0; i < 90; i++) progress.sent(1, 10, 0);
    t.true(progress.decrease(refused, 10));
    progress.becomeProbe();
  }
  t.is(windows, 2, 'however many refusals there are');
  t.is(progress.next, 11);
  progress.setbacks = 0;
  t.true(progress.mayReplicate());
});

const replicating = (match: number, next: number): Progress => {
  const progress = new Progress(1, OPTIONS);
  progress.update(match);
  progress.becomeReplicate();
  progress.sent(next - 1 - match, 10, next - 1);
  return progress;
};

test('a rejection of an index that was since acknowledged or never sent is stale', (t) => {
  const progress = replicating(10, 20);
  for (const rejected of [5, 10, 20, 25]) {
    t.false(progress.decrease(rejected, 3), `${rejected}`);
    t.like(progress, { match: 10, next: 20, setbacks: 0 });
  }
  t.true(progress.decrease(15, 12));
  t.is(progress.next, 11);
});

test('only the response to a probe can reject it, and next never drops below the match index', (t) => {
  const progress = replicating(10, 20);
  progress.becomeProbe();
  progress.next = 18;
  for (const rejected of [12, 16, 18]) t.false(progress.decrease(rejected, 3), `${rejected}`);
  t.is(progress.next, 18);
  t.true(progress.decrease(17, 3));
  t.is(progress.next, 11);
});

test('the sent commit index is rolled back when the appends that carried it are lost', (t) => {
  const refused = replicating(10, 20);
  t.is(refused.sentCommit, 19);
  refused.decrease(15, 12);
  t.is(refused.sentCommit, 10);
  const unreachable = replicating(10, 20);
  unreachable.becomeProbe();
  t.is(unreachable.sentCommit, 10);
});
