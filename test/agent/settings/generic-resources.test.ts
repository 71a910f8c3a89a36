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
  [['gpu'], /^"gpu" is not a resource/],
  [['=2'], /is not a resource/],
  [['gpu=a=b'], /is not a resource/],
  [['gpu=-1'], /^"gpu=-1" is not a count/],
  [['gpu=1', 'gpu=2'], /^"gpu" has a count and other values/],
  [['gpu=UUID1', 'gpu=2'], /has a count and other values/],
];
for (const [entries, message] of WRONG) {
  test(`parseGenericResources() refuses ${JSON.stringify(entries)}`, (t) => {
    t.throws(() => parseGenericResources(entries), { message });
  });
}
