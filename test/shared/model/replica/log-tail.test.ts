import test from 'ava';
import fc from 'fast-check';
import { LogTail } from '../../../../shared/model/replica/log-tail.ts';
import '../../../support/properties.ts';

const message = (text: string, partial = false) => ({
  stream: 1,
  data: Buffer.from(text),
  partial,
});

test('LogTail keeps the last lines as plain text, and truncates long ones', (t) => {
  const tail = new LogTail(3);
  tail.push(message('dropped'));
  tail.push(message('\x1b[1;31mred\x1b[0m\t\x1b]0;title\x07\u202e\r'));
  tail.push(message(`x${'é'.repeat(8_000)}`, true));
  tail.push(message('the rest of the long line'));
  tail.push(message('last'));
  t.deepEqual(tail.lines, ['red  ?]0;title??', `x${'é'.repeat(249)}…`, 'last']);
});

test('LogTail returns no control characters for any bytes', (t) => {
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 2_000, size: 'max' }), (bytes) => {
      const tail = new LogTail(1);
      tail.push({ stream: 1, data: Buffer.from(bytes), partial: false });
      return tail.lines.every((line) => line.length <= 1_001 && !/\p{Cc}/u.test(line));
    }),
  );
  t.pass();
});
