/**
 * Usage: select.ts DIRECTORY [ARGUMENT...]
 * Selects the test files for the arguments of `run.sh`, and writes one list per suite to DIRECTORY. Also creates the
 * file `checks` there if the run includes the static checks. With --unprivileged, the file `omitted` lists the
 * files that were not selected because they need root.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, globSync, readFileSync, writeFileSync } from 'node:fs';
import { join, normalize } from 'node:path';
import { parseArgs } from 'node:util';
import { unitTestFiles } from '../unit/files.ts';
import { affectedTests } from './affected.ts';
import {
  filesOfShard,
  needsCluster,
  needsRoot,
  parseShard,
  SUITES,
  scriptOf,
  suitesOf,
} from './suites.ts';

const OPTIONS = {
  long: { type: 'boolean' },
  nightly: { type: 'boolean' },
  all: { type: 'boolean' },
  unprivileged: { type: 'boolean' },
  quick: { type: 'boolean' },
  changed: { type: 'boolean' },
  since: { type: 'string' },
  shard: { type: 'string', default: '1/1' },
} as const;

function main(): void {
  const { values, positionals } = parseArgs({ options: OPTIONS, allowPositionals: true });
  const [directory = '', ...named] = positionals.map(normalize);
  const everyFile = globSync('test/**/*.test.ts').sort();
  const unknown = named.find((file) => !everyFile.includes(file));
  if (unknown !== undefined)
    throw new Error(`"${unknown}" is not a test file: use a path such as test/e2e/jobs.test.ts`);

  let files = everyFile.filter((file) => named.length === 0 || named.includes(file));
  if (values.quick) files = files.filter((file) => !needsCluster(file));
  const since = values.since ?? (values.changed ? 'main' : undefined);
  if (since !== undefined) files = affectedTests(files, changedFiles(since), readSource);
  const scripts = values.all
    ? ['test', 'test:long']
    : [values.nightly ? 'test:nightly' : values.long ? 'test:long' : 'test'];
  if (named.length === 0) {
    for (const [script, others] of Map.groupBy(files, scriptOf)) {
      if (!scripts.includes(script))
        console.log(`${others.length} more test files belong to npm run ${script}`);
    }
    files = files.filter((file) => scripts.includes(scriptOf(file)));
  }
  const shard = parseShard(values.shard);
  files = filesOfShard(files, shard);
  if (values.unprivileged) {
    const omitted = files.filter(needsRoot);
    if (named.length > 0 && omitted.length > 0)
      throw new Error(`${omitted.join(', ')} can run only as root, with namespaces`);
    writeFileSync(join(directory, 'omitted'), omitted.map((file) => `${file}\n`).join(''));
    files = files.filter((file) => !needsRoot(file));
  }
  console.log(`running ${files.length} of ${everyFile.length} test files`);

  const suites = suitesOf(files, new Set(unitTestFiles()));
  for (const suite of SUITES) {
    const lines = (suites.get(suite) ?? []).map((file) => `${file}\n`);
    writeFileSync(join(directory, suite), lines.join(''));
  }
  if (shard.index === 0 && named.length === 0 && scripts.includes('test'))
    writeFileSync(join(directory, 'checks'), '');
}

/** Returns the files that differ from the commit where this branch left `base`, including untracked files. */
function changedFiles(base: string): string[] {
  const git = (...args: string[]) =>
    execFileSync('git', args, { encoding: 'utf8', stdio: 'pipe', maxBuffer: 1 << 26 }).split('\0');
  return [
    ...git('diff', '-z', '--name-only', '--no-renames', '--merge-base', base, '--'),
    ...git('ls-files', '-z', '--others', '--exclude-standard'),
  ].filter((file) => file !== '');
}

function readSource(file: string): string | undefined {
  return existsSync(file) ? readFileSync(file, 'utf8') : undefined;
}

try {
  main();
} catch (error) {
  console.error(`cannot select the tests: ${error instanceof Error ? error.message : error}`);
  process.exitCode = 2;
}
