import test from 'ava';
import { parseGenericResources } from '../../../agent/settings/generic-resources.ts';

const TABLE: readonly [entries: string[], expected: string[]][] = [
  [[], []],
  [['gpu=2'], ['gpu discrete 2']],
  [['gpu=0'], ['gpu discrete 0']],
  [
    ['gpu=UUID1', ' gpu = UUID2 ', 'fpga=1', 'gpu=UUID1'],
    ['gpu named UUID1', 'gpu named UUID2', 'fpga discrete 1'],
  ],
];
for (const [entries, expected] of TABLE) {
  test(`parseGenericResources() reads ${JSON.stringify(entries)}`, (t) => {
    const shown = parseGenericResources(entries).map(
      ({ kind, value }) => `${kind} ${value?.$case} ${value?.value}`,
    );
    t.deepEqual(shown, expected);
  });
}

const WRONG: readonly [entries: string[], message: RegExp][] = [
  [['gpu'], /^invalid resource "gpu"/],
  [['=2'], /^invalid resource "/],
  [['gpu=a=b'], /^invalid resource "/],
  [['gpu=-1'], /^invalid resource count "gpu=-1"/],
  [['gpu=1', 'gpu=2'], /^resource "gpu" has a count and other values/],
  [['gpu=UUID1', 'gpu=2'], /has a count and other values/],
];
for (const [entries, message] of WRONG) {
  test(`parseGenericResources() rejects ${JSON.stringify(entries)}`, (t) => {
    t.throws(() => parseGenericResources(entries), { message });
  });
}
