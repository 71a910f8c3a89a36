import test from 'ava';
import { LogReader } from '../../web/log-frames.ts';
import fc from '../support/properties.ts';

const AT = '2026-01-01T00:00:00.000000001Z';
const ESCAPE = String.fromCharCode(27);

function frame(stream: number, text: string): Uint8Array {
  const data = Buffer.from(text);
  const head = Buffer.alloc(8);
  head[0] = stream;
  head.writeUInt32BE(data.length, 4);
  return Buffer.concat([head, data]);
}

test('LogReader returns the same lines regardless of chunk boundaries', (t) => {
  const text = fc.string({ unit: 'grapheme' }).map((line) => line.replace(/[\r\n]/g, ''));
  const line = fc.record({ isError: fc.boolean(), text });
  fc.assert(
    fc.property(fc.array(line), fc.array(fc.nat(40)), (lines, cuts) => {
      const bytes = Buffer.concat(
        lines.map((each) => frame(each.isError ? 2 : 1, `${AT} ${each.text}\n`)),
      );
      const reader = new LogReader(true);
      const read = [];
      let at = 0;
      for (const cut of [...cuts, bytes.length]) {
        read.push(...reader.push(bytes.subarray(at, at + cut)));
        at += cut;
      }
      t.deepEqual(
        read.map(({ isError, text: said }) => ({ isError, text: said })),
        lines,
      );
    }),
    { seed: 1 },
  );
});

test('LogReader separates the time of a line, and keeps color codes', (t) => {
  const [line] = new LogReader(true).push(frame(1, `${AT} ${ESCAPE}[31mred${ESCAPE}[0m\r\n`));
  t.deepEqual(line, { at: AT, isError: false, text: `${ESCAPE}[31mred${ESCAPE}[0m` });
});

test('LogReader reads the unframed log of a terminal', (t) => {
  const reader = new LogReader(false);
  t.deepEqual(reader.push(Buffer.from('one\r\ntw')), [{ at: '', isError: false, text: 'one' }]);
  t.is(reader.push(Buffer.from('o\n'))[0]?.text, 'two');
});

test('LogReader rejects data that is not a log stream', (t) => {
  t.throws(() => new LogReader(true).push(Buffer.alloc(16, 0xff)), {
    message: /a frame is too large/,
  });
});
