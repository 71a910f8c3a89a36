/** Measures what visitors of examples/shop experience during faults and changes. See README.md. Requires root. */

import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { messageOf } from '../../../shared/errors.ts';
import { HEARTBEAT_CHANGE_MS } from '../compare/failures.ts';
import type { System } from '../compare/session.ts';
import { start, systemsOf } from '../compare/systems.ts';
import { browser } from './browser.ts';
import { burst } from './burst.ts';
import { drain, STARTS, update } from './changes.ts';
import { calls } from './clients/calls.ts';
import { clients } from './clients/scenario.ts';
import { FAULTS } from './faults.ts';
import { loss, VICTIMS } from './loss.ts';
import { push } from './push.ts';
import { lineOf, tableOf } from './report.ts';
import type { Options, Result, Scenario } from './scenario.ts';
import { timeline } from './timeline.ts';
import { uploads } from './uploads.ts';

const SCENARIOS: Readonly<Record<string, Scenario>> = {
  loss,
  browser,
  update,
  drain,
  clients,
  burst,
  calls,
  uploads,
  timeline,
  push,
};
/** The argument that selects this checkout. */
const OWN = 'this';

function readArguments() {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      only: { type: 'string', default: 'loss' },
      faults: { type: 'string', default: Object.keys(FAULTS).join(',') },
      victims: { type: 'string', default: Object.keys(VICTIMS).join(',') },
      start: { type: 'string', default: 'fast' },
      slow: { type: 'string', default: 'web,api' },
      runs: { type: 'string' },
      limit: { type: 'string', default: '45' },
      rate: { type: 'string', default: '5' },
      series: { type: 'string' },
      heartbeat: { type: 'string' },
      'no-mesh': { type: 'boolean', default: false },
      'no-address': { type: 'boolean', default: false },
    },
  });
  const list = (flag: 'only' | 'faults' | 'victims' | 'start' | 'slow', table: object = {}) => {
    const names = values[flag].split(',');
    if (names.every((name) => Object.hasOwn(table, name))) return names;
    throw new Error(`--${flag} takes one or more of ${Object.keys(table).join(',')}`);
  };
  const count = (flag: 'runs' | 'limit' | 'rate') => {
    if (/^[1-9]\d{0,3}$/.test(values[flag] ?? '')) return Number(values[flag]);
    throw new Error(`--${flag} takes a number from 1 to 9999`);
  };
  const options: Options = {
    faults: list('faults', FAULTS),
    victims: list('victims', VICTIMS),
    starts: list('start', STARTS),
    slowServices: list('slow', STARTS.open),
    runs: values.runs === undefined ? undefined : count('runs'),
    limitMs: count('limit') * 1_000,
    rate: count('rate'),
    hasAddress: !values['no-address'],
    series: values.series,
  };
  const scenarios = list('only', SCENARIOS);
  const hasOwn = positionals.length === 0 || positionals.includes(OWN);
  const systems = systemsOf(positionals.filter((name) => name !== OWN)).slice(hasOwn ? 0 : 1);
  return { systems, scenarios, options, hasMesh: !values['no-mesh'], heartbeat: values.heartbeat };
}

async function main(): Promise<void> {
  const { systems, scenarios, options, hasMesh, heartbeat } = readArguments();
  const tables = new Map<string, Map<string, Result[]>>();
  const measure = async (name: string, scenario: Scenario, system: System) => {
    const session = await start(system, hasMesh);
    if (heartbeat !== undefined) {
      await system.cluster.ok(session.manager, 'swarm update --dispatcher-heartbeat', heartbeat);
      await sleep(HEARTBEAT_CHANGE_MS);
    }
    for await (const result of scenario.run(session, options)) {
      console.error(`${system.name}: ${name}: ${lineOf(result, options.limitMs)}`);
      const table = tables.get(name) ?? new Map<string, Result[]>();
      tables.set(name, table.set(system.name, [...(table.get(system.name) ?? []), result]));
    }
    await system.cluster.down();
  };
  const finish = () => {
    for (const [name, results] of tables) {
      console.log(`\n${tableOf(name, results, options.limitMs).join('\n')}`);
    }
    tables.clear();
    return Promise.all(systems.map(({ cluster }) => cluster.down()));
  };
  for (const signal of ['SIGINT', 'SIGTERM']) {
    process.once(signal, () => void finish().finally(() => process.exit(130)));
  }
  try {
    for (const name of scenarios) {
      const scenario = SCENARIOS[name] as Scenario;
      for (const system of systems) {
        if (system.kind !== 'swarm' || scenario.supportsSwarm)
          await measure(name, scenario, system);
        else console.error(`${system.name} does not support the scenario ${name}`);
      }
    }
  } finally {
    await finish();
  }
}

await main().catch((error) => {
  console.error(messageOf(error));
  process.exitCode = 1;
});
