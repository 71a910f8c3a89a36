import test from 'ava';
import { withStallTimeout } from '../../../../../agent/api/engine/streams/stall-timeout.ts';
import { ManualClock, settle } from '../../../../support/manual-clock.ts';

const PACE = { withinMs: 1_000, leastBytes: 100 };

/** Reads a body in which each chunk arrives after its `afterMs`. The reader spends `readMs` on each chunk. */
async function read(chunks: readonly { afterMs: number; bytes: number }[], readMs = 0) {
  const clock = new ManualClock();
  const pause = (ms: number) => new Promise<void>((resolve) => clock.after(ms, resolve));
  const body = async function* () {
    for (const { afterMs, bytes } of chunks) {
      await pause(afterMs);
      yield new Uint8Array(bytes);
    }
  };
  let total = 0;
  let end: unknown;
  const reading = (async () => {
    for await (const chunk of withStallTimeout(body(), PACE, clock)) {
      total += chunk.length;
      await pause(readMs);
    }
  })().then(
    () => {
      end = 'whole';
    },
    (error) => {
      end = error.status;
    },
  );
  for (let ms = 0; end === undefined && ms < 1e6; ms += 100) await clock.advance(100);
  await settle();
  await reading;
  return { total, end, timers: clock.timers };
}

const times = <T>(count: number, value: T): T[] => Array.from({ length: count }, () => value);

test('a request body that makes progress never times out', async (t) => {
  const steady = times(50, { afterMs: 900, bytes: 100 });
  t.deepEqual(await read(steady), { total: 5_000, end: 'whole', timers: 0 });
});

test('a stalled request body times out, even if single bytes trickle in', async (t) => {
  const stalled = [
    { afterMs: 0, bytes: 500 },
    { afterMs: 5_000, bytes: 500 },
  ];
  t.like(await read(stalled), { total: 500, end: 408 });
  t.like(await read(times(1_000, { afterMs: 90, bytes: 1 })), { total: 11, end: 408 });
});

test('a slow reader does not cause the sender to time out', async (t) => {
  const quick = times(20, { afterMs: 0, bytes: 10 });
  t.like(await read(quick, 700), { total: 200, end: 'whole' });
});
