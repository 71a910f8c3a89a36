import test from 'ava';
import { DEFAULT_HEARTBEAT_MS } from '../../../../manager/model/nodes/heartbeat.ts';
import { Liveness } from '../../../../manager/nodes/dispatcher/liveness.ts';
import { Store } from '../../../../manager/store/store.ts';
import { Task } from '../../../../shared/gen/shoal/v1/objects.ts';
import { LivenessDigest } from '../../../../shared/gen/shoal/v1/peer.ts';

/**
 * Takes a character for each second of a leader's term. `+` is a heartbeat, `v` the manager's report for its own
 * restarting agent, `p` a successful TCP probe, `s` a summary of steady sessions, and `.` silence.
 */
function confirms(seconds: string, version = 0, afterMs = 100) {
  const [liveness, store] = [new Liveness(), new Store()];
  let sequence = 0;
  for (const [second, sign] of [...seconds].entries()) {
    const session = {
      nodeId: 'n1',
      vouched: sign === 'v',
      probing: sign === 'p',
      steady: sign === 's',
    };
    const isListed = sign === 's' ? sequence === 0 : sign !== '.';
    const series = sign === 's' ? { sequence: sequence++, steady: { silentMs: 0 } } : undefined;
    const digest = { managerId: 'm1', sessions: isListed ? [session] : [], series };
    liveness.digest(LivenessDigest.fromPartial(digest), store, second * 1_000);
  }
  const task = Task.fromPartial({ nodeId: 'n1', meta: { version } });
  return liveness.confirms(task, (seconds.length - 1) * 1_000 + afterMs);
}

const SETTLED = '+'.repeat(11);

for (const [title, seconds, expected] of [
  ['its node has never reported to this leader', '.', false],
  ['the leader is new', '+++', false],
  ['its node has been on time for 10 s', SETTLED, true],
  ['one heartbeat is missing', `${SETTLED}.`, true],
  ['two heartbeats are missing', `${SETTLED}..`, false],
  ['one heartbeat was missing', `${SETTLED}.+`, true],
  ['its node has just returned', `${SETTLED}...+++`, false],
  ['its node returned 10 s ago', `${SETTLED}...${SETTLED}`, true],
  ['only its manager reports', `${SETTLED}vvv`, false],
  ['only its kernel responds', `${SETTLED}ppp`, false],
  ['only summaries have reported its node', 's'.repeat(30), true],
  ['its node is listed again after many summaries', `${'s'.repeat(30)}+`, true],
] as const) {
  test(`a task is ${expected ? '' : 'not '}confirmed if ${title}`, (t) => {
    t.is(confirms(seconds), expected);
  });
}

test('with the default heartbeat, a task is confirmed until its node has been silent for the period plus 1 s', (t) => {
  for (const seconds of [SETTLED, 's'.repeat(30)]) {
    t.true(confirms(seconds, 0, DEFAULT_HEARTBEAT_MS + 1_000));
    t.false(confirms(seconds, 0, DEFAULT_HEARTBEAT_MS + 1_001));
  }
});

test('a status from after the return of a node is confirmed until the node is silent again', (t) => {
  t.true(confirms(`${SETTLED}...+`, 1));
  t.false(confirms(`${SETTLED}...+..`, 1));
});
