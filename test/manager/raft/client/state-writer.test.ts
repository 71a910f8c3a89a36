import test from 'ava';
import { StateWriter } from '../../../../manager/raft/client/state-writer.ts';
import type { ToNode } from '../../../../manager/raft/node/protocol.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

/** `pauses` records the delays that the writer requested. Each chunk takes `chunkMs` to encode. */
function world({ count = 3, chunkMs = 2, breaksAt = -1 } = {}) {
  const clock = new ManualClock();
  const sent: ToNode['kind'][] = [];
  const pauses: number[] = [];
  const errors: Error[] = [];
  let worked = 0;
  const writer = new StateWriter({
    stateMachine: {
      apply: () => undefined,
      restore: () => undefined,
      *snapshot() {
        for (let i = 0; i < count; i++) {
          worked += chunkMs;
          if (i === breaksAt) throw new Error('no such object');
          yield new Uint8Array([i]);
        }
      },
    },
    clock: {
      now: () => clock.now(),
      monotonicMs: () => clock.monotonicMs() + worked,
      after: (delayMs, fn) => {
        pauses.push(delayMs);
        return clock.after(delayMs, fn);
      },
    },
    send: ({ kind }) => sent.push(kind),
    fatal: (error) => errors.push(error),
  });
  return { writer, clock, sent, pauses, errors };
}

test('after each chunk the state writer yields for seven times as long as the chunk took', async (t) => {
  const { writer, clock, sent, pauses } = world();
  writer.begin(7);
  t.deepEqual(sent, ['snapshot-begin', 'snapshot-chunk']);
  await clock.advance(1_000);
  t.deepEqual(pauses, [14, 14, 14]);
  t.deepEqual(sent.slice(2), ['snapshot-chunk', 'snapshot-chunk', 'snapshot-end']);
});

test('a descheduled thread does not delay a snapshot without bound', (t) => {
  const { writer, pauses } = world({ chunkMs: 5_000 });
  writer.begin(7);
  t.deepEqual(pauses, [50]);
});

test('a failure to serialize the state aborts the snapshot and is fatal', async (t) => {
  const { writer, clock, sent, errors } = world({ breaksAt: 1 });
  writer.begin(7);
  await clock.advance(1_000);
  t.is(sent.at(-1), 'snapshot-end');
  t.is(errors[0]?.message, 'no such object');
});

test('no more chunks are written after stop()', async (t) => {
  const { writer, clock, sent } = world();
  writer.begin(7);
  writer.stop();
  await clock.advance(1_000);
  t.is(sent.length, 2);
});
