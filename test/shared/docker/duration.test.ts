import test from 'ava';
import {
  formatCompactDuration,
  formatGoDuration,
  formatSingleUnitDuration,
  parseDuration,
  parseLabelDuration,
  parseSignedDuration,
} from '../../../shared/docker/duration.ts';
import { msToNs } from '../../../shared/docker/units.ts';
import fc from '../../support/properties.ts';

const VALID: readonly [text: string, ms: number, isValidInLabels: boolean][] = [
  ['0s', 0, true],
  ['250ms', 250, true],
  ['1h30m', 5_400_000, true],
  ['30m1h', 5_400_000, true],
  ['1.5s', 1500, true],
  ['2000us', 2, true],
  ['2000\u00b5s', 2, true],
  ['1000000ns', 1, true],
  ['2000\u03bcs', 2, false],
  ['0', 0, false],
  ['-0', 0, false],
  ['-0s', 0, false],
  ['+5s', 5000, false],
  ['.5m', 30_000, false],
  ['1m5.s', 65_000, false],
];
for (const [text, ms, isValidInLabels] of VALID) {
  test(`"${text}" is ${ms} ms`, (t) => {
    t.is(parseDuration(text), ms);
    t.is(parseLabelDuration(text), isValidInLabels ? ms : undefined);
  });
}

for (const text of [
  '',
  '-',
  '5',
  '00',
  's',
  '.s',
  '1d',
  '1S',
  '1 s',
  ' 1s',
  '1s\n',
  '1e3s',
  '1h-1m',
  '1s0',
]) {
  test(`${JSON.stringify(text)} is not a duration`, (t) =>
    t.is(parseSignedDuration(text), undefined));
}

test('only parseSignedDuration() accepts a negative duration', (t) => {
  t.is(parseSignedDuration('-1m30s'), -90_000);
  t.is(parseDuration('-1m30s'), undefined);
});

for (const [ms, ...expected] of [
  [0, '0s', '0s', '0s'],
  [500, '500ms', '500ms', '500ms'],
  [1500, '1.5s', '1s500ms', '1500ms'],
  [5_400_000, '1h30m0s', '1h30m', '90m'],
] as const) {
  test(`${ms} ms is formatted as ${expected.join(', ')}`, (t) => {
    const formats = [formatGoDuration, formatCompactDuration, formatSingleUnitDuration];
    t.deepEqual<unknown, unknown>(
      formats.map((format) => format(msToNs(ms))),
      expected,
    );
  });
}

test('a formatted duration is valid in a label and keeps its value', (t) => {
  const format = fc.constantFrom(formatGoDuration, formatCompactDuration, formatSingleUnitDuration);
  fc.assert(
    fc.property(fc.integer({ min: 1e6, max: 1e14 }), format, (ns, write) => {
      t.is(msToNs(parseLabelDuration(write(ns)) ?? -1), ns);
    }),
  );
});

test('a label accepts only the common syntax', (t) => {
  const unit = fc.constantFrom('1s', '0', '15', '.', '.5', 'm', 'h', 'ms', '\u03bcs', '+', '-');
  fc.assert(
    fc.property(fc.string({ unit, maxLength: 4 }), (text) => {
      const isOldSyntax = /^(\d+(\.\d+)?(ns|us|\u00b5s|ms|s|m|h))+$/.test(text);
      t.is(parseLabelDuration(text) !== undefined, isOldSyntax, text);
    }),
    { numRuns: 2000 },
  );
});

test('long input is rejected without backtracking', (t) => {
  for (const part of ['1', '1.', '1s', '.']) {
    t.is(parseDuration(`${part.repeat(300_000)}x`), undefined);
  }
  t.is(parseDuration(`${'9'.repeat(400)}s`), undefined);
});
