// Long fuzzing runs: `npm run fuzz:api` and `npm run fuzz:unpack`. See README.md.
import { parseArgs } from 'node:util';
import { sanitized } from '../support/c-programs.ts';
import { fuzzApi } from './api.ts';
import { SealedHost } from './sealed-host.ts';
import { fuzzUnpack } from './unpack.ts';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    seed: { type: 'string', default: '1' },
    count: { type: 'string', default: '20000' },
    route: { type: 'string', default: '' },
    name: { type: 'string', default: 'fuzz' },
    'old-kernel': { type: 'boolean', default: false },
  },
});
const [seed, count] = [Number(values.seed), Number(values.count)];
if (!Number.isInteger(seed) || !Number.isInteger(count) || seed < 0 || count < 1) {
  throw new Error('--seed and --count must be positive integers');
}

const { findings, ...totals } = positionals[0] === 'api' ? await api() : await unpack();
for (const finding of findings) console.log(finding);
console.log(`${findings.length} findings`, totals);
process.exitCode = findings.length > 0 ? 1 : 0;

async function unpack() {
  const tool = await sanitized('shoal-files', values['old-kernel'] ? 'FOR_OLD_KERNELS' : '');
  return fuzzUnpack(tool, seed, count);
}

async function api() {
  const host = new SealedHost(values.name);
  for (const signal of ['SIGINT', 'SIGTERM']) {
    process.once(signal, () => void host.down().finally(() => process.exit(130)));
  }
  try {
    await host.up();
    return await fuzzApi(host, seed, count, values.route);
  } finally {
    await host.down();
  }
}
