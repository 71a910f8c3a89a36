import test from 'ava';
import { agentClusterInfo } from '../../../../manager/model/nodes/agent-cluster-info.ts';
import { Store } from '../../../../manager/store/store.ts';
import { createAction } from '../../../../manager/store/tables.ts';
import { nodeFixture } from '../../../support/objects.ts';
import { applyDirect } from '../../../support/store.ts';

/** Returns the heartbeat period and the reconnect spread at each size, for a cluster with three managers. */
function timings(sizes: readonly number[]) {
  const store = new Store();
  return sizes.map((size) => {
    for (let i = store.count('node'); i < size; i++) {
      const id = `n${i}`;
      const manager = i < 3 && { managerStatus: { raftId: id, address: id } };
      applyDirect(store, [createAction('node', nodeFixture({ id, ...manager }))]);
    }
    const { heartbeatPeriodMs, reconnectSpreadMs } = agentClusterInfo(store);
    return `${heartbeatPeriodMs} ${reconnectSpreadMs}`;
  });
}

test('the heartbeat period and the reconnect spread follow the size of the cluster', (t) => {
  t.deepEqual(timings([3, 32, 100, 1_000, 1_001, 3_500]), [
    '1000 0',
    '1000 0',
    '1000 256',
    '1000 2048',
    '1500 2048',
    '3000 4096',
  ]);
});
