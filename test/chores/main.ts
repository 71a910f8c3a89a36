/**
 * `npm run chores -- [--seeds N] [--from S] [--checkout DIRECTORY] [--timeout SECONDS] [--verbose]`
 *
 * Runs the same files and chores on Docker Compose and on three Shoal hosts. Requires root. On failure, prints the seed's
 * files and chores, and exits with 1.
 */
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { CHECKOUT } from '../differential/support/reference.ts';
import { clientPath } from '../support/docker-clients.ts';
import { GroupRun } from './group.ts';
import { drawPlan, groupOf } from './plan.ts';
import { reportOf } from './report.ts';
import { Testbed } from './testbed.ts';

const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '10' },
    from: { type: 'string', default: '0' },
    checkout: { type: 'string', default: CHECKOUT },
    timeout: { type: 'string', default: '300' },
    verbose: { type: 'boolean', default: false },
  },
});
const from = integerOf('from', 0);
const seeds = Array.from({ length: integerOf('seeds', 1) }, (_, index) => from + index);
const timeoutS = integerOf('timeout', 1);

process.env.PATH = clientPath('current');
// The name is unique, so that several runs can share a machine.
const name = `ch${process.pid.toString(36)}`;
const testbed = new Testbed({ name, checkout: resolve(values.checkout), timeoutS });
for (const signal of ['SIGINT', 'SIGTERM'])
  process.once(signal, () => testbed.stop().finally(() => process.exit(130)));

let passed = 0;
try {
  await testbed.start(seeds.map((seed) => drawPlan(seed).project));
  const groups = [...Map.groupBy(seeds, groupOf).values()];
  for (const group of groups) {
    const run = new GroupRun(testbed, group, (text) => {
      console.log(
        `${Math.round(process.uptime())} s, seeds ${group[0]} to ${group.at(-1)}: ${text}`,
      );
    });
    await run.run();
    if (group !== groups.at(-1)) await run.remove();
    for (const session of run.sessions) {
      const { plan, failures, writes } = session;
      if (failures.length > 0 || values.verbose) console.log(reportOf(session));
      const outcome = failures.length > 0 ? 'failed' : 'passed';
      console.log(`seed ${plan.seed}: ${outcome} after ${writes} acknowledged writes`);
      if (failures.length === 0) passed++;
    }
  }
} finally {
  await testbed.stop();
}
console.log(`${passed} of ${seeds.length} seeds passed`);
process.exitCode = passed === seeds.length ? 0 : 1;

function integerOf(flag: 'seeds' | 'from' | 'timeout', minimum: number): number {
  const value = Number(values[flag]);
  if (!Number.isSafeInteger(value) || value < minimum)
    throw new RangeError(`--${flag} must be an integer of at least ${minimum}`);
  return value;
}
