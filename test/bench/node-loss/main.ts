// Prints how often the loss of one of three nodes overloads a survivor, and how well Shoal predicts that. See docs/performance.md.
import { parseArgs } from 'node:util';
import { SeededRandom } from '../../support/seeded-random.ts';
import { type Loss, lossesOf } from './losses.ts';
import { shoal, swarmKit } from './policies.ts';
import { readTrace } from './trace.ts';
import { drawWorkload, type Scenario } from './workload.ts';

const SCENARIOS: Readonly<Record<string, Scenario>> = {
  'Equal, 70%': { shares: [1, 1, 1], load: 0.7, withData: 0 },
  'Equal, 85%': { shares: [1, 1, 1], load: 0.85, withData: 0 },
  '2:1:1, 70%': { shares: [2, 1, 1], load: 0.7, withData: 0 },
  'Equal, 70%, three of five services have data': { shares: [1, 1, 1], load: 0.7, withData: 3 },
};

const { values: flags, positionals } = parseArgs({
  options: {
    workloads: { type: 'string', default: '1000' },
    seed: { type: 'string', default: '1' },
  },
  allowPositionals: true,
});
const [directory] = positionals;
const [length, seed] = [Number(flags.workloads), Number(flags.seed)];
if (directory === undefined || !(length >= 1) || !Number.isInteger(seed)) {
  console.error('usage: npm run bench:node-loss -- DIRECTORY [--workloads N] [--seed N]');
  process.exit(2);
}

const windows = readTrace(directory);
console.log(
  `${windows.map((one) => one.length).join(', ')} machines in ${windows.length} windows of eight days`,
);
console.log(
  '| nodes, load | SwarmKit | Shoal | Shoal after a release | unavoidable |\n|---|---|---|---|---|',
);
const shareOf = (losses: readonly Loss[], key: 'isOverloaded' | 'isUnavoidable') =>
  losses.filter((loss) => loss[key]).length / losses.length;
const percent = (share: number) => `${(100 * share).toFixed(1)}%`;
const graded = new Map<string, Loss[]>();
for (const [title, scenario] of Object.entries(SCENARIOS)) {
  const random = new SeededRandom(seed);
  const workloads = Array.from({ length }, () => drawWorkload(windows, scenario, random));
  const counted = workloads.flatMap((workload) => lossesOf(workload, swarmKit, false));
  const base = shareOf(counted, 'isOverloaded');
  const own = [false, true].map((isRedeployed) => {
    const losses = workloads.flatMap((workload) => lossesOf(workload, shoal, isRedeployed));
    graded.set(title, [...(graded.get(title) ?? []), ...losses]);
    const share = shareOf(losses, 'isOverloaded');
    return `${percent(share)} (${(share / base).toFixed(2)})`;
  });
  console.log(
    `| ${[title, percent(base), ...own, percent(shareOf(counted, 'isUnavoidable'))].join(' | ')} |`,
  );
}

console.log(`
Share of the losses with each grade, and in parentheses the share of those that overload a survivor:
| nodes, load | fits | may not fit at peaks | does not fit |
|---|---|---|---|`);
for (const [title, losses] of [...graded, ['All', [...graded.values()].flat()] as const]) {
  const cells = (['fits', 'may-not-fit', 'does-not-fit'] as const).map((grade) => {
    const own = losses.filter((loss) => loss.grade === grade);
    const overloaded = own.length === 0 ? 'none' : percent(shareOf(own, 'isOverloaded'));
    return `${percent(own.length / losses.length)} (${overloaded})`;
  });
  console.log(`| ${[title, ...cells].join(' | ')} |`);
}
