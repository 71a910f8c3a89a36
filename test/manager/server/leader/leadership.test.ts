import test from 'ava';
import { superviseLeadership } from '../../../../manager/server/leader/leadership.ts';
import { aborted } from '../../../../shared/async/abort.ts';
import type { Clock } from '../../../../shared/clock.ts';
import { silentLog } from '../../../../shared/log.ts';
import { settle } from '../../../support/manual-clock.ts';
import { partialFake } from '../../../support/partial-fake.ts';
import { storeFixture } from '../../../support/store.ts';

test('superviseLeadership() starts one loop per turn, and none after the term has ended', async (t) => {
  const { consensus } = await storeFixture();
  const timers: (() => void)[] = [];
  const clock = partialFake<Clock>({
    after(_, run) {
      timers.push(run);
      return { cancel: () => undefined };
    },
  });
  const started: string[] = [];
  const loops = ['a', 'b', 'c'].map((name) => ({
    name,
    async run(signal: AbortSignal) {
      started.push(name);
      await aborted(signal);
    },
  }));
  const stop = new AbortController();
  const done = superviseLeadership(consensus, loops, clock, silentLog, stop.signal);
  await settle();
  t.deepEqual(started, ['a']);
  timers.shift()?.();
  await settle();
  t.deepEqual(started, ['a', 'b']);
  consensus.setStatus({ isLeader: false });
  await settle();
  stop.abort();
  await done;
  t.deepEqual(started, ['a', 'b']);
});
