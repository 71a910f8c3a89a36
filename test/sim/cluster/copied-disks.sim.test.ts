// Runs the stories about clones and snapshots. The tests are serial because they share the module loader.
import test from 'ava';
import { loadCode, MUTANTS, runStory, STORIES } from './copied-disks.ts';

const SEEDS = 2 * Number(process.env.SHOAL_TEST_CASES ?? 1);

for (const name of Object.keys(STORIES) as (keyof typeof STORIES)[]) {
  test.serial(`a node is what it seems when ${name}`, async (t) => {
    for (let seed = 1; seed <= SEEDS; seed++)
      t.is(await runStory(name, seed), undefined, `seed ${seed}`);
  });
}

for (const { name, story, edit } of MUTANTS) {
  test.serial(`the simulation finds the bug: ${name}`, async (t) => {
    const breach = await runStory(story, 2, await loadCode(name, edit));
    t.regex(breach?.rule ?? 'none', /^(incarnations|one container a task)$/, breach?.detail);
  });
}
