// Runs the scripts in `scripts/` and some random seeds. SHOAL_TEST_CASES multiplies the number of seeds.

import test, { type ExecutionContext } from 'ava';
import { PLAN_KINDS } from '../../../shared/maintenance/plan.ts';
import { IS_SAMPLE, sample, seeds } from '../../support/sample.ts';
import { failureReport, type Outcome } from './outcome.ts';
import { CI_SEEDS, runSeed } from './run.ts';
import {
  BALANCE_STORY_NAMES,
  runBalanceHistory,
  runBalanceStory,
  runSteadyWeek,
} from './scripts/balance.ts';
import {
  convertAndRollBack,
  INTERRUPTIONS,
  interruptConversion,
  runConversionHistory,
} from './scripts/conversions.ts';
import { killAt, runMoveHistory, VICTIMS } from './scripts/moves.ts';
import { PHASES, PLAN_FAULTS, runPlan } from './scripts/plans.ts';
import { faultAt, runReleaseHistory, VERSIONS } from './scripts/releases.ts';
import { STORIES } from './scripts/stories.ts';
import { runStory } from './scripts/story.ts';
import { runUsageStory, USAGE_STORY_NAMES } from './scripts/usage.ts';
import { WRITE_FAULTS } from './world/environment.ts';

const FACTOR = Number(process.env.SHOAL_TEST_CASES ?? 1);

const keysOf = <T extends object>(table: T) => Object.keys(table) as (keyof T & string)[];
const indexes = (count: number) => Array.from({ length: count }, (_, index) => index);
const seedsOf = (count: number) => seeds(count * FACTOR);

function passes(t: ExecutionContext, outcome: Outcome, title = ''): void {
  t.is(outcome.violation, undefined, `${title}\n${failureReport(outcome)}`);
}

test.serial('random operations and faults break no rule, and everything finishes', async (t) => {
  const [loops, writers] = [new Set<string>(), new Set<string>()];
  for (const seed of seedsOf(CI_SEEDS)) {
    const outcome = await runSeed(seed);
    passes(t, outcome, `seed ${seed}`);
    const { leader, journal } = outcome.world;
    for (const loop of leader?.loops ?? []) {
      loops.add(loop);
      // The loop for releases writes through the control API, and is the only one to finish a release.
      const sign = loop === 'releases' ? 'deploy deployed' : `writes of ${loop}`;
      if (sign in journal.counts) writers.add(loop);
    }
  }
  if (IS_SAMPLE) return;
  // The traffic monitor only keeps samples in memory, for the canary analysis. A followed branch would pause at
  // the operator's first deployment, so test/manager/operations/git/ simulates it. A new store needs no migration.
  // The stack has no stored values, so test/manager/operations/passwords/ simulates their rotation.
  // The hosts have no shared link, so test/manager/integrations/addresses/ simulates floating addresses.
  const idle = [...loops].filter((loop) => !writers.has(loop));
  t.deepEqual(
    idle,
    ['traffic', 'passwords', 'git', 'migration', 'addresses'],
    'every other loop has written',
  );
});

test.serial('a seed repeats its run exactly', async (t) => {
  const [first, second] = [await runSeed(5), await runSeed(5)];
  t.deepEqual(second.world.journal.lines(), first.world.journal.lines());
});

for (const name of sample(keysOf(STORIES), 8)) {
  test.serial(`no rule is broken when ${name}`, async (t) => {
    for (const seed of seedsOf(1)) passes(t, await runStory(STORIES[name], seed), `seed ${seed}`);
  });
}

test.serial('a drain copies while the tasks run, and then copies the changes', async (t) => {
  const outcome = await killAt(-1, 'leader');
  passes(t, outcome);
  const calls = outcome.points.filter((name) => /^after (\w+ pass|activate)/.test(name));
  const [first, last] = [['after first pass'], ['after final pass', 'after activate']];
  t.deepEqual(calls, [...first, ...first, ...last, ...last]);
});

test.serial('no kill at any step of a move loses a write or stops the move', async (t) => {
  const { points } = await killAt(-1, 'leader');
  for (const [point, name] of sample([...points.entries()], 2))
    for (const victim of VICTIMS)
      passes(t, await killAt(point, victim), `${victim} killed at ${point} (${name})`);
});

test.serial('no history of drains, requests and failures loses a write', async (t) => {
  for (const seed of seedsOf(8)) passes(t, await runMoveHistory(seed), `seed ${seed}`);
});

test.serial('no interruption of a conversion loses a write or leaves a mixture', async (t) => {
  for (const kind of ['replicated', 'local'] as const) {
    const whole = await interruptConversion(kind, -1, 'leader');
    passes(t, whole, kind);
    for (const point of sample(indexes(whole.points), 1))
      for (const victim of INTERRUPTIONS)
        passes(t, await interruptConversion(kind, point, victim), `${kind}: ${victim} at ${point}`);
  }
});

test.serial('no history of conversions, rollbacks and failures loses a write', async (t) => {
  passes(t, await convertAndRollBack(1));
  for (const seed of seedsOf(10)) passes(t, await runConversionHistory(seed), `seed ${seed}`);
});

for (const name of sample(USAGE_STORY_NAMES, 1)) {
  test.serial(name, async (t) => {
    for (const seed of seedsOf(2)) passes(t, await runUsageStory(name, seed), `seed ${seed}`);
  });
}

for (const name of sample(BALANCE_STORY_NAMES, 2)) {
  test.serial(`rebalancing: ${name}`, async (t) => {
    for (const seed of seedsOf(1)) passes(t, await runBalanceStory(name, seed), `seed ${seed}`);
  });
}

test.serial(
  'rebalancing: the moves end after any history of drains, failures and growth',
  async (t) => {
    let moves = 0;
    for (const seed of seedsOf(4)) {
      const outcome = await runBalanceHistory(seed);
      passes(t, outcome, `seed ${seed}`);
      moves += outcome.world.journal.counts['default moves'] ?? 0;
    }
    t.true(moves > 0, 'tasks have moved');
  },
);

if (!IS_SAMPLE)
  test.serial('rebalancing: a steady week has no move', async (t) => {
    for (const seed of seedsOf(1)) passes(t, await runSteadyWeek(seed), `seed ${seed}`);
  });

let planSeed = 0;
for (const kind of PLAN_KINDS) {
  for (const phase of PHASES[kind]) {
    for (const fault of sample(keysOf(PLAN_FAULTS), 1)) {
      const scenarios = seedsOf(1).map(() => ({ kind, phase, fault, seed: ++planSeed }));
      test.serial(`${kind}: a node is ${phase} and ${fault}`, async (t) => {
        for (const scenario of scenarios)
          passes(t, await runPlan(scenario), `seed ${scenario.seed}`);
      });
    }
  }
}

test.serial(
  'no fault at any step of a release repeats a migration or leaves a mixed stack',
  async (t) => {
    for (const version of VERSIONS) {
      const outcome = await faultAt(-1, 'crash', version);
      passes(t, outcome, version);
      for (const index of sample(indexes(outcome.writes), 1))
        for (const fault of WRITE_FAULTS)
          passes(t, await faultAt(index, fault, version), `${version}, ${fault} at write ${index}`);
    }
  },
);

test.serial('no history of releases, rollbacks and faults breaks the stack', async (t) => {
  for (const seed of seedsOf(6)) passes(t, await runReleaseHistory(seed), `seed ${seed}`);
});
