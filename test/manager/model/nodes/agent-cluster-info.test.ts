import test from 'ava';
import {
  affectsAgentClusterInfo,
  agentClusterInfo,
} from '../../../../manager/model/nodes/agent-cluster-info.ts';
import { createAction, removeAction } from '../../../../manager/store/tables.ts';
import { Volume } from '../../../../shared/gen/shoal/v1/objects.ts';
import { storeFixture } from '../../../support/store.ts';

test('agents are updated when the first cluster volume is created and the last is removed', async (t) => {
  const { store, writer } = await storeFixture();
  const seen = [agentClusterInfo(store).hasClusterVolumes];
  store.onCommit((batch) => {
    if (affectsAgentClusterInfo(batch)) seen.push(agentClusterInfo(store).hasClusterVolumes);
  });
  await writer.write([
    createAction('volume', Volume.fromPartial({ id: 'v', spec: { name: 'v' } })),
  ]);
  await writer.write([removeAction('volume', 'v')]);
  t.deepEqual(seen, [false, true, false]);
});
