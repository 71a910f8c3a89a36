import test from 'ava';
import { failIfStalled } from '../../../../agent/containers/volume/stalled.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

function archive() {
  const [clock, stop, thaw] = [new ManualClock(), new AbortController(), Promise.withResolvers()];
  const closed = Promise.withResolvers();
  async function* source() {
    try {
      yield Uint8Array.of(1);
      await thaw.promise;
      yield Uint8Array.of(2);
    } finally {
      closed.resolve(true);
    }
  }
  return { clock, stop, thaw, closed, chunks: failIfStalled(clock, source(), stop.signal) };
}

test('a stalled archive fails without waiting for its source, which is closed later', async (t) => {
  const { clock, thaw, closed, chunks } = archive();
  await chunks.next();
  const failed = t.throwsAsync(chunks.next(), { message: /did not respond for 120 s/ });
  await clock.advance(120_000);
  await failed;
  thaw.resolve(true);
  t.true(await closed.promise);
});

test('an abort ends the wait for a chunk', async (t) => {
  const { stop, chunks } = archive();
  await chunks.next();
  const failed = t.throwsAsync(chunks.next(), { message: 'drained' });
  stop.abort(new Error('drained'));
  await failed;
});

test('a slow consumer is not a stall', async (t) => {
  const { clock, thaw, chunks } = archive();
  await chunks.next();
  await clock.advance(600_000);
  thaw.resolve(true);
  t.deepEqual(await Array.fromAsync(chunks), [Uint8Array.of(2)]);
});
