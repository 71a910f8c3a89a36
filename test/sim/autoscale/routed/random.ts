// Runs randomly drawn scenarios: npm run sim:overload -- [--seeds N] [--from SEED] [--no-queue] [--trace]
import { parseArgs } from 'node:util';
import { EPOCH_MS, runScenario } from './closed-loop.ts';
import { draw } from './draw.ts';
import { violationsOf } from './oracle.ts';

const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '100' },
    from: { type: 'string', default: '1' },
    'no-queue': { type: 'boolean', default: false },
    trace: { type: 'boolean', default: false },
  },
});
const [seeds, from] = [Number(values.seeds), Number(values.from)];
if (!(seeds >= 1) || !Number.isInteger(from))
  throw new Error('--seeds and --from must be whole numbers');

let failed = 0;
for (let seed = from; seed < from + seeds; seed++) {
  const drawn = draw(seed, values['no-queue']);
  const run = runScenario(drawn.scenario, seed);
  const violations = violationsOf(drawn, run);
  if (values.trace) {
    console.log(JSON.stringify(drawn));
    for (const { atMs, reason, message } of run.records)
      console.log(`${(atMs - EPOCH_MS) / 1000}s ${reason}: ${message}`);
  }
  for (const { rule, detail } of violations)
    console.log(`seed ${seed}, ${drawn.metric}, ${rule}: ${detail}`);
  if (violations.length > 0) failed += 1;
}
console.log(`${seeds - failed} passed, ${failed} failed`);
process.exitCode = failed > 0 ? 1 : 0;
