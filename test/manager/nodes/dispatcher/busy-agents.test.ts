import test from 'ava';
import { BusyAgents, MAX_BUSY_MS } from '../../../../manager/nodes/dispatcher/busy-agents.ts';
import { DispatcherSession } from '../../../../manager/nodes/dispatcher/session.ts';
import { peerKey } from '../../../../manager/nodes/dispatcher/tcp-table.ts';
import { stallAwareClock } from '../../../../shared/stall-aware-clock.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const PERIOD_MS = 1_000;
const PEER = '10.0.0.1:4000';

/** Sets up a silent agent whose session is checked every half second. */
function setUp(peer: string | undefined) {
  const clock = new ManualClock();
  const time = stallAwareClock(clock);
  const acknowledged = new Set([peerKey(PEER) ?? '']);
  const agents = new BusyAgents(time, { acknowledged: async () => acknowledged });
  const update = () => {
    throw new Error('no update is due');
  };
  const session = new DispatcherSession({ id: 's', nodeId: 'n1', peer, clock, update });
  const silentMs = () => time.monotonicMs() - session.lastHeardMs;
  const pass = async (ms: number) => {
    for (let passed = 0; passed < ms; passed += 500) {
      await clock.advance(500);
      await agents.look([session], silentMs, PERIOD_MS);
    }
    return agents.silentMs(session);
  };
  return { acknowledged, session, pass };
}

test('a silent agent counts as busy for a limited time while its host acknowledges TCP data', async (t) => {
  const { acknowledged, pass } = setUp(PEER);
  t.is(await pass(1_500), undefined, 'nothing was sent yet that could be acknowledged');
  t.is(await pass(500), 0);
  t.is(await pass(5_000), 0);
  acknowledged.clear();
  t.is(await pass(2_000), 2_000);
});

test('a hung agent eventually counts as silent', async (t) => {
  const { pass } = setUp(PEER);
  await pass(MAX_BUSY_MS);
  t.is(await pass(5_000), 5_500);
});

test('on the local socket an agent counts as alive only while its session is open', async (t) => {
  const { session, pass } = setUp(undefined);
  t.is(await pass(2_000), 0);
  session.close();
  t.is(await pass(1_000), 1_000);
});
