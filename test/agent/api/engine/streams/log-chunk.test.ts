import test from 'ava';
import { logChunk, type OutputLine } from '../../../../../agent/api/engine/streams/log-chunk.ts';
import { FrameReader } from '../../../../../shared/docker/stream-frames.ts';

const LONG = 'x'.repeat(70_000);
const LINES: readonly OutputLine[] = [
  { stream: 1, head: 'tag=é ', data: Buffer.from(LONG), hasNewline: false },
  { stream: 2, head: '', data: Buffer.alloc(0), hasNewline: true },
];

test('logChunk() frames each line, except for a TTY', (t) => {
  const frames = new FrameReader().push(logChunk(LINES, false));
  t.deepEqual(
    frames.map(({ stream, data }) => [stream, `${Buffer.from(data)}`]),
    [
      [1, `tag=é ${LONG}`],
      [2, '\n'],
    ],
  );
  t.is(`${Buffer.from(logChunk(LINES, true))}`, `tag=é ${LONG}\n`);
});
