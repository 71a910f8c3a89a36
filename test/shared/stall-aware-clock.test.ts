import test from 'ava';
import { stallAwareClock } from '../../shared/stall-aware-clock.ts';
import { ManualClock } from '../support/manual-clock.ts';
import { StallingClock } from '../support/stalling-clock.ts';

function world() {
  const clock = new ManualClock();
  const thread = new StallingClock(clock);
  const own = stallAwareClock(thread);
  const fired: number[] = [];
  const watch = (delayMs: number) => own.after(delayMs, () => fired.push(clock.monotonicMs()));
  return { clock, thread, own, fired, watch };
}

test('the clock follows real time while the thread is not stalled', async (t) => {
  const { clock, own, fired, watch } = world();
  watch(3_000);
  await clock.advance(2_999);
  t.deepEqual(fired, []);
  await clock.advance(1);
  t.deepEqual(fired, [3_000]);
  await clock.advance(60_000);
  t.is(own.monotonicMs(), 63_000);
});

test('a stall of any length barely advances the clock, and postpones timers that were due during it', async (t) => {
  for (const stallMs of [2_000, 60_000]) {
    const { clock, thread, own, fired, watch } = world();
    const startMs = own.monotonicMs();
    watch(3_000);
    await clock.advance(1_000);
    thread.stall(stallMs);
    await clock.advance(stallMs);
    const ownMs = own.monotonicMs() - startMs;
    t.true(ownMs >= 1_000 && ownMs <= 1_750, `${ownMs} ms`);
    await clock.advance(1_200);
    t.deepEqual(fired, []);
    await clock.advance(1_000);
    t.is(fired.length, 1);
  }
});

test('a timer that was due during a stall fires after pending input is read', async (t) => {
  const { clock, thread, fired, watch } = world();
  watch(3_000);
  await clock.advance(2_900);
  thread.stall(300);
  const read: number[] = [];
  thread.read(() => read.push(clock.monotonicMs()));
  await clock.advance(301);
  t.is(read.length, 1);
  t.deepEqual(fired, []);
  await clock.advance(300);
  t.is(fired.length, 1);
});

test('a timeout still fires after a bounded number of stalls on a constantly busy machine', async (t) => {
  for (const pauseMs of [300, 1_000, 5_000]) {
    const { clock, thread, fired, watch } = world();
    watch(3_000);
    let pauses = 0;
    while (fired.length === 0 && pauses < 100) {
      thread.stall(pauseMs);
      await clock.advance(pauseMs + 1);
      pauses++;
    }
    const mostPauses = Math.max(7, Math.ceil(4_000 / pauseMs));
    t.true(pauses <= mostPauses, `${pauses} pauses of ${pauseMs} ms`);
  }
});

test('the clock stops waking the thread when it is no longer used', async (t) => {
  const { clock, own, watch } = world();
  watch(3_000).cancel();
  await clock.advance(1_000);
  t.is(clock.timers, 0);
  t.is(stallAwareClock(own), own);
});
