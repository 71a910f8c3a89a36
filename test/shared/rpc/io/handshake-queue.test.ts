import type { Socket } from 'node:net';
import test from 'ava';
import { HandshakeQueue } from '../../../../shared/rpc/io/handshake-queue.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { StallingClock } from '../../../support/stalling-clock.ts';

function setUp(count: number) {
  const clock = new ManualClock();
  const thread = new StallingClock(clock);
  const started: number[] = [];
  const closed: number[] = [];
  type Fake = Pick<Socket, 'destroy'> & { id: number };
  const queue = new HandshakeQueue<Fake>(thread, ({ id }) => started.push(id));
  for (let id = 0; id < count; id++) {
    const destroy = () => {
      closed.push(id);
      return {} as Socket;
    };
    queue.add({ id, destroy });
  }
  return { clock, thread, queue, started, closed };
}

test('a surge of connections is served mostly newest first', async (t) => {
  const { clock, started, closed } = setUp(100);
  t.is(started.length, 16);
  await clock.advance(20);
  t.deepEqual(started.slice(16), [16, 99, 98, 97, 17, 96, 95, 94]);
  await clock.advance(1_000);
  t.is(new Set(started).size, 100);
  t.deepEqual(closed, []);
});

test('the queue closes connections that exceed its length or have waited too long', async (t) => {
  const { clock, thread, started, closed } = setUp(16 + 4_096 + 2);
  t.deepEqual(closed, [16, 17]);
  thread.stall(40_000);
  await clock.advance(41_000);
  t.deepEqual([started.length, closed.length], [16, 4_098]);
});

test('close() closes the waiting connections', (t) => {
  const { queue, closed } = setUp(18);
  queue.close();
  t.deepEqual(closed, [16, 17]);
});
