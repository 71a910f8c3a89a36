import test from 'ava';
import { applyRetention } from '../../../manager/backups/retention.ts';
import { backupName } from '../../../shared/backups/names.ts';
import { listKeys, type S3Query } from '../../../shared/backups/s3-responses.ts';
import fc from '../../support/properties.ts';

const never = new AbortController().signal;
const HOUR_MS = 3600_000;
const NOW_MS = Date.UTC(2026, 2, 3);
const aged = (hours: number) => backupName('c1', NOW_MS - hours * HOUR_MS);
const run = (keepCount: number, keepHours = 0) => ({
  clusterId: 'c1',
  limits: { keepCount, keepForMs: keepHours * HOUR_MS },
  writtenForMs: NOW_MS,
  nowMs: NOW_MS + 5_000,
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
      const removed: string[] = [];
      let requests = 0;
      const nextPage = async () => pageXml(pages[requests++ % pages.length] ?? { keys: [] });
      const store = {
        list: async (start: string) =>
          (await listKeys(`a/${start}`, nextPage)).map((key) => key.slice(2)),
        async remove(name: string) {
          removed.push(name);
          return 'removed' as const;
        },
      };
      await applyRetention(store, run(keepCount, keepHours), never).catch((error: Error) => {
        t.regex(error.message, /repeats a page/);
      });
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
    list: async () => [2, 1, 4, 3, 2].map(aged),
    async remove(name: string) {
      attempted.push(name);
      if (isDenied && name === aged(3)) throw new Error('AccessDenied');
      return name === aged(4) ? ('locked' as const) : ('removed' as const);
    },
  };
  t.deepEqual(await applyRetention(store, run(2), never), [aged(4)]);
  isDenied = true;
  await t.throwsAsync(applyRetention(store, run(2), never), { message: 'AccessDenied' });
  t.deepEqual(attempted, [4, 3, 2, 4, 3, 2].map(aged));
});

test('retention without limits needs no permission to list', async (t) => {
  const deny = () => Promise.reject(new Error('AccessDenied'));
  t.deepEqual(await applyRetention({ list: deny, remove: deny }, run(0), never), []);
});

test('listKeys() continues by token, or after the last key, until the listing ends', async (t) => {
  const pages: Page[] = [
    { keys: ['k&amp;lt;', 'k&#x31;'], token: 'a&amp;b' },
    { keys: ['k1', 'k&#50;'], truncated: 'true', token: '' },
    { keys: ['k3', 'other'], truncated: 'false', token: 'stale' },
  ];
  const queries: S3Query[] = [];
  const keys = await listKeys('k', async (query) =>
    pageXml(pages[queries.push(query) - 1] ?? { keys: [] }),
  );
  t.deepEqual(keys, ['k&lt;', 'k1', 'k2', 'k3']);
  const base = { 'list-type': '2', prefix: 'k' };
  t.deepEqual(queries, [
    base,
    { ...base, 'continuation-token': 'a&b' },
    { ...base, 'start-after': 'k2' },
  ]);
});

test('listKeys() rejects a listing that never ends', async (t) => {
  let page = 0;
  for (const token of [() => 'same', () => String(page++)]) {
    await t.throwsAsync(
      listKeys('', async () => pageXml({ keys: ['k'], token: token() })),
      { message: /repeats a page or has more than 100 pages/ },
    );
  }
});
