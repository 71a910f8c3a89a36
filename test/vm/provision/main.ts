/**
 * `main.ts [--package FILE] [--keep] [--reuse] [STEP...]`
 * Sets up two empty servers with `shoal cluster init` and `shoal node add`. See ../README.md.
 */
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { buildPackage, runScenario, SCENARIO_OPTIONS } from '../scenario.ts';
import { SERVERS } from './site.ts';
import { STEPS } from './steps.ts';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { ...SCENARIO_OPTIONS, package: { type: 'string' } },
});

await runScenario({
  ...values,
  servers: SERVERS,
  steps: STEPS,
  names: positionals,
  prepare: async (work) => ({
    deb: values.package ? resolve(values.package) : await buildPackage(work),
    work,
  }),
});
