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

async function searchHistories(loops: Loops): Promise<string[]> {
  for (let seed = 1; seed <= MUTANT_SEEDS; seed++) {
    const violations = await runHistory(seed, loops);
    if (violations.length > 0) return violations;
  }
  return [];
}

const [MOVER, HOME] = ['operations/local-volumes/mover.ts', 'model/locations/home.ts'];
const [CLEANUP, SET] = ['operations/local-volumes/cleanup.ts', 'model/locations/volume-set.ts'];
const EVICTION = 'scheduling/orchestrator/eviction-reason.ts';
const [LOST, STUCK, UNMARKED] = [/has lost writes/, /do not settle/, /is not marked/];
const EXPECTED = 'move !== undefined || isArriving ||';

/** Each planted bug with the violation that it must cause, and its edit. */
const KILL_MUTANTS = [
  ['the final pass is skipped', LOST, MOVER, 'isDone = await isInPlace()', 'isDone = true'],
  ['a task starts during the final pass', STUCK, HOME, 'if (stopping !== undefined)', 'if (0)'],
  ['the deadline stops a task', /stopped before/, EVICTION, '&& !tie &&', '&&'],
  ['prefer gives up on a move', LOST, HOME, EXPECTED, 'isArriving ||'],
  ['prefer gives up on an arrival', LOST, HOME, EXPECTED, 'move !== undefined ||'],
  ['the source is not marked', UNMARKED, CLEANUP, "kind === 'retire' ||", ' '],
  ['an abandoned copy is not marked', UNMARKED, CLEANUP, '|| facts.copyId === copyId', ' '],
  ['a group is ignored', /group is split/, SET, 'if (group === undefined)', 'if (1)'],
] as const;
const HISTORY_MUTANTS = [
  ['follow does not wait', LOST, HOME, "set.policy !== 'prefer' ||", ' '],
  ['all moves have one copy id', STUCK, MOVER, 'newId(this.#deps.random)', "'same'"],
] as const;

for (const [search, mutants] of [
  [killEverywhere, KILL_MUTANTS],
  [searchHistories, HISTORY_MUTANTS],
] as const) {
  for (const [name, violation, file, find, replace] of mutants) {
    test.serial(`the simulation finds the bug: ${name}`, async (t) => {
      const entry = '../test/sim/moves/loops.ts';
      const loops = (await loadEdited(name, [{ file, find, replace }], entry, MANAGER)) as Loops;
      t.regex((await search(loops)).join('; '), violation);
    });
  }
}
