import test from 'ava';
import { agentClusterInfo } from '../../../../manager/model/nodes/agent-cluster-info.ts';
import { Store } from '../../../../manager/store/store.ts';
import { createAction } from '../../../../manager/store/tables.ts';
import { FEATURES } from '../../../../shared/version-gates/table.ts';
import { nodeFixture } from '../../../support/objects.ts';
import { B03E9246_FEATURES } from '../../../support/released-features.ts';
import { applyDirect } from '../../../support/store.ts';

/** Returns the heartbeat period and the reconnect spread at each size, for a cluster with three managers. */
function timings(sizes: readonly number[], featuresOfFirst: readonly string[]) {
  const store = new Store();
  return sizes.map((size) => {
    for (let i = store.count('node'); i < size; i++) {
      const id = `n${i}`;
      const description = { features: [...(i === 0 ? featuresOfFirst : FEATURES)] };
      const manager = i < 3 && { managerStatus: { raftId: id, address: id }, description };
      applyDirect(store, [createAction('node', nodeFixture({ id, ...manager }))]);
    }
    const { heartbeatPeriodMs, reconnectSpreadMs } = agentClusterInfo(store);
    return `${heartbeatPeriodMs} ${reconnectSpreadMs}`;
  });
}

test('the heartbeat period and the reconnect spread follow the size of the cluster', (t) => {
  t.deepEqual(timings([3, 32, 100, 1_000, 1_001, 3_500], FEATURES), [
    '1000 0',
    '1000 0',
    '1000 256',
    '1000 2048',
    '1500 2048',
    '3000 4096',
  ]);
});

test('an older manager keeps the timing that it would enforce as leader', (t) => {
  t.deepEqual(timings([100, 1_001, 3_500], B03E9246_FEATURES), ['1000 0', '1000 0', '1500 0']);
});
