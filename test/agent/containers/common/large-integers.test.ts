import test from 'ava';
import { withLargeIntegers } from '../../../../agent/containers/common/large-integers.ts';
import { int64, list, struct } from '../../../../shared/json/codec.ts';
import { nextForceUpdate, parseExactJson } from '../../../../shared/json/integers.ts';
import fc from '../../../support/properties.ts';

const codec = withLargeIntegers(struct<{ limits: number[] }>({ limits: ['Limits', list(int64)] }));

test('every non-negative int64 is stored as a safe integer and written back exactly', (t) => {
  fc.assert(
    fc.property(fc.array(fc.bigInt({ min: 0n, max: 2n ** 63n - 1n })), (values) => {
      const stored = codec.decode(parseExactJson(`{"LIMITS": [${values.join(', ')}]}`), '');
      t.true(stored.limits.every(Number.isSafeInteger));
      t.is(JSON.stringify(codec.encode(stored)), `{"Limits":[${values.join()}]}`);
    }),
  );
});

test('parseExactJson() agrees with JSON.parse on strings and on other numbers', (t) => {
  const text =
    '{"a": "x:12345678901234567890", "b": [1234567890123456, 1e30, 12345678901234567.5]}';
  t.deepEqual(parseExactJson(text), JSON.parse(text));
});

test('nextForceUpdate() returns another value, also for a count that cannot be incremented', (t) => {
  t.deepEqual([undefined, 4, 1790000000000000000].map(nextForceUpdate), [1, 5, 1]);
});
