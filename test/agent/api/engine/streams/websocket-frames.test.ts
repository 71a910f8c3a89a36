import test from 'ava';
import {
  ClientFrames,
  closeFrame,
  dataFrame,
} from '../../../../../agent/api/engine/streams/websocket-frames.ts';

const MASK = [1, 2, 3, 4];

/** Encodes a masked frame, as clients send it. */
function client(kind: number, text: string, isLast = true): Buffer {
  const data = Buffer.from(text).map((byte, index) => byte ^ (MASK[index & 3] ?? 0));
  const length = data.length < 126 ? [data.length] : [126, data.length >> 8, data.length & 255];
  const [first = 0, ...more] = length;
  return Buffer.from([(isLast ? 128 : 0) | kind, 128 | first, ...more, ...MASK, ...data]);
}

function read(bytes: Buffer, pieceBytes: number) {
  const frames = new ClientFrames();
  let text = '';
  let answers = '';
  let isClosed = false;
  for (let at = 0; at < bytes.length; at += pieceBytes) {
    const found = frames.push(bytes.subarray(at, at + pieceBytes));
    text += Buffer.concat(found.data);
    answers += Buffer.concat(found.answers).toString('latin1');
    isClosed ||= found.isClosed;
  }
  return { text, answers, isClosed };
}

test('the WebSocket reader reassembles messages, answers pings and detects the close', (t) => {
  const long = 'y'.repeat(300);
  const bytes = Buffer.concat([
    client(1, 'one', false),
    client(9, 'ping'),
    client(0, ' two'),
    client(2, long),
    client(8, ''),
  ]);
  for (const piece of [1, 7, 1_000]) {
    t.deepEqual(read(bytes, piece), {
      text: `one two${long}`,
      answers: '\x8a\x04ping',
      isClosed: true,
    });
  }
});

test('invalid WebSocket frames from a client are rejected', (t) => {
  t.throws(() => read(Buffer.from('GET / HTTP/1.1'), 100), { instanceOf: RangeError });
  t.throws(() => read(Buffer.from([130, 1, 65]), 100), {
    message: /invalid WebSocket client frame/,
  });
});

test('server frames use all three WebSocket length encodings', (t) => {
  t.deepEqual([...dataFrame(Buffer.from('a'))], [130, 1, 97]);
  t.deepEqual([...dataFrame(Buffer.alloc(300)).subarray(0, 4)], [130, 126, 1, 44]);
  t.deepEqual(
    [...dataFrame(Buffer.alloc(65_536)).subarray(0, 10)],
    [130, 127, 0, 0, 0, 0, 0, 1, 0, 0],
  );
  t.deepEqual([...closeFrame()], [136, 2, 3, 232]);
});
