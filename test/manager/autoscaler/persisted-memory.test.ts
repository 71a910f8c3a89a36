// Tests the recommendations that are stored for the next leader, including what they guarantee and how often they are
// written.
import test from 'ava';
import {
  persistedMemory,
  shouldPersistMemory,
} from '../../../manager/autoscaler/persisted-memory.ts';
import { memory, NOW, rec } from './support/decisions.ts';

const at = (secondsAgo: number) => NOW - secondsAgo * 1000;
const recommended = (...recommendations: ReturnType<typeof rec>[]) => memory({ recommendations });

const rows: readonly [
  says: string,
  expected: 'now' | 'soon' | undefined,
  ceiling: number | undefined,
  writtenSecondsAgo: number,
  recommendations: ReturnType<typeof rec>[],
][] = [
  ['fewer tasks were recommended for long enough', 'soon', undefined, 30, [rec(30, 4), rec(29, 3)]],
  [
    'fewer tasks were not yet recommended for long enough',
    undefined,
    undefined,
    90,
    [rec(29, 4), rec(1, 3)],
  ],
  ['the memory was written recently', undefined, undefined, 29, [rec(40, 4), rec(1, 3)]],
  ['the recommendation equals the stored ceiling', undefined, 3, 90, [rec(40, 4), rec(1, 3)]],
  ['the recommendation is below the stored ceiling', 'soon', 3, 90, [rec(40, 3), rec(1, 2)]],
  [
    'the recommendation is below a recently written ceiling',
    undefined,
    3,
    5,
    [rec(40, 3), rec(1, 2)],
  ],
  ['the recommendation is above the stored ceiling', 'now', 2, 0, [rec(40, 2), rec(0, 3)]],
  [
    'the recommendation is above the stored ceiling and the current count',
    'now',
    2,
    0,
    [rec(0, 9)],
  ],
  ['the recommendation equals the current count', undefined, undefined, 90, [rec(0, 4)]],
  ['the recommendation is above the current count', undefined, undefined, 90, [rec(0, 9)]],
  ['the stored ceiling is above the current count', 'soon', 7, 90, [rec(0, 3)]],
  [
    'the stored ceiling is above the current count, which is recommended',
    undefined,
    7,
    90,
    [rec(0, 4)],
  ],
  ['there is no recent recommendation', undefined, 3, 90, [rec(31, 9)]],
  ['there is no recommendation', undefined, undefined, 90, []],
  ['the last write is in the future', 'soon', undefined, -5, [rec(0, 3)]],
];

for (const [says, expected, ceiling, ago, recommendations] of rows) {
  test(`shouldPersistMemory() with four tasks: ${says}`, (t) => {
    const stored = memory(ceiling === undefined ? {} : { ceiling });
    const decided = memory({ recommendations });
    t.is(shouldPersistMemory({ memory: stored, atMs: at(ago) }, decided, 4, NOW), expected);
  });
}

test('the persisted ceiling is the highest recommendation of the last 30 s, if below the current count', (t) => {
  t.is(persistedMemory(recommended(rec(31, 9), rec(20, 3), rec(0, 2)), 4, NOW).ceiling, 3);
  t.is(persistedMemory(recommended(rec(20, 4)), 4, NOW).ceiling, undefined);
  t.is(persistedMemory(recommended(rec(31, 3)), 4, NOW).ceiling, undefined);
});

test('a first ceiling below the current count is persisted soon', (t) => {
  const stored = { memory: undefined, atMs: 0 };
  t.is(shouldPersistMemory(stored, recommended(rec(0, 3)), 4, NOW), 'soon');
});
