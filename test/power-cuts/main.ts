/**
 * `npm run power-cuts -- [--cuts N] [--seed S] [--only KIND,KIND] [--without-syncs] [--name CLUSTER]`. See README.md in `test/`.
 * Exits with 1 if an acknowledged write was lost or, with `--without-syncs`, if none was.
 */
import { parseArgs } from 'node:util';
import { messageOf } from '../../shared/errors.ts';
import { cutAfter, planCuts, WRITE_KINDS } from './cuts.ts';
import { PowerCutHost } from './host.ts';

const { values } = parseArgs({
  options: {
    cuts: { type: 'string' },
    seed: { type: 'string', default: '1' },
    only: { type: 'string' },
    'without-syncs': { type: 'boolean', default: false },
    name: { type: 'string', default: 'power' },
  },
});
const kinds = values.only?.split(',') ?? WRITE_KINDS;
const count = Number(values.cuts ?? kinds.length);
const seed = Number(values.seed);
const isControl = values['without-syncs'];
if (!Number.isInteger(count) || count < 1 || !Number.isInteger(seed) || seed < 0) {
  throw new RangeError('--cuts and --seed must be positive whole numbers');
}
if (!kinds.every((kind) => WRITE_KINDS.includes(kind))) {
  throw new RangeError(`--only takes some of: ${WRITE_KINDS.join(', ')}`);
}

let host: PowerCutHost | undefined;
process.once('SIGINT', async () => {
  await host?.down();
  process.exit(130);
});

let losses = 0;
let errors = 0;
try {
  for (const [index, kind] of planCuts(kinds, count, seed).entries()) {
    if (host === undefined) {
      host = new PowerCutHost(values.name, isControl);
      await host.up();
    }
    const startMs = performance.now();
    const lost = await cutAfter(host, [kind], seed * 10_000 + index).catch(messageOf);
    let result = 'ok';
    if (typeof lost === 'string') {
      errors += 1;
      result = `ERROR ${lost.trim()}`;
    } else if (lost.length > 0) {
      losses += 1;
      result = `LOST ${lost.join('\n').trim()}`;
    }
    const seconds = ((performance.now() - startMs) / 1_000).toFixed(1);
    console.log(`cut ${index + 1}/${count} after ${kind} (${seconds} s): ${result}`);
    if (result === 'ok') continue;
    // A fresh host keeps one failure from causing the next.
    await host.down();
    host = undefined;
  }
} finally {
  await host?.down();
}
const mode = isControl ? ' without syncs' : '';
console.log(
  `${count} power cuts${mode}, seed ${seed}: ${losses} lost data, ${errors} could not be completed`,
);
process.exitCode = (isControl ? losses > 0 : losses + errors === 0) ? 0 : 1;
