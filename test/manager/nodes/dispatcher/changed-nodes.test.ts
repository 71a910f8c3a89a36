import test from 'ava';
import { changedNodes } from '../../../../manager/nodes/dispatcher/changed-nodes.ts';
import { Store } from '../../../../manager/store/store.ts';
import { createAction, updateAction } from '../../../../manager/store/tables.ts';
import { NodeDescription, NodeState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { nodeFixture } from '../../../support/objects.ts';
import fc from '../../../support/properties.ts';
import { applyDirect } from '../../../support/store.ts';

const IDS = ['a', 'b', 'c', 'd', 'e'];
const report = fc.record({
  nodeId: fc.constantFrom(...IDS),
  isDown: fc.boolean(),
  dataPathAddress: fc.constantFrom('10.0.0.1', '10.0.0.2'),
  wireguardKey: fc.constantFrom('K', undefined),
});
const batch = fc.uniqueArray(report, { selector: ({ nodeId }) => nodeId, maxLength: 3 });

test('changedNodes() clears the same keys as a comparison of all nodes', (t) => {
  const property = fc.property(fc.array(batch), (batches) => {
    const store = new Store();
    applyDirect(
      store,
      IDS.map((id) => createAction('node', nodeFixture({ id }))),
    );
    const model = new Map<string, (typeof batches)[number][number]>();
    for (const reports of batches) {
      const changes = reports.map(({ nodeId, isDown, ...description }) => ({
        nodeId,
        status: { state: isDown ? NodeState.DOWN : NodeState.READY, message: '', address: '' },
        description: NodeDescription.fromPartial(description),
      }));
      for (const node of changedNodes(store, changes))
        applyDirect(store, [updateAction('node', node)]);
      for (const one of reports) model.set(one.nodeId, { ...one });
      const live = [...model.values()].filter(
        ({ isDown, wireguardKey }) => !isDown && wireguardKey,
      );
      for (const one of model.values()) {
        const isReplaced = live.some(
          ({ dataPathAddress }) => dataPathAddress === one.dataPathAddress,
        );
        if (one.isDown && isReplaced) one.wireguardKey = undefined;
        if (store.get('node', one.nodeId)?.description?.wireguardKey !== one.wireguardKey)
          return false;
      }
    }
    return true;
  });
  t.notThrows(() => fc.assert(property));
});
