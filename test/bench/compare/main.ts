/**
 * Measures this checkout beside Docker Swarm and earlier commits. Each system runs as a cluster of three managers, and
 * the systems take turns in short rounds. Prints medians, ratios and their ranges. Requires root.
 */
import { parseArgs } from 'node:util';
import { finishAll } from '../../../shared/async/finish-all.ts';
import { messageOf } from '../../../shared/errors.ts';
import { loadDuring, settle } from './machine.ts';
import type { Scenario } from './scenario.ts';
import { SCENARIOS } from './scenarios.ts';
import type { Session } from './session.ts';
import { isMeasured, start, systemsOf } from './systems.ts';
import { isDiscarded, type Round, type Turn, tableOf } from './table.ts';

const USAGE = `usage: npm run bench:compare -- [swarm] [COMMIT...] [--clusters 3] [--rounds N] [--no-mesh] [--only ${Object.keys(SCENARIOS).join(',')}]`;
/** These scenarios take several minutes, so they run only on request. */
const ON_REQUEST = ['churn', 'crash', 'crash-loop'];
const DEFAULT_SCENARIOS = Object.keys(SCENARIOS).filter((name) => !ON_REQUEST.includes(name));

function readArguments() {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      clusters: { type: 'string', default: '3' },
      rounds: { type: 'string' },
      'no-mesh': { type: 'boolean', default: false },
      only: { type: 'string', default: DEFAULT_SCENARIOS.join(',') },
    },
  });
  const clusters = Number(values.clusters);
  const rounds = values.rounds === undefined ? undefined : Number(values.rounds);
  const names = values.only.split(',');
  const isValid =
    [clusters, rounds ?? 1].every((count) => Number.isInteger(count) && count > 0) &&
    names.every((name) => Object.hasOwn(SCENARIOS, name));
  if (!isValid) throw new Error(USAGE);
  const scenarios = Object.entries(SCENARIOS)
    .filter(([name]) => names.includes(name))
    .map(([name, scenario]): [string, Scenario] => [
      name,
      { ...scenario, ...(rounds && { rounds }) },
    ]);
  return { baselines: positionals, clusters, hasMesh: !values['no-mesh'], scenarios };
}

async function takeTurn(scenario: Scenario, session: Session): Promise<[string, Turn]> {
  const { name } = session.system;
  const figures = new Map<string, number>();
  const { stolen } = await loadDuring(() =>
    scenario.round(session, (title, value) => {
      console.error(`${name}: ${title}: ${value.toFixed(2)}`);
      figures.set(title, value);
    }),
  );
  return [name, { figures, stolenShare: stolen }];
}

async function playRound(scenario: Scenario, sessions: readonly Session[]): Promise<Round> {
  if (scenario.simultaneous) {
    return new Map(await Promise.all(sessions.map((session) => takeTurn(scenario, session))));
  }
  const turns = [];
  for (const session of sessions) {
    if (!(await settle())) console.error('warning: the machine is busy with other work');
    turns.push(await takeTurn(scenario, session));
  }
  return new Map(turns);
}

/** Yields a scenario's rounds on one cluster of each system. */
async function* roundsOf(scenario: Scenario, all: readonly Session[]): AsyncGenerator<Round> {
  const sessions = all.filter(({ system }) => isMeasured(system, scenario));
  await finishAll(sessions.map((session) => scenario.setUp?.(session)));
  for (let index = 0; index < (scenario.rounds ?? 1); index++) {
    const round = await playRound(scenario, index % 2 === 0 ? sessions : sessions.toReversed());
    if (isDiscarded(round)) console.error('discarded this round for its steal time');
    yield round;
  }
  await finishAll(sessions.map((session) => scenario.tearDown?.(session)));
}

async function main(): Promise<void> {
  const { baselines, clusters, hasMesh, scenarios } = readArguments();
  const systems = systemsOf(baselines);
  const [own = '', ...others] = systems.map(({ name }) => name);
  const rounds: Round[] = [];
  const down = () => Promise.all(systems.map(({ cluster }) => cluster.down()));
  const finish = () => {
    if (rounds.length > 0) console.log(tableOf(rounds.splice(0), own, others).join('\n'));
    return down();
  };
  process.once('SIGINT', () => void finish().finally(() => process.exit(130)));
  try {
    for (let index = 0; index < clusters; index++) {
      const sessions: Session[] = [];
      // The order alternates here and in the rounds, so that no system always runs first.
      for (const system of index % 2 === 0 ? systems : systems.toReversed()) {
        sessions.push(await start(system, hasMesh));
      }
      for (const [name, scenario] of scenarios) {
        console.error(`== ${name}, on cluster ${index + 1} of ${clusters}`);
        for await (const round of roundsOf(scenario, sessions)) rounds.push(round);
      }
      await down();
    }
  } finally {
    await finish();
  }
}

await main().catch((error) => {
  console.error(messageOf(error));
  process.exitCode = 1;
});
