import test from 'ava';
import {
  formatBinarySize,
  formatExactSize,
  parseLabelSize,
  parseSize,
} from '../../../shared/docker/size.ts';
import { MIB } from '../../../shared/docker/units.ts';
import fc from '../../support/properties.ts';

test('formatBinarySize() uses the largest unit that the size reaches', (t) => {
  const sizes = [0, 1023, 1024, 1.55 * 2 ** 20, 3 * 2 ** 30, 2 ** 50];
  t.deepEqual(
    sizes.map((size) => formatBinarySize(size)),
    ['0B', '1023B', '1KiB', '1.6MiB', '3GiB', '1024TiB'],
  );
  t.is(formatBinarySize(2048, ' '), '2 KiB');
});

const VALID: readonly [text: string, bytes: number, isValidInLabels: boolean][] = [
  ['32b', 32, true],
  ['512m', 512 * MIB, true],
  ['512MB', 512 * MIB, true],
  ['512MiB', 512 * MIB, true],
  ['512 mib', 512 * MIB, true],
  ['1.5g', 1536 * MIB, true],
  ['2T', 2 ** 41, true],
  ['1e3k', 1_024_000, true],
  ['0', 0, false],
  ['-0', 0, false],
  ['32', 32, false],
  ['32.9', 32, false],
  ['1p', 2 ** 50, false],
  // Docker rejects this form, but existing Dockerfiles can have it in `RUN --mount`.
  ['512Mi', 512 * MIB, false],
  ['.5k', 512, false],
  ['5.k', 5120, false],
  ['+1k', 1024, false],
  ['5e-1k', 512, false],
  ['1_000k', 1_024_000, false],
  ['0x1.8p1k', 3072, false],
];
for (const [text, bytes, isValidInLabels] of VALID) {
  test(`"${text}" is ${bytes} bytes`, (t) => {
    t.is(parseSize(text), bytes);
    t.is(parseLabelSize(text), isValidInLabels ? bytes : undefined);
  });
}

for (const text of [
  '',
  '.',
  'm',
  '-1',
  '-1k',
  ' 1k',
  '1k ',
  '1bb',
  '1bm',
  '1e',
  '1x',
  '1.2.3',
  '1__0',
  '0x10',
  '1e999',
  'inf b',
]) {
  test(`"${text}" is not a size`, (t) => t.is(parseSize(text), undefined));
}

test('the caller chooses how to round a fraction of a byte', (t) => {
  t.is(parseSize('0.7k'), 716);
  t.is(parseSize('0.7k', Math.round), 717);
  t.is(parseLabelSize('0.7k'), 716.8);
});

test('formatExactSize() uses the largest unit that divides the size', (t) => {
  t.deepEqual(
    [0, 0.5, 1025, 1536 * MIB, 2 ** 50].map((bytes) => formatExactSize(bytes)),
    ['0B', '0.5B', '1025B', '1536MiB', '1024TiB'],
  );
  t.is(formatExactSize(2 ** 30, ['', 'k', 'm']), '1024m');
});

test('an exactly formatted size is valid in a label and keeps its value', (t) => {
  fc.assert(
    fc.property(fc.nat(4096), fc.nat(40), (count, shift) => {
      t.is(parseLabelSize(formatExactSize(count * 2 ** shift)), count * 2 ** shift);
    }),
  );
});

test('any text is either rejected or a whole number of bytes', (t) => {
  const unit = fc.constantFrom(...'019.e-+_ xpkMiB');
  fc.assert(
    fc.property(fc.string({ unit, maxLength: 6 }), (text) => {
      const bytes = parseSize(text) ?? 0;
      t.true(Number.isInteger(bytes) && bytes >= 0, text);
    }),
    { numRuns: 2000 },
  );
});

test('long input is rejected in linear time', (t) => {
  for (const part of ['1', '1.', '1_', ' ', 'e', '0x']) {
    for (const end of ['!', 'z1']) {
      t.is(parseSize(`1${part.repeat(300_000)}${end}`), undefined);
      t.is(parseLabelSize(`1${part.repeat(300_000)}${end}`), undefined);
    }
  }
});
