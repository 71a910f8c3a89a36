// Prints the results of all scenarios, or the decisions of one: node test/sim/autoscale/routed/main.ts [SEED [SCENARIO]]
import { table } from '../../../../cli/terminal/table.ts';
import { EPOCH_MS, runScenario, summarize } from './closed-loop.ts';
import { SCENARIOS } from './scenarios.ts';

const [seed = '1', only] = process.argv.slice(2);
const rows: string[][] = [];
for (const [name, scenario] of Object.entries(SCENARIOS)) {
  if (only !== undefined && !name.startsWith(only)) continue;
  const run = runScenario(scenario, Number(seed));
  const { mean, max, slowShare, servedShare, bottleneckShare } = summarize(run);
  const changes = run.records.filter(({ from, to }) => from !== to);
  const percent = (share: number) => `${(share * 100).toFixed(1)} %`;
  const history = changes.map(({ atMs, to }) => `${(atMs - EPOCH_MS) / 1000}s:${to}`).join(' ');
  rows.push([
    name,
    mean.toFixed(1),
    String(max),
    percent(slowShare),
    percent(servedShare),
    percent(bottleneckShare),
    String(run.writes),
    history,
  ]);
  if (name !== only) continue;
  for (const { atMs, reason, message } of run.records) {
    console.log(`${(atMs - EPOCH_MS) / 1000}s ${reason}: ${message}`);
  }
}
console.log(
  table(['SCENARIO', 'MEAN', 'MAX', 'SLOW', 'SERVED', 'BOTTLENECK', 'WRITES', 'REPLICAS'], rows),
);
