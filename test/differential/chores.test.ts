// Runs one seed of `npm run chores`. See ../chores/README.md.
import test from 'ava';
import { GroupRun } from '../chores/group.ts';
import { drawPlan } from '../chores/plan.ts';
import { reportOf } from '../chores/report.ts';
import { Testbed } from '../chores/testbed.ts';
import { CHECKOUT } from './support/reference.ts';

/** A quick seed. Its services share one volume, so a host chore skips the two hosts that run none of them. */
const SEED = 717;

const testbed = new Testbed({ name: 'e2e-chr', checkout: CHECKOUT, timeoutS: 300 });
test.before(() => testbed.start([drawPlan(SEED).project]));
test.after.always(() => testbed.stop());

test('after each chore, the replicas read every write that they read in Docker Compose', async (t) => {
  const run = new GroupRun(testbed, [SEED], () => undefined);
  await run.run();
  for (const session of run.sessions) {
    t.deepEqual(session.failures, [], reportOf(session));
    t.true(session.writes > 0);
  }
});
