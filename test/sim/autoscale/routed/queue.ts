// Prints the queue's figures for each kind of server: npm run sim:queue -- [--seeds N] [--from SEED] [CASE...]
import { parseArgs } from 'node:util';
import { figuresOf, QUEUE_CASES } from './queue-cases.ts';

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: { seeds: { type: 'string', default: '10' }, from: { type: 'string', default: '1' } },
});
const [count, from] = [Number(flags.seeds), Number(flags.from)];
if (!(count >= 1) || !Number.isInteger(from))
  throw new Error('--seeds and --from must be whole numbers');
const seeds = Array.from({ length: count }, (_, index) => from + index);

for (const [title, { run, servers }] of Object.entries(QUEUE_CASES)) {
  if (positionals.length > 0 && !positionals.some((prefix) => title.startsWith(prefix))) continue;
  console.log(title);
  for (const [kind, server] of Object.entries(servers)) {
    const cells = figuresOf(run, server, seeds).map(({ name, bound, values, median }) => {
      const passed = values.filter((value) => value >= bound).length;
      return `${name}: ${passed} of ${count} pass, median ${median.toFixed(2)}, worst ${values[0]?.toFixed(2)}`;
    });
    console.log(`  ${kind.padEnd(24)} ${cells.join('; ')}`);
  }
}
