import test from 'ava';
import { isInRange, parseTimeNs, timeRange } from '../../../../../agent/api/engine/query/times.ts';
import { HttpError } from '../../../../../agent/api/http/http.ts';
import fc from '../../../../support/properties.ts';

const NOW_MS = 1_800_000_000_000;

for (const [raw, expected] of [
  ['1800000000.000000001', 1_800_000_000_000_000_001n],
  ['1800000000.5', 1_800_000_000_500_000_000n],
  ['1800000000', 1_800_000_000_000_000_000n],
  ['2027-01-15T08:00:00.123456789Z', 1_800_000_000_123_456_789n],
  ['2027-01-15T09:00:00.000000001+01:00', 1_800_000_000_000_000_001n],
  ['10s', 1_799_999_990_000_000_000n],
  ['0', 0n],
  [null, undefined],
] as const) {
  test(`parseTimeNs() reads ${raw}`, (t) => t.is(parseTimeNs('since', raw, NOW_MS), expected));
}

test('parseTimeNs() returns a time or throws an HttpError for any text', (t) => {
  const texts = fc.oneof(fc.string(), fc.stringMatching(/^[-\d.:TZ+smh]{1,400}$/));
  fc.assert(
    fc.property(texts, (raw) => {
      try {
        t.regex(typeof parseTimeNs('since', raw, NOW_MS), /bigint|undefined/);
      } catch (error) {
        t.true(error instanceof HttpError, raw);
      }
    }),
  );
});

test('timeRange() reads 0 as no bound', (t) => {
  const range = timeRange(new URLSearchParams('since=0&until=0'), NOW_MS);
  t.deepEqual(range, { sinceNs: undefined, untilNs: undefined });
});

test('isInRange() includes both bounds', (t) => {
  const range = { sinceNs: 2n, untilNs: 3n };
  t.deepEqual(
    [1n, 2n, 3n, 4n].map((at) => isInRange(at, range)),
    [false, true, true, false],
  );
});
