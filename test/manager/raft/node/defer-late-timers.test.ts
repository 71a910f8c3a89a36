import test from 'ava';
import { deferLateTimers } from '../../../../manager/raft/node/defer-late-timers.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { StallingClock } from '../../../support/stalling-clock.ts';

function world() {
  const clock = new ManualClock();
  const thread = new StallingClock(clock);
  const deferred: (() => void)[] = [];
  const fired: number[] = [];
  const reading = deferLateTimers(thread, (fn) => deferred.push(fn));
  const timer = reading.after(1_000, () => fired.push(clock.monotonicMs()));
  return { clock, thread, deferred, fired, timer };
}

test('a timer fires on time while the thread is running', async (t) => {
  const { clock, deferred, fired } = world();
  await clock.advance(1_000);
  t.deepEqual(fired, [1_000]);
  t.is(deferred.length, 0);
});

test('after a pause, a timer waits until pending input has been read', async (t) => {
  const { clock, thread, deferred, fired } = world();
  thread.stall(3_000);
  await clock.advance(3_000);
  t.deepEqual(fired, []);
  for (const fn of deferred) fn();
  t.deepEqual(fired, [3_000]);
});

test('a message that arrived during the pause can cancel the timer', async (t) => {
  const { clock, thread, deferred, fired, timer } = world();
  thread.stall(3_000);
  await clock.advance(3_000);
  timer.cancel();
  for (const fn of deferred) fn();
  t.deepEqual(fired, []);
});
