/**
 * `main.ts [--servers N] [--managers N] [--timeout DURATION] [--keep] [--reuse] [STEP...]`
 * Upgrades and reboots a cluster under load, with real packages. See ../README.md.
 */
import { parseArgs } from 'node:util';
import { parseDuration } from '../../../shared/docker/duration.ts';
import { runScenario, SCENARIO_OPTIONS } from '../scenario.ts';
import type { Server } from '../servers.ts';
import { STEPS } from './steps.ts';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    ...SCENARIO_OPTIONS,
    servers: { type: 'string', default: '5' },
    managers: { type: 'string', default: '1' },
    timeout: { type: 'string', default: '15m' },
  },
});
if (!/^[2-9]$/.test(values.servers)) throw new RangeError('--servers takes 2 to 9');
const timeoutMs = parseDuration(values.timeout);
if (timeoutMs === undefined) throw new RangeError('--timeout takes a duration, for example 2m');
const all = Array.from({ length: Number(values.servers) }, (_, i): Server => `s${i + 1}`);
// Two managers cannot be rebooted.
if (!/^[13]$/.test(values.managers) || Number(values.managers) >= all.length)
  throw new RangeError('--managers takes 1 or 3, and must leave a worker');
const managers = all.slice(0, Number(values.managers));
const workers = all.slice(managers.length);

await runScenario({
  ...values,
  servers: all,
  preinstall: true,
  steps: STEPS,
  names: positionals,
  prepare: async (work) => ({ all, managers, workers, timeoutMs, work }),
});
