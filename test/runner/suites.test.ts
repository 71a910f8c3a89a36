import { existsSync } from 'node:fs';
import { matchesGlob } from 'node:path';
import test from 'ava';
import { type TestFile, testFiles } from '../unit/files.ts';
import { ALONE, NIGHTLY, PAIRS, PROGRAMS, SHORT, SLOWEST } from './split.ts';
import {
  filesOfShard,
  needsRoot,
  parseShard,
  scriptsOf,
  slowestFirst,
  suitesOf,
} from './suites.ts';

const ALL = testFiles();
const FILES = ALL.map(({ path }) => path);

/** Returns one pattern for each combination of the alternatives in braces. */
function expand(pattern: string): string[] {
  const [, before, alternatives, after] = /^(.*)\{(.*?)\}(.*)$/.exec(pattern) ?? [];
  return (
    alternatives?.split(',').flatMap((each) => expand(`${before}${each}${after}`)) ?? [pattern]
  );
}

test('every name in the lists matches a test file', (t) => {
  const patterns = [...NIGHTLY, ...SHORT, ALONE, PAIRS, ...SLOWEST].flatMap(expand);
  t.deepEqual(
    patterns.filter((pattern) => !FILES.some((file) => matchesGlob(file, pattern))),
    [],
  );
});

test('every precompiled program exists', (t) => {
  t.deepEqual(
    PROGRAMS.filter((path) => !existsSync(path)),
    [],
  );
});

const file = (path: string, traits: Partial<TestFile> = {}): TestFile => ({
  path,
  isUnit: false,
  isBatchable: false,
  ...traits,
});
const many = (name: string, traits: Partial<TestFile>) =>
  Array.from({ length: 20 }, (_, i) => file(`test/${name.replace('*', String(i))}`, traits));

test('npm test has the unit tests and the simulations, and the long set has the other files', (t) => {
  t.deepEqual(scriptsOf(file('test/a.test.ts', { isUnit: true })), ['test']);
  t.deepEqual(scriptsOf(file('test/a.sim.test.ts')), ['test', 'test:long']);
  for (const path of ['test/a.test.ts', 'test/a.real.test.ts', 'test/e2e/new.test.ts'])
    t.deepEqual(scriptsOf(file(path)), ['test:long']);
});

test('npm test has one file that needs root', (t) => {
  const short = ALL.filter((each) => scriptsOf(each).includes('test'));
  t.deepEqual(short.map(({ path }) => path).filter(needsRoot), ['test/e2e/smoke.test.ts']);
});

test('every file belongs to one suite', (t) => {
  const expected = {
    unit: [
      ...many('*.test.ts', { isUnit: true, isBatchable: true }),
      file('test/manager/a.sim.test.ts', { isBatchable: true }),
    ],
    batched: many('io/*.test.ts', { isBatchable: true }),
    integration: [file('test/a.real.test.ts'), file('test/heap.test.ts', { isUnit: true })],
    simulations: [file('test/sim/a.sim.test.ts', { isBatchable: true })],
    clusters: ['e2e/new', 'e2e/new/a', 'differential/a'].map((name) =>
      file(`test/${name}.test.ts`),
    ),
    pairs: [file('test/e2e/dns.test.ts')],
    alone: [file('test/e2e/starved.test.ts')],
  };
  t.deepEqual(Object.fromEntries(suitesOf(Object.values(expected).flat(), false)), expected);
});

test('the samples of all simulations share processes', (t) => {
  const files = many('sim/*.sim.test.ts', { isBatchable: true });
  t.deepEqual([...suitesOf(files, true)], [['unit', files]]);
});

test('a few files run in their own processes', (t) => {
  const files = many('*.test.ts', { isUnit: true, isBatchable: true }).slice(0, 2);
  t.deepEqual([...suitesOf(files, false)], [['integration', files]]);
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
