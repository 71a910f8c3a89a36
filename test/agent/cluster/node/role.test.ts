import test from 'ava';
import { nextRoleStep, type RoleStep, type RoleView } from '../../../../agent/cluster/node/role.ts';

const M = 'manager';
const W = 'worker';

const TABLE: readonly [
  string,
  RoleView['wanted'],
  isMember: boolean,
  certificate: RoleView['certificate'],
  runs: boolean,
  RoleStep,
][] = [
  ['an unchanged worker needs no step', W, false, W, false, 'none'],
  ['an unchanged manager needs no step', M, true, M, true, 'none'],
  ['a manager that has not joined Raft yet needs no step', M, false, M, true, 'none'],
  ['a promoted worker renews its certificate first', M, false, W, false, 'renew'],
  [
    'a promoted worker with a manager certificate starts its manager',
    M,
    false,
    M,
    false,
    'start-manager',
  ],
  [
    'a node that is promoted again while its manager runs renews its certificate',
    M,
    false,
    W,
    true,
    'renew',
  ],
  ['a demoted manager runs until it is removed from Raft', W, true, M, true, 'await-removal'],
  [
    'a demoted manager with a worker certificate also waits for its removal',
    W,
    true,
    W,
    true,
    'await-removal',
  ],
  ['a removed manager has the leader confirm its role by a renewal', W, false, M, true, 'renew'],
  ['a removed manager with a worker certificate stops', W, false, W, true, 'stop-manager'],
  [
    'a demoted node whose manager has already stopped renews its certificate',
    W,
    false,
    M,
    false,
    'renew',
  ],
  ['a stale list of managers does not block a worker', W, true, W, false, 'none'],
];

for (const [title, wanted, isMember, certificate, runsManager, step] of TABLE) {
  test(`nextRoleStep(): ${title}`, (t) => {
    t.is(nextRoleStep({ wanted, isMember, certificate, runsManager }), step);
  });
}

test('nextRoleStep() never stops a manager that has a manager certificate', (t) => {
  for (const wanted of [M, W] as const) {
    for (const isMember of [true, false]) {
      t.not(nextRoleStep({ wanted, isMember, certificate: M, runsManager: true }), 'stop-manager');
    }
  }
});
