import test from 'ava';
import { Admission } from '../../../../manager/nodes/dispatcher/admission.ts';
import { ManualClock, settle } from '../../../support/manual-clock.ts';
import { StallingClock } from '../../../support/stalling-clock.ts';

function setUp(count: number) {
  const clock = new ManualClock();
  const thread = new StallingClock(clock);
  const admission = new Admission(thread);
  const admitted: string[] = [];
  const apply = (nodeId: string) => {
    const session = { nodeId, isClosed: false };
    void admission.admit(session).then(() => session.isClosed || admitted.push(nodeId));
    return session;
  };
  const sessions = Array.from({ length: count }, (_, i) => apply(`n${i}`));
  return { clock, thread, admission, admitted, apply, sessions };
}

test('a few sessions are admitted at once, and the others in order', async (t) => {
  const { clock, admitted, sessions } = setUp(100);
  await settle();
  t.is(admitted.length, 16);
  await clock.advance(10);
  t.is(admitted.length, 20);
  await clock.advance(1_000);
  t.deepEqual(
    admitted,
    sessions.map(({ nodeId }) => nodeId),
  );
  t.is(clock.timers, 0, 'an idle queue has no timer');
});

test('a busy thread pauses for as long as it was busy', async (t) => {
  const { clock, thread, admitted } = setUp(100);
  thread.stall(60);
  await clock.advance(119);
  t.is(admitted.length, 20);
  await clock.advance(1);
  t.is(admitted.length, 24);
});

test('a closed session uses no turn, and a node that reconnects keeps its position', async (t) => {
  const { clock, admitted, apply, sessions } = setUp(30);
  for (const session of sessions.slice(16, 20)) session.isClosed = true;
  apply('n17');
  await clock.advance(10);
  t.deepEqual(admitted.slice(16), ['n17', 'n20', 'n21', 'n22']);
});

test('many arrivals count as a surge, which ends soon after the last one', async (t) => {
  const { clock, admission } = setUp(0);
  for (let i = 0; i < 10; i++) admission.arrived();
  t.false(admission.isSurging);
  for (let i = 0; i < 1_000; i++) admission.arrived();
  t.true(admission.isSurging);
  await clock.advance(2_000);
  t.false(admission.isSurging);
});
