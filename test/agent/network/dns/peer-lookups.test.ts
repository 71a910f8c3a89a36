import test from 'ava';
import { PeerLookups } from '../../../../agent/network/dns/peer-lookups.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

function setUp() {
  const clock = new ManualClock();
  const state = { changes: 0, hasTasks: true };
  const onChange = () => state.changes++;
  return {
    clock,
    state,
    peers: new PeerLookups({ clock, hasTask: () => state.hasTasks, onChange }),
  };
}

const taskAt = (specVersion: number) => ({ id: 't', serviceId: 'web', specVersion });

test('only a new peer or a newer version changes the report', async (t) => {
  const { clock, state, peers } = setUp();
  for (const version of [1, 1, 2, 1, 2]) {
    peers.add(taskAt(version), 'db');
    await clock.advance(1_000);
  }
  t.is(state.changes, 2);
  t.deepEqual(peers.report.lookups, [{ serviceId: 'web', specVersion: 2, peerId: 'db' }]);
});

test('a full report drops the entries of removed tasks, or is marked as incomplete', async (t) => {
  const { clock, state, peers } = setUp();
  await clock.advance(5_000);
  for (let at = 0; at < 300; at++) peers.add(taskAt(1), `peer${at}`);
  t.deepEqual([peers.report.lookups.length, peers.report.sinceMs], [256, clock.now()]);
  state.hasTasks = false;
  peers.add(taskAt(1), 'db');
  t.is(peers.report.lookups.length, 1);
});
