/**
 * Usage: npm run bench:compare -- COMMIT [--runs 3] [--only SCENARIO,...]
 * Measures this checkout and an earlier commit alternately, each on a new cluster of three managers, and prints the
 * medians and their ratios. Requires root.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { messageOf } from '../../../shared/errors.ts';
import { TestCluster } from '../../e2e/support/cluster.ts';
import { median } from '../scale/measure.ts';
import { SCENARIOS, type Scenario } from './scenarios.ts';
import { Session } from './session.ts';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const USAGE = `usage: npm run bench:compare -- COMMIT [--runs 3] [--only ${Object.keys(SCENARIOS).join(',')}]`;
/** `churn` takes several minutes, so it runs only on request. */
const DEFAULT_SCENARIOS = Object.keys(SCENARIOS).filter((name) => name !== 'churn');

type Version = Readonly<{ name: string; root: string; figures: Map<string, number[]> }>;

const cluster = new TestCluster('b-cmp');

function readArguments() {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      runs: { type: 'string', default: '3' },
      only: { type: 'string', default: DEFAULT_SCENARIOS.join(',') },
    },
  });
  const [revision, ...rest] = positionals;
  const runs = Number(values.runs);
  const names = values.only.split(',');
  const isValid =
    rest.length === 0 &&
    Number.isInteger(runs) &&
    runs > 0 &&
    names.every((name) => Object.hasOwn(SCENARIOS, name));
  if (revision === undefined || !isValid) throw new Error(USAGE);
  const scenarios = Object.entries(SCENARIOS).filter(([name]) => names.includes(name));
  return { revision, runs, scenarios };
}

function extract(revision: string): Version {
  const args = ['rev-parse', '--verify', '--quiet', '--short=8', `${revision}^{commit}`];
  const name = spawnSync('git', args, { cwd: ROOT, encoding: 'utf8' }).stdout.trim();
  if (name === '') throw new Error(`${revision} is not a commit of this repository`);
  execFileSync('bash', ['test/support/released-version.sh', name], { cwd: ROOT, stdio: 'inherit' });
  return { name, root: `${ROOT}.cache/versions/${name}`, figures: new Map() };
}

async function measure(
  { name, root, figures }: Version,
  scenarios: readonly [string, Scenario][],
): Promise<void> {
  await cluster.down();
  await cluster.up(3, 3, '--root', root);
  const session = new Session(cluster, root);
  for (const [, scenario] of scenarios) {
    await scenario(session, (title, value) => {
      console.error(`${name}: ${title}: ${value.toFixed(2)}`);
      figures.set(title, [...(figures.get(title) ?? []), value]);
    });
  }
}

function printTable(current: Version, earlier: Version): void {
  console.log(`| lower is better | ${current.name} | ${earlier.name} | ratio |\n|---|---|---|---|`);
  for (const [title, values] of current.figures) {
    const [now, before] = [median(values), median(earlier.figures.get(title) ?? [])];
    const text = (value: number) => value.toFixed(value < 10 ? 2 : 0);
    console.log(`| ${title} | ${text(now)} | ${text(before)} | ${(now / before).toFixed(2)} |`);
  }
}

async function main(): Promise<void> {
  const { revision, runs, scenarios } = readArguments();
  const earlier = extract(revision);
  const current: Version = { name: 'this checkout', root: ROOT, figures: new Map() };
  process.once('SIGINT', () => void cluster.down().finally(() => process.exit(130)));
  try {
    for (let run = 0; run < runs; run++) {
      // Alternate the order, so that a drift in the machine's speed affects both versions.
      for (const version of run % 2 === 0 ? [current, earlier] : [earlier, current]) {
        await measure(version, scenarios);
      }
    }
  } finally {
    await cluster.down();
  }
  printTable(current, earlier);
}

await main().catch((error) => {
  console.error(messageOf(error));
  process.exitCode = 1;
});
