import test from 'ava';
import { nextSize } from '../../../../manager/autoscaler/sizes/estimate.ts';
import { MIB } from '../../../../shared/docker/units.ts';

const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000];
const report = (mebibytes: number, observedMs = 2 * DAY, isReset = false) => ({
  typicalBytes: mebibytes * MIB,
  peakBytes: mebibytes * MIB,
  observedMs,
  isReset,
});
const stored = (mebibytes: number, observedMs = 2 * DAY) => ({
  ...report(mebibytes, observedMs),
  atMs: 0,
});

type Case = [
  string,
  Parameters<typeof nextSize>[0],
  Partial<Parameters<typeof nextSize>[1]>,
  nowMs: number,
  mebibytes: number | undefined,
];
const CASES: readonly Case[] = [
  ['stores nothing without a measurement', undefined, {}, 0, undefined],
  ['stores the first measurement', undefined, { reports: [report(100, 0)] }, 0, 100],
  ['takes the highest of the nodes', undefined, { reports: [report(100), report(300)] }, 0, 300],
  ['ignores growth below 20%', stored(100), { reports: [report(119)] }, DAY, undefined],
  ['ignores a change of a few MiB', stored(2), { reports: [report(5)] }, DAY, undefined],
  ['stores growth at once', stored(100), { reports: [report(125)], isComplete: false }, 1, 125],
  ['stores the current use of a task', stored(100), { currentBytes: 200 * MIB }, 1, 200],
  ['stores a small growth of the current use', stored(142), { currentBytes: 150 * MIB }, 1, 150],
  ['ignores noise in the current use', stored(100), { currentBytes: 103 * MIB }, 1, undefined],
  ['shrinks an old service after an hour', stored(100), { reports: [report(50)] }, HOUR, 50],
  [
    'does not shrink an old service earlier',
    stored(100),
    { reports: [report(50)] },
    HOUR - 1,
    undefined,
  ],
  [
    'shrinks a young service after a minute',
    stored(100, MINUTE),
    { reports: [report(50, HOUR)] },
    MINUTE,
    50,
  ],
  [
    'does not shrink before all nodes have reported',
    stored(100),
    { reports: [report(50)], isComplete: false },
    DAY,
    undefined,
  ],
  [
    'does not shrink for a task that has just moved',
    stored(100),
    { reports: [report(50, HOUR)] },
    DAY,
    undefined,
  ],
  [
    'shrinks after a node has discarded its measurement',
    stored(900),
    { reports: [report(50, MINUTE, true)] },
    HOUR,
    50,
  ],
  ['shrinks after the clock has stepped back', stored(100), { reports: [report(50)] }, -DAY, 50],
  ['records that a service is a day old', stored(100, HOUR), { reports: [report(100)] }, DAY, 100],
];

for (const [title, before, evidence, nowMs, mebibytes] of CASES) {
  test(`nextSize() ${title}`, (t) => {
    const size = nextSize(
      before,
      { reports: [], currentBytes: 0, isComplete: true, ...evidence },
      nowMs,
    );
    t.is(size && size.peakBytes / MIB, mebibytes);
  });
}

test('nextSize() stores the size after the start at once, and lowers it as carefully as the peak', (t) => {
  const next = (before: number | undefined, seen: number, nowMs: number) => {
    const size = nextSize(
      { ...stored(400), settledBytes: before && before * MIB },
      {
        reports: [{ ...report(400), settledBytes: seen * MIB }],
        currentBytes: 0,
        isComplete: true,
      },
      nowMs,
    );
    return size?.settledBytes && size.settledBytes / MIB;
  };
  t.deepEqual(
    [next(undefined, 50, 1), next(50, 100, 1), next(100, 50, 1), next(100, 50, HOUR)],
    [50, 100, undefined, 50],
  );
});
