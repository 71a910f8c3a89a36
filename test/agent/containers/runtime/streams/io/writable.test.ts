import { Writable } from 'node:stream';
import test from 'ava';
import { waitForDrain } from '../../../../../../agent/containers/runtime/streams/io/writable.ts';

test('waitForDrain() leaks no listeners on a stream that fills repeatedly', async (t) => {
  const stream = new Writable({
    highWaterMark: 1,
    write: (_data, _encoding, done) => setImmediate(done),
  });
  for (let count = 0; count < 100; count++) {
    t.false(stream.write('more than fits'));
    await waitForDrain(stream);
  }
  t.deepEqual([stream.listenerCount('drain'), stream.listenerCount('close')], [0, 0]);
  stream.write('more than fits');
  const room = waitForDrain(stream);
  stream.destroy();
  await t.notThrowsAsync(room, 'one that is closed holds nobody up');
});
