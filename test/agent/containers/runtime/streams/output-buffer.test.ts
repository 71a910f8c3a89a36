import test from 'ava';
import { OutputBuffer } from '../../../../../agent/containers/runtime/streams/output-buffer.ts';

function held() {
  const calls: string[] = [];
  const output = new OutputBuffer({
    pause: () => calls.push('pause'),
    resume: () => calls.push('resume'),
  });
  return { output, calls };
}

test('the output buffer pauses its source while it is full and resumes it afterwards', async (t) => {
  const { output, calls } = held();
  output.push(1, Buffer.alloc(200_000));
  t.deepEqual(calls, []);
  output.push(2, Buffer.alloc(100_000));
  t.deepEqual(calls, ['pause']);
  const reader = output.read();
  const sizes = [await reader.next(), await reader.next()].map(({ value }) => value?.data.length);
  t.deepEqual(sizes, [200_000, 100_000]);
  t.is(calls[1], 'resume');
  t.true(output.isEmpty);
});

test('a reader waits for new output and receives all output before the end', async (t) => {
  const { output } = held();
  const reading = Array.fromAsync(output.read(), ({ stream, data }) => `${stream}${data}`);
  await Promise.resolve();
  output.push(1, Buffer.from('a'));
  output.push(2, Buffer.from('b'));
  output.finish();
  t.deepEqual(await reading, ['1a', '2b']);
});

test('output without a reader never blocks the source', (t) => {
  const { output, calls } = held();
  output.push(1, Buffer.alloc(300_000));
  output.discard();
  output.push(1, Buffer.alloc(300_000));
  t.deepEqual(calls, ['pause', 'resume']);
  t.true(output.isEmpty);
});
