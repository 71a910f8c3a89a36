import test from 'ava';
import { removeExpired } from '../../../../manager/operations/backups/retention.ts';
import { expiryOf } from '../../../../shared/backups/expiry.ts';
import { backupName } from '../../../../shared/backups/names.ts';
import { listObjects, type S3Query } from '../../../../shared/backups/s3-responses.ts';
import { clusterSeries } from '../../../../shared/backups/series.ts';
import { BackupSchedule } from '../../../../shared/gen/shoal/v1/objects.ts';
import fc from '../../../support/properties.ts';

const never = new AbortController().signal;
const HOUR_MS = 3600_000;
const NOW_MS = Date.UTC(2026, 2, 3);
const aged = (hours: number) => backupName('c1', NOW_MS - hours * HOUR_MS);
const DAY_MS = 24 * HOUR_MS;

/** Applies retention to backups that are given as `[age in hours, bytes]`, the written one first. */
function expiry(
  backups: readonly (readonly [number, number])[],
  settings: Partial<BackupSchedule>,
  isEmpty = false,
) {
  const [[age, bytes] = [0, 0]] = backups;
  const { verdicts, hasShrunk } = expiryOf(
    clusterSeries('c1'),
    backups.map(([hours, bytes]) => ({ name: aged(hours), bytes })),
    { name: aged(age), bytes, isEmpty },
    BackupSchedule.fromPartial({ schedule: '@hourly', ...settings }),
  );
  const expired = verdicts.filter(({ isKept }) => !isKept).map(({ name }) => name);
  return {
    kept: backups.map(([hours]) => hours).filter((hours) => !expired.includes(aged(hours))),
    hasShrunk,
  };
}
const sized = (...sizes: number[]) => sizes.map((bytes, age) => [age, bytes] as const);
const dated = (...ages: number[]) => ages.map((age) => [age, 1000] as const);

const ROWS: readonly [string, Parameters<typeof expiry>, number[], boolean][] = [
  ['no limits', [dated(0, 1, 2), {}], [0, 1, 2], false],
  ['a count', [dated(0, 1, 2), { keepCount: 2 }], [0, 1], false],
  ['an age', [dated(0, 1, 2, 3, 4), { keepForMs: 3 * HOUR_MS }], [0, 1, 2], false],
  [
    'a jump of the clock',
    [dated(0, 9000, 9001, 9002, 9003), { keepForMs: 5 * HOUR_MS }],
    [0, 9000, 9001, 9002],
    false,
  ],
  [
    'a jump between manual backups',
    [dated(0, 9000, 9024), { schedule: '', keepForMs: 7 * DAY_MS }],
    [0, 9000, 9024],
    false,
  ],
  [
    'a corrected clock',
    [dated(0, -9001, -9000, 1, 2), { keepCount: 2 }],
    [0, -9001, -9000, 1],
    false,
  ],
  ['a moderate shrink', [sized(500, 2000, 2000), { keepCount: 2 }], [0, 1], false],
  ['small backups', [sized(500, 500, 500, 9000, 9000), { keepCount: 2 }], [0, 1, 3, 4], true],
  ['a small backup without limits', [sized(500, 9000), {}], [0, 1], true],
  [
    'an empty volume that had one small file',
    [sized(502, 500, 560), { keepCount: 1 }, true],
    [0, 2],
    true,
  ],
  ['a volume that was always empty', [sized(500, 503, 498), { keepCount: 1 }, true], [0], false],
  ['recovered data', [sized(9000, 500, 500, 9000, 9000), { keepCount: 2 }], [0, 1, 3], false],
  [
    'an accepted backup',
    [sized(500, 500, 9000), { keepCount: 2, accepted: [aged(1)] }],
    [0, 1],
    false,
  ],
  [
    'a loss after an accepted backup',
    [sized(500, 3000, 90_000), { keepCount: 1, accepted: [aged(1)] }],
    [0, 1, 2],
    true,
  ],
  [
    'an accepted backup with a future date',
    [sized(500, 9000), { keepCount: 1, accepted: [aged(-9)] }],
    [0, 1],
    true,
  ],
];
for (const [what, input, kept, hasShrunk] of ROWS) {
  test(`retention with ${what}`, (t) => t.deepEqual(expiry(...input), { kept, hasShrunk }));
}

test('retention returns the reason for each backup', (t) => {
  const reasons = (
    backups: readonly (readonly [number, number])[],
    settings: Partial<BackupSchedule>,
    damaged: string[] = [],
  ) =>
    expiryOf(
      clusterSeries('c1'),
      backups.map(([hours, bytes]) => ({ name: aged(hours), bytes })),
      { name: aged(0), bytes: backups[0]?.[1], isEmpty: false },
      BackupSchedule.fromPartial({ schedule: '@hourly', ...settings }),
      damaged,
    )
      .verdicts.map(({ isKept, reason }) => `${isKept ? '+' : '-'}${reason}`)
      .join(' ');
  t.is(reasons(dated(0, 1, -5), {}), '+unlimited +newest +future');
  t.is(
    reasons(dated(0, 1, 2, 3), { keepCount: 3, keepForMs: 2 * HOUR_MS }),
    '-count -age +recent +newest',
  );
  t.is(reasons(dated(0, 1, 2, 3), { keepCount: 2 }, [aged(1)]), '-count +recent +damaged +newest');
  t.is(reasons(sized(500, 500, 9000, 9000), { keepCount: 1 }), '+protected +recent -count +small');
});

test('any run of small backups leaves the good ones that the limit allows', (t) => {
  const runs = fc.array(fc.boolean(), { maxLength: 30 });
  fc.assert(
    fc.property(runs, fc.integer({ min: 1, max: 5 }), (areGood, keepCount) => {
      let stored: (readonly [number, number])[] = [];
      const good: number[] = [];
      for (const [run, isGood] of [true, ...areGood].entries()) {
        if (isGood) good.push(-run);
        stored.unshift([-run, isGood ? 9000 : 500]);
        const { kept, hasShrunk } = expiry(stored, { keepCount });
        stored = stored.filter(([age]) => kept.includes(age));
        const hasGood = good.slice(-keepCount).every((age) => kept.includes(age));
        if (!hasGood || hasShrunk === isGood || kept.length > 2 * keepCount) return false;
      }
      return true;
    }),
  );
  t.pass();
});

type Page = Readonly<{
  keys: readonly string[];
  truncated?: string | undefined;
  token?: string | undefined;
}>;

function pageXml({ keys, truncated, token }: Page): string {
  const element = (name: string, text?: string) =>
    text === undefined ? '' : `<${name}>${text}</${name}>`;
  return [
    element('IsTruncated', truncated),
    ...keys.map((key) => element('Contents', element('Key', key))),
    element('NextContinuationToken', token),
  ].join('');
}

/** Keys that look similar to the cluster's backups in the directory `a/`, but must neither count nor be removed. */
const DECOYS = [
  `b/${aged(0.5)}`,
  `a/${aged(1)}.partial`,
  `a/${backupName('c2', NOW_MS - 1_000)}`,
  `a/${aged(-1)}`,
  `a/${aged(-9_000)}`,
  'a/shoal-c1-20260302T240000Z.backup',
  'a/shoal-c1-20260230T230000Z.backup',
];

test('retention keeps the newest backups regardless of the listing', async (t) => {
  const scenarios = fc.uniqueArray(fc.integer({ min: 1, max: 40 })).chain((older) => {
    const ages = [0, ...older].sort((a, b) => a - b);
    const page = fc.record({
      keys: fc.array(fc.constantFrom(...ages.map((age) => `a/${aged(age)}`), ...DECOYS)),
      truncated: fc.constantFrom('true', 'false', '', undefined),
      token: fc.constantFrom('1', '2', '', ' ', undefined),
    });
    return fc.record({
      ages: fc.constant(ages),
      pages: fc.array(page, { minLength: 1, maxLength: 4 }),
      keepCount: fc.nat(5),
      keepHours: fc.oneof(fc.constant(0), fc.nat(40)),
    });
  });
  let removals = 0;
  await fc.assert(
    fc.asyncProperty(scenarios, async ({ ages, pages, keepCount, keepHours }) => {
      const removable = ages
        .filter((age, place) => {
          const isTooOld = keepHours > 0 && age >= keepHours;
          return place > 0 && (isTooOld || (keepCount > 0 && place >= keepCount));
        })
        .map(aged);
      let requests = 0;
      const nextPage = async () => pageXml(pages[requests++ % pages.length] ?? { keys: [] });
      const listed = await listObjects('a/shoal-c1-', nextPage).catch((error: Error) => {
        t.regex(error.message, /repeats a page/);
        return [];
      });
      const { verdicts } = expiryOf(
        clusterSeries('c1'),
        listed.map(({ name, bytes }) => ({ name: name.slice(2), bytes })),
        { name: aged(0), bytes: 1, isEmpty: false },
        BackupSchedule.fromPartial({ keepCount, keepForMs: keepHours * HOUR_MS }),
      );
      const removed = verdicts.filter(({ isKept }) => !isKept).map(({ name }) => name);
      removals += removed.length;
      return removed.every((name) => removable.includes(name));
    }),
    { numRuns: 1_000 },
  );
  t.true(removals > 0);
});

test('retention continues after a locked backup and after a failed deletion', async (t) => {
  const attempted: string[] = [];
  let isDenied = false;
  const store = {
    async remove(name: string) {
      attempted.push(name);
      if (isDenied && name === aged(3)) throw new Error('AccessDenied');
      return name === aged(4) ? ('locked' as const) : ('removed' as const);
    },
  };
  t.deepEqual(await removeExpired(store, [4, 3, 2].map(aged), never), [aged(4)]);
  isDenied = true;
  await t.throwsAsync(removeExpired(store, [4, 3, 2].map(aged), never), {
    message: 'AccessDenied',
  });
  t.deepEqual(attempted, [4, 3, 2, 4, 3, 2].map(aged));
});

test('listObjects() continues by token, or after the last key, until the listing ends', async (t) => {
  const pages: Page[] = [
    { keys: ['k&amp;lt;', 'k&#x31;'], token: 'a&amp;b' },
    { keys: ['k1', 'k&#50;'], truncated: 'true', token: '' },
    { keys: ['k3', 'other'], truncated: 'false', token: 'stale' },
  ];
  const queries: S3Query[] = [];
  const keys = await listObjects('k', async (query) =>
    pageXml(pages[queries.push(query) - 1] ?? { keys: [] }),
  );
  t.deepEqual(
    keys.map(({ name }) => name),
    ['k&lt;', 'k1', 'k2', 'k3'],
  );
  const base = { 'list-type': '2', prefix: 'k' };
  t.deepEqual(queries, [
    base,
    { ...base, 'continuation-token': 'a&b' },
    { ...base, 'start-after': 'k2' },
  ]);
});

test('listObjects() rejects a listing that never ends', async (t) => {
  let page = 0;
  for (const token of [() => 'same', () => String(page++)]) {
    await t.throwsAsync(
      listObjects('', async () => pageXml({ keys: ['k'], token: token() })),
      { message: /repeats a page or has more than 100 pages/ },
    );
  }
});
