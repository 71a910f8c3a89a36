/**
 * Checks for randomly drawn applications and clients that the load is served or a true reason is reported, and that the
 * count returns to the minimum. `npm run sim:overload` runs more seeds.
 */
import test from 'ava';
import { plantedBugs, sample, seeds } from '../../../support/sample.ts';
import { type Blindness, runScenario } from './closed-loop.ts';
import { type Drawn, draw } from './draw.ts';
import { type Violation, violationsOf } from './oracle.ts';

for (const seed of seeds(25)) {
  test(`the load is served or an overload is explained, seed ${seed}`, (t) => {
    const drawn = draw(seed);
    t.deepEqual(violationsOf(drawn, runScenario(drawn.scenario, seed)), []);
  });
}

// With this seed, version 0.6.0 scaled from 8 tasks to 1 while nobody was served.
test('a service without a queue keeps its tasks in a collapse', (t) => {
  const drawn = draw(90097, true);
  t.deepEqual(violationsOf(drawn, runScenario(drawn.scenario, 90097)), []);
});

// A single task is overloaded for ten minutes, with and without patient clients. Lifting its limit would bury it.
for (const seed of [4589, 4620]) {
  test(`a task that stays overloaded keeps serving, seed ${seed}`, (t) => {
    const drawn = draw(seed);
    t.deepEqual(violationsOf(drawn, runScenario(drawn.scenario, seed)), []);
  });
}

const REGRESSIONS = [
  [11279, 'visitors get the tasks that they need beside a client that abandons its requests'],
  [291304, 'the capacity of cold tasks that reject requests is not stored'],
  [291800, 'a step that chance made look helpful against long polls does not last'],
  [20854, 'a client that abandons its requests does not hold a service at its maximum'],
  [10231, 'a client that abandons its requests keeps no tasks for an idle site'],
  [20008, 'a bottleneck is not questioned by a step that cannot add a task'],
  [21145, 'long polls alone do not multiply the count'],
  [311177, 'long polls do not raise the count of a quiet site'],
  [304930, 'a slow endpoint that delays nobody gets no tasks'],
  [307006, 'traffic that begins later does not justify the tasks for a footprint'],
  [327251, 'tasks that work at their capacity at the maximum are no bottleneck'],
  [311449, 'a stored capacity rises to what the tasks have just served'],
  [334550, 'visitors who leave the queue just before the target time are misses'],
  [335928, 'a bottleneck keeps only the tasks that the served rate needs'],
  [337377, 'tasks that have just recovered from a collapse are no bottleneck'],
  [419055, 'a flood does not hide that a step has helped the other visitors'],
  [425264, 'a few more long polls do not question a bottleneck'],
  [404320, 'a capacity that rare rejections have shown rises once they stop'],
  [342096, 'the last abandoned requests of one client do not order a host'],
  [357499, 'the empty backlogs of new tasks do not end a bottleneck'],
  [354669, 'a window without requests does not show that a step has helped'],
  [360889, 'a footprint at the edge of the tolerance does not keep adding tasks'],
  [349527, 'a chance pause of rare misses does not confirm a step'],
  [373324, 'a pause between a few long polls does not show that a step has met the target'],
] as const;

for (const [seed, title] of sample(REGRESSIONS, 3)) {
  test(`${title}, seed ${seed}`, (t) => {
    const drawn = draw(seed);
    t.deepEqual(violationsOf(drawn, runScenario(drawn.scenario, seed)), []);
  });
}

// These seeds combine lasting overloads, saturated hosts, several proxies and clients that abandon their requests.
const HARD_SEEDS = [
  8406, 9384, 298356, 307816, 308463, 335603, 366852, 366865, 370497, 423992, 446475, 658197,
];

for (const seed of sample(HARD_SEEDS, 1)) {
  test(`the queue keeps serving under a hard load, seed ${seed}`, (t) => {
    const drawn = draw(seed);
    t.deepEqual(violationsOf(drawn, runScenario(drawn.scenario, seed)), []);
  });
}

/** The manual states these limits. A seed that no longer fails belongs in the list above. */
const KNOWN_LIMITS = [
  [359028, 'a saturated host', ['nobody']],
  [410238, 'a saturated database', ['nobody', 'surplus']],
  [711858, 'an idle site with one client that leaves just before the target time', ['surplus']],
] as const;

for (const [seed, title, rules] of sample(KNOWN_LIMITS, 1)) {
  test(`${title} is a known limit, seed ${seed}`, (t) => {
    const drawn = draw(seed);
    const found = violationsOf(drawn, runScenario(drawn.scenario, seed)).map(({ rule }) => rule);
    t.deepEqual(found, [...rules]);
  });
}

const isBurst = ({ metric, saturated }: Drawn) => metric === 'latency' && saturated > 2;
const FAULTS: readonly [Blindness, Violation['rule'], (drawn: Drawn) => boolean][] = [
  [
    'abandoned',
    'unexplained',
    (drawn) => isBurst(drawn) && (drawn.load.patienceMs ?? Infinity) <= 5_000,
  ],
  ['rejected', 'unexplained', (drawn) => isBurst(drawn) && drawn.load.queueLimit !== undefined],
  ['activity', 'surplus', ({ metric, saturated }) => metric === 'cpu' && saturated === 0],
];

for (const [blindness, rule, isAffected] of plantedBugs(FAULTS)) {
  test(`the simulation notices an autoscaler that lacks the measurement "${blindness}"`, (t) => {
    const found = seeds(100).find((seed) => {
      // A queue would show the overload in another way.
      const drawn = draw(seed, true);
      if (!isAffected(drawn)) return false;
      const run = runScenario(drawn.scenario, seed, blindness);
      return violationsOf(drawn, run).some((violation) => violation.rule === rule);
    });
    t.not(found, undefined);
  });
}
