import test from 'ava';
import {
  AWS_EVENT_BYTES,
  awsBatches,
  awsEncoder,
} from '../../../../../agent/containers/log-drivers/http/events.ts';
import { LineJoiner } from '../../../../../agent/containers/log-drivers/line-joiner.ts';
import type { LogLine } from '../../../../../agent/containers/runtime/types.ts';
import fc from '../../../../support/properties.ts';

const line = (text: string | Buffer, day = 1, partial = false): LogLine => ({
  stream: 1,
  at: `2026-12-0${day}T00:00:00.000000000Z`,
  data: Buffer.from(text),
  partial,
});

test("batches respect CloudWatch's limits on count, size, order and a one-day span", (t) => {
  const sizes = (lines: LogLine[]) =>
    awsBatches(lines.flatMap(awsEncoder)).map(({ length }) => length);
  t.deepEqual(sizes(Array(10_001).fill(line('a'))), [10_000, 1]);
  t.deepEqual(sizes(Array(5).fill(line('a'.repeat(250_000)))), [3, 2]);
  t.deepEqual(sizes([line('a', 2), line('b', 1), line('c', 2)]), [1, 2]);
  const texts = awsBatches(awsEncoder(line(Buffer.alloc(200_000, 0xff))))
    .flat()
    .map(({ message }) => message);
  t.true(texts.every((text) => Buffer.byteLength(text) <= AWS_EVENT_BYTES));
  t.is(texts.join('').length, 200_000);
});

test('multiline events keep every byte and respect the size limit, wherever a read ends', (t) => {
  const lines = fc.array(fc.tuple(fc.string({ maxLength: 9 }), fc.boolean()), { minLength: 5 });
  fc.assert(
    fc.property(lines, fc.nat(9), (given, cut) => {
      const all = given.map(([text, partial]) => line(text, 1, partial));
      const events = (at: number) => {
        const joiner = new LineJoiner(20, (some) => some.map(({ data }) => data.length % 3 === 0));
        return [
          ...joiner.push(all.slice(0, at)),
          ...joiner.push(all.slice(at)),
          ...joiner.flush(),
        ].map(({ data }) => String(data));
      };
      t.deepEqual(events(cut), events(0));
      t.is(
        events(cut).join(''),
        given.map(([text, partial]) => (partial ? text : `${text}\n`)).join(''),
      );
      t.true(events(cut).every(({ length }) => length <= 20));
    }),
  );
});
