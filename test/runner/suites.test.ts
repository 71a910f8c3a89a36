import { globSync } from 'node:fs';
import { matchesGlob } from 'node:path';
import test from 'ava';
import { ALONE, LONG, NIGHTLY, SLOWEST } from './split.ts';
import { filesOfShard, isLong, parseShard, scriptOf, slowestFirst, suitesOf } from './suites.ts';

const FILES = globSync('test/**/*.test.ts');

/** Returns one pattern for each combination of the alternatives in braces. */
function expand(pattern: string): string[] {
  const [, before, alternatives, after] = /^(.*)\{(.*?)\}(.*)$/.exec(pattern) ?? [];
  return (
    alternatives?.split(',').flatMap((each) => expand(`${before}${each}${after}`)) ?? [pattern]
  );
}

test('every name in the lists matches a test file', (t) => {
  const patterns = [...NIGHTLY, ...LONG, ALONE, ...SLOWEST].flatMap((each) =>
    expand(each.replace(/^!/, '')),
  );
  t.deepEqual(
    patterns.filter((pattern) => !FILES.some((file) => matchesGlob(file, pattern))),
    [],
  );
});

test('the last matching pattern decides, and a file without a match is short', (t) => {
  const patterns = ['test/e2e/*', '!test/e2e/{a,b}.test.ts', 'test/e2e/b.test.ts'];
  const files = [
    'test/e2e/a.test.ts',
    'test/e2e/b.test.ts',
    'test/e2e/c.test.ts',
    'test/d.test.ts',
  ];
  t.deepEqual(
    files.map((file) => isLong(file, patterns)),
    [false, true, true, false],
  );
});

test('npm test includes every layer', (t) => {
  const short = FILES.filter((file) => scriptOf(file) === 'test');
  for (const layer of [
    'test/e2e/*',
    'test/differential/*',
    'test/web/*',
    'test/sim/**',
    '**/*.real.test.ts',
  ]) {
    t.true(
      short.some((file) => matchesGlob(file, layer)),
      layer,
    );
  }
});

test('every file belongs to one suite', (t) => {
  const unit = Array.from({ length: 20 }, (_, i) => `test/new/${i}.test.ts`);
  const expected = {
    unit,
    integration: ['test/new/a.real.test.ts', 'test/differential/support/a.test.ts'],
    simulations: ['test/new/a.sim.test.ts'],
    clusters: ['test/e2e/new.test.ts', 'test/e2e/new/a.test.ts', 'test/differential/a.test.ts'],
    alone: ['test/e2e/starved.test.ts'],
  };
  const suites = suitesOf(Object.values(expected).flat(), new Set(unit));
  t.deepEqual(Object.fromEntries(suites), expected);
});

test('a few unit test files run in their own processes', (t) => {
  const files = ['test/a.test.ts', 'test/b.test.ts'];
  t.deepEqual([...suitesOf(files, new Set(files))], [['integration', files]]);
});

test('the slowest files start first', (t) => {
  const expected = [...SLOWEST, 'test/a.test.ts', 'test/b.test.ts'].map((file) => `/src/${file}`);
  t.deepEqual(expected.toReversed().sort(slowestFirst), expected);
});

test('each file is in exactly one shard, and the slowest files are in different ones', (t) => {
  const shards = ['1/4', '2/4', '3/4', '4/4'].map((text) => filesOfShard(FILES, parseShard(text)));
  t.deepEqual(shards.flat().sort(), FILES.toSorted());
  t.deepEqual(
    SLOWEST.slice(0, 4).map((file) => shards.findIndex((shard) => shard.includes(file))),
    [0, 1, 2, 3],
  );
  for (const text of ['0/4', '5/4', '2', '1/0']) t.throws(() => parseShard(text));
});
