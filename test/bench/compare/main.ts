/**
 * Usage: npm run bench:compare -- swarm|COMMIT [--runs 3] [--only SCENARIO,...]
 * Measures this checkout and either Docker Swarm or an earlier commit alternately, each on a new cluster of three
 * managers, and prints the medians and their ratios. Requires root.
 */
import { parseArgs } from 'node:util';
import { messageOf } from '../../../shared/errors.ts';
import { median } from '../scale/measure.ts';
import { FAILURE_SCENARIOS, SCENARIOS, type Scenario } from './scenarios.ts';
import { type System, start, systemsOf, THIS_CHECKOUT } from './systems.ts';

const USAGE = `usage: npm run bench:compare -- swarm|COMMIT [--runs 3] [--only ${Object.keys(SCENARIOS).join(',')}]`;
/** `churn` takes several minutes, so it runs only on request. */
const DEFAULT_SCENARIOS = Object.keys(SCENARIOS).filter((name) => name !== 'churn');

type Column = Readonly<{ system: System; figures: Map<string, number[]> }>;

function readArguments() {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      runs: { type: 'string', default: '3' },
      only: { type: 'string', default: DEFAULT_SCENARIOS.join(',') },
    },
  });
  const [baseline, ...rest] = positionals;
  const runs = Number(values.runs);
  const names = values.only.split(',');
  const isValid =
    rest.length === 0 &&
    Number.isInteger(runs) &&
    runs > 0 &&
    names.every((name) => Object.hasOwn(SCENARIOS, name));
  if (baseline === undefined || !isValid) throw new Error(USAGE);
  const scenarios = Object.entries(SCENARIOS).filter(([name]) => names.includes(name));
  return { baseline, runs, scenarios };
}

async function measure(
  { system, figures }: Column,
  scenarios: readonly [string, Scenario][],
): Promise<void> {
  const selected = scenarios.filter(
    ([name]) => system.heartbeat === undefined || Object.hasOwn(FAILURE_SCENARIOS, name),
  );
  if (selected.length === 0) return;
  const session = await start(system);
  for (const [, scenario] of selected) {
    await scenario(session, (title, value) => {
      console.error(`${system.name}: ${title}: ${value.toFixed(2)}`);
      figures.set(title, [...(figures.get(title) ?? []), value]);
    });
  }
}

function printTable(current: Column, others: readonly Column[]): void {
  const printRow = (cells: readonly string[]) => console.log(`| ${cells.join(' | ')} |`);
  const text = (value: number) => value.toFixed(value < 10 ? 2 : 0);
  const names = others.flatMap(({ system }) => [system.name, 'ratio']);
  const header = ['lower is better', current.system.name, ...names];
  printRow(header);
  printRow(header.map(() => '---'));
  for (const [title, values] of current.figures) {
    const own = median(values);
    const cells = others.flatMap(({ figures }) => {
      const other = figures.get(title);
      return other ? [text(median(other)), (own / median(other)).toFixed(2)] : ['', ''];
    });
    printRow([title, text(own), ...cells]);
  }
}

async function main(): Promise<void> {
  const { baseline, runs, scenarios } = readArguments();
  const columnOf = (system: System): Column => ({ system, figures: new Map() });
  const current = columnOf(THIS_CHECKOUT);
  const others = systemsOf(baseline).map(columnOf);
  const columns = [current, ...others];
  // All systems use the same cluster name, so this removes whichever one is running.
  const down = () => THIS_CHECKOUT.cluster.down();
  process.once('SIGINT', () => void down().finally(() => process.exit(130)));
  try {
    for (let run = 0; run < runs; run++) {
      // Alternate the order, so that a drift in the machine's speed affects all systems.
      for (const column of run % 2 === 0 ? columns : columns.toReversed()) {
        await measure(column, scenarios);
      }
    }
  } finally {
    await down();
  }
  printTable(current, others);
}

await main().catch((error) => {
  console.error(messageOf(error));
  process.exitCode = 1;
});
