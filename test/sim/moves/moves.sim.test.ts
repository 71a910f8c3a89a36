// Moves local volumes with the real leader loops, and kills the leader, the source or the destination at every step.
// SHOAL_TEST_CASES sets the number of random histories.
import test from 'ava';
import { loadEdited } from '../mutants.ts';
import { killAt, runHistory, VICTIMS } from './history.ts';
import type { Loops } from './world.ts';

const SEEDS = Number(process.env.SHOAL_TEST_CASES ?? 8);
const MUTANT_SEEDS = 40;
const MANAGER = new URL('../../../manager/', import.meta.url).href;

/** Returns the first violations that a kill causes, with the place of the kill. */
async function killEverywhere(loops?: Loops): Promise<string[]> {
  const { points, violations } = await killAt(-1, 'leader', 'prefer', loops);
  if (violations.length > 0) return violations;
  for (const [point, name] of [...points.entries()].reverse()) {
    for (const victim of VICTIMS) {
      const found = (await killAt(point, victim, 'prefer', loops)).violations;
      if (found.length > 0) return [`${victim} killed at ${point} (${name})`, ...found];
    }
  }
  return [];
}

test.serial('a drain copies while the tasks run, and then copies the changes', async (t) => {
  const { points, violations } = await killAt(-1, 'leader', 'follow');
  t.deepEqual(violations, []);
  const calls = points.filter((name) => /^after (\w+ pass|activate)/.test(name));
  const [first, last] = [['after first pass'], ['after final pass', 'after activate']];
  t.deepEqual(calls, [...first, ...first, ...last, ...last]);
});

test.serial('no kill at any step of a move loses a write or stops the move', async (t) => {
  t.deepEqual(await killEverywhere(), []);
});

test.serial('no history of drains, requests and failures loses a write', async (t) => {
  for (let seed = 1; seed <= SEEDS; seed++) t.deepEqual(await runHistory(seed), [], `seed ${seed}`);
});

const [MOVER, HOME] = ['local-volumes/mover.ts', 'model/locations/home.ts'];
const MUTANTS = [
  [
    'the final pass is skipped',
    'kill',
    MOVER,
    'const isDone = await isInPlace();',
    'const isDone = true;',
  ],
  [
    'a task starts during the final pass',
    'kill',
    HOME,
    'if (stopping !== undefined) return',
    'if (false) return',
  ],
  ['the deadline stops a task', 'kill', 'orchestrator/eviction-reason.ts', '&& !tie &&', '&&'],
  [
    'prefer gives up on a move',
    'kill',
    HOME,
    'move !== undefined || isArriving ||',
    'isArriving ||',
  ],
  [
    'prefer gives up on an arrival',
    'kill',
    HOME,
    'move !== undefined || isArriving ||',
    'move !== undefined ||',
  ],
  ['the source is not marked', 'kill', 'local-volumes/cleanup.ts', "kind === 'retire' ||", ' '],
  [
    'an abandoned copy is not marked',
    'kill',
    'local-volumes/cleanup.ts',
    '|| facts.copyId === copyId',
    ' ',
  ],
  [
    'a group is ignored',
    'kill',
    'model/locations/volume-set.ts',
    'if (group === undefined) return [service];',
    'return [service];',
  ],
  ['follow does not wait', 'history', HOME, "set.policy !== 'prefer' ||", ' '],
  ['a new attempt keeps the copy id', 'history', MOVER, 'newId(this.#deps.random)', "'same'"],
] as const;

for (const [name, search, file, find, replace] of MUTANTS) {
  test.serial(`the simulation finds the bug: ${name}`, async (t) => {
    const entry = '../test/sim/moves/loops.ts';
    const loops = (await loadEdited(name, [{ file, find, replace }], entry, MANAGER)) as Loops;
    let violations = search === 'kill' ? await killEverywhere(loops) : [];
    for (
      let seed = 1;
      seed <= MUTANT_SEEDS && search === 'history' && violations.length === 0;
      seed++
    ) {
      violations = await runHistory(seed, loops);
    }
    t.log(violations.join('; '));
    t.not(violations.length, 0);
  });
}
