import test, { type ExecutionContext } from 'ava';
import {
  type CopyPolicy,
  ImageCopier,
  PULLED_COPIES,
  UNPUBLISHED_COPIES,
} from '../../../../agent/cluster/node/image-copier.ts';
import { aborted } from '../../../../shared/async/abort.ts';
import { ServiceImage } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { silentLog } from '../../../../shared/log.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const HOUR_MS = 3_600_000;

/** The copy of the image `broken` fails, and that of `endless` runs until it is cancelled. */
function start(t: ExecutionContext, policy: CopyPolicy) {
  const clock = new ManualClock();
  const events: string[] = [];
  const copier = new ImageCopier(policy, {
    async copy({ key }, signal) {
      events.push(key);
      if (key === 'broken') throw new Error('not enough disk space');
      if (key !== 'endless') return;
      await aborted(signal);
      events.push('cancelled');
      signal.throwIfAborted();
    },
    onChange: () => undefined,
    clock,
    log: silentLog,
  });
  const stop = new AbortController();
  const running = copier.run(stop.signal);
  t.teardown(() => {
    stop.abort();
    return running;
  });
  const assign = (...keys: string[]) =>
    copier.assign(keys.map((key) => ServiceImage.fromPartial({ key })));
  return { clock, events, copier, assign };
}

test('a copy that always fails is tried once an hour in the end, and does not delay another', async (t) => {
  const { clock, events, copier, assign } = start(t, PULLED_COPIES);
  assign('broken');
  await clock.advance(2 * HOUR_MS);
  t.is(events.splice(0).length, 9);
  await clock.advance(10 * HOUR_MS);
  t.is(events.splice(0).length, 10);
  assign('broken', 'good');
  await clock.advance(PULLED_COPIES.delayMs);
  t.deepEqual([events, copier.failed], [['good'], ['broken']]);
});

test('a withdrawn copy counts as failed for an hour, and keeps its delay if it is assigned again', async (t) => {
  const { clock, events, copier, assign } = start(t, PULLED_COPIES);
  assign('broken');
  await clock.advance(70_000);
  t.deepEqual([events.splice(0).length, copier.failed], [3, ['broken']]);
  assign();
  assign('broken');
  await clock.advance(60_000);
  assign();
  await clock.advance(HOUR_MS / 2);
  t.deepEqual([events, copier.failed], [[], ['broken']]);
  await clock.advance(HOUR_MS / 2);
  t.deepEqual([copier.failed, clock.timers], [[], 0]);
});

test('a failed copy is tried again soon after its entry has changed', async (t) => {
  const { clock, events, copier, assign } = start(t, UNPUBLISHED_COPIES);
  assign('broken');
  await clock.advance(HOUR_MS);
  events.length = 0;
  copier.assign([ServiceImage.fromPartial({ key: 'broken', copyTo: ['here'] })]);
  await clock.advance(UNPUBLISHED_COPIES.delayMs);
  t.deepEqual(events, ['broken']);
});

test('changes of other images do not postpone a copy', async (t) => {
  const { clock, events, assign } = start(t, PULLED_COPIES);
  for (let second = 0; second < 10; second++) {
    assign('good', `other${second}`);
    await clock.advance(1_000);
  }
  t.deepEqual(events, ['good']);
});

test('only the download of an image from a registry stops when it is withdrawn', async (t) => {
  for (const [policy, expected] of [
    [PULLED_COPIES, ['endless', 'cancelled']],
    [UNPUBLISHED_COPIES, ['endless']],
  ] as const) {
    const { clock, events, copier, assign } = start(t, policy);
    assign('endless');
    await clock.advance(60_000);
    assign();
    await clock.advance(60_000);
    t.deepEqual([events, copier.failed], [expected, []]);
  }
});
