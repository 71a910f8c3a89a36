import { matchesGlob } from 'node:path';
import { ALONE, LONG, NIGHTLY, SLOWEST } from './split.ts';

/** The groups of files that `run.sh` runs with one ava process each. */
export const SUITES = ['unit', 'integration', 'simulations', 'clusters', 'alone'] as const;
export type Suite = (typeof SUITES)[number];

/** Fewer unit test files than this run in separate processes, because ava rejects a batch without tests. */
const MIN_BATCHED_FILES = 20;

/** Reports whether a test file is too slow for `npm test`. */
export function isLong(file: string, patterns: readonly string[] = LONG): boolean {
  const last = patterns.findLast((pattern) => matchesGlob(file, pattern.replace(/^!/, '')));
  return last !== undefined && !last.startsWith('!');
}

/** Returns the npm script that runs a test file. */
export function scriptOf(file: string): 'test' | 'test:long' | 'test:nightly' {
  if (NIGHTLY.some((pattern) => matchesGlob(file, pattern))) return 'test:nightly';
  return isLong(file) ? 'test:long' : 'test';
}

/** Reports whether a test file starts hosts with `deploy/local-cluster`. */
export function needsCluster(file: string): boolean {
  return /^test\/(e2e\/|differential\/[^/]+$)/.test(file);
}

/** Reports whether a test file needs root, or creates namespaces. */
export function needsRoot(file: string): boolean {
  return needsCluster(file) || file.endsWith('.real.test.ts');
}

/** Returns the suite of each file. `unitFiles` are the files that can share a process. */
export function suitesOf(
  files: readonly string[],
  unitFiles: ReadonlySet<string>,
): Map<Suite, string[]> {
  const isBatched = files.filter((file) => unitFiles.has(file)).length >= MIN_BATCHED_FILES;
  return Map.groupBy(files, (file): Suite => {
    if (needsCluster(file)) return matchesGlob(file, ALONE) ? 'alone' : 'clusters';
    if (file.endsWith('.sim.test.ts')) return 'simulations';
    return isBatched && unitFiles.has(file) ? 'unit' : 'integration';
  });
}

type Shard = Readonly<{ index: number; count: number }>;

/** Parses `2/4`, which has the index 1. */
export function parseShard(text: string): Shard {
  const [number = 0, count = 0] = /^(\d+)\/(\d+)$/.exec(text)?.slice(1).map(Number) ?? [];
  if (number < 1 || number > count)
    throw new Error(`invalid --shard "${text}": expected, for example, 2/4`);
  return { index: number - 1, count };
}

/** Deals the files to the shards in turn. The slowest ones come first, and the files of one kind are adjacent. */
export function filesOfShard(files: readonly string[], { index, count }: Shard): string[] {
  const dealt = files.toSorted((a, b) => slowestFirst(`/${a}`, `/${b}`));
  return dealt.filter((_, at) => at % count === index).sort();
}

/** Compares the absolute paths of two test files, for ava's `sortTestFiles`. */
export function slowestFirst(a: string, b: string): number {
  return rankOf(a) - rankOf(b) || a.localeCompare(b);
}

function rankOf(path: string): number {
  const index = SLOWEST.findIndex((file) => path.endsWith(`/${file}`));
  return index < 0 ? SLOWEST.length : index;
}
