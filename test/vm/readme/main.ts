/**
 * `main.ts [--slow-heartbeats] [--keep] [--reuse] [STEP...]`
 * Runs the commands of the project's README.md on three empty servers. See ../README.md.
 */
import { parseArgs } from 'node:util';
import { runScenario, SCENARIO_OPTIONS } from '../scenario.ts';
import { servers } from '../servers.ts';
import { SERVERS, STEPS } from './steps.ts';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { ...SCENARIO_OPTIONS, 'slow-heartbeats': { type: 'boolean', default: false } },
});

await runScenario({
  ...values,
  servers: SERVERS,
  steps: STEPS,
  names: positionals,
  prepare: async () => ({
    directory: await servers('directory'),
    hasSlowHeartbeats: values['slow-heartbeats'],
  }),
});
