import test from 'ava';
import {
  checkServiceSpec,
  completeServiceSpec,
} from '../../../manager/api/control/validation/service-spec.ts';
import { IS_SAMPLE, seeds } from '../../support/sample.ts';
import { SeededRandom } from '../random.ts';
import { ALL_KINDS, kindsOf } from './loss/kinds.ts';
import { runLossSeed } from './loss/run.ts';
import { drawSpec } from './loss/specs.ts';
import { STATES } from './loss/states.ts';
import { failureReport } from './outcome.ts';

const SEEDS = 60;

test('the loss of a server has the effect that the status has announced', async (t) => {
  const counts = new Map<string, number>();
  for (const seed of seeds(SEEDS)) {
    const outcome = await runLossSeed(seed);
    t.is(failureReport(outcome), undefined, `seed ${seed}`);
    for (const [key, count] of Object.entries(outcome.world.journal.counts))
      counts.set(key, (counts.get(key) ?? 0) + count);
  }
  if (IS_SAMPLE) return;
  const states = [...Object.keys(STATES), 'a transfer'].map((name) => `state: ${name}`);
  t.deepEqual(
    ['survives', 'right warning', ...states].filter((key) => !counts.has(key)),
    [],
  );
  t.true(9 * (counts.get('needless warning') ?? 0) <= (counts.get('right warning') ?? 0));
});

test('the draw covers every kind of mount, restart policy and placement rule', (t) => {
  const random = new SeededRandom(1);
  const specs = Array.from({ length: 2_000 }, () => drawSpec(random, 'b', ['a']));
  for (const spec of specs) checkServiceSpec(completeServiceSpec(spec));
  const drawn = new Set(specs.flatMap(kindsOf));
  t.deepEqual(
    ALL_KINDS.filter((kind) => !drawn.has(kind)),
    [],
  );
});
