import test from 'ava';
import { LeaderHealthCheck } from '../../../../manager/raft/node/leader-health.ts';

const well = { leads: true, diskFull: false, handedOut: 5, applied: 5 };

test('a leader whose state machine applies nothing for 15 s should transfer leadership', (t) => {
  const fitness = new LeaderHealthCheck(10);
  const stuck = { ...well, handedOut: 6 };
  for (let i = 1; i < 150; i++) t.is(fitness.tick(stuck), undefined);
  t.regex(fitness.tick(stuck) ?? '', /state machine/);
  t.is(fitness.tick(stuck), undefined, 'said once, and then again after as long');
});

test('a leader that catches up in between, or a follower, is not stuck', (t) => {
  const fitness = new LeaderHealthCheck(10);
  for (let i = 1; i < 150; i++) fitness.tick({ ...well, handedOut: 6 });
  t.is(fitness.tick(well), undefined);
  t.is(fitness.tick({ ...well, handedOut: 6 }), undefined);
  for (let i = 0; i < 400; i++) {
    t.is(fitness.tick({ ...well, leads: false, handedOut: 6, diskFull: true }), undefined);
  }
});

test('a busy leader that keeps applying entries is not stuck', (t) => {
  const fitness = new LeaderHealthCheck(10);
  for (let tick = 1; tick <= 1_000; tick++) {
    // Each large batch takes 14 s to apply and is followed by another.
    const applied = Math.floor(tick / 140) * 100;
    t.is(fitness.tick({ ...well, handedOut: applied + 200, applied }), undefined, `tick ${tick}`);
  }
});

test('a leader that restores a large snapshot is not stuck while the restore makes progress', (t) => {
  const fitness = new LeaderHealthCheck(10);
  const restoring = { ...well, handedOut: 6 };
  for (let tick = 1; tick <= 1_000; tick++) {
    const restored = Math.floor(tick / 100);
    t.is(fitness.tick({ ...restoring, restored }), undefined, `tick ${tick}`);
  }
  for (let i = 1; i < 150; i++) t.is(fitness.tick({ ...restoring, restored: 10 }), undefined);
  t.regex(fitness.tick({ ...restoring, restored: 10 }) ?? '', /state machine/);
});

test('a leader with a full disk is asked to transfer leadership once per election timeout', (t) => {
  const fitness = new LeaderHealthCheck(10);
  const told = Array.from({ length: 30 }, () => fitness.tick({ ...well, diskFull: true }));
  t.is(told.filter((why) => why === 'the disk is full').length, 3);
});
