import test from 'ava';
import { changedNodes } from '../../../../manager/nodes/dispatcher/changed-nodes.ts';
import { Liveness } from '../../../../manager/nodes/dispatcher/liveness.ts';
import { DESCRIPTION_WAIT_MS } from '../../../../manager/nodes/dispatcher/status-relay.ts';
import { Store } from '../../../../manager/store/store.ts';
import { createAction, updateAction } from '../../../../manager/store/tables.ts';
import type { ReadView } from '../../../../manager/store/types.ts';
import { NodeDescription } from '../../../../shared/gen/shoal/v1/objects.ts';
import { LivenessDigest } from '../../../../shared/gen/shoal/v1/peer.ts';
import { isWrittenOn } from '../../../../shared/model/volume/unwritten.ts';
import { FEATURES } from '../../../../shared/version-gates/table.ts';
import { nodeFixture } from '../../../support/objects.ts';
import { applyDirect } from '../../../support/store.ts';
import { openHosts } from './hosts.ts';

const VOLUMES = { volumes: [{ name: 'bind' }] };
const described = (field: 'written' | 'unwritten') =>
  NodeDescription.fromPartial({ hostname: 'w', features: [...FEATURES], [field]: VOLUMES });

test('statuses are acknowledged after the writes of their node are stored, or after a timeout', async (t) => {
  for (const isLost of [false, true]) {
    const hosts = await openHosts(1, ['w'], (id) => (id === 'w' ? 'm1' : id));
    const { clock, store, withoutDigests } = hosts;
    const session = hosts.sessions.at(-1);
    session?.describe(described('unwritten'));
    await clock.advance(2_000);
    withoutDigests.add('m1');
    session?.describe(described('written'));
    let wasStored: boolean | undefined;
    void session?.confirmVolumes().then(() => {
      wasStored = isWrittenOn(store.get('node', 'w'), 'bind');
    });
    await clock.advance(1_000);
    t.is(wasStored, undefined);
    if (!isLost) withoutDigests.clear();
    await clock.advance(isLost ? 2 * DESCRIPTION_WAIT_MS : 1_000);
    t.is(wasStored, !isLost);
    await hosts.close();
  }
});

test('written volumes are stored only from format 3 on, and cause no repeated write before', (t) => {
  const store = new Store();
  applyDirect(store, [createAction('node', nodeFixture({ id: 'w' }))]);
  const liveness = new Liveness();
  const sessions = [{ nodeId: 'w', description: described('written') }];
  liveness.digest(LivenessDigest.fromPartial({ managerId: 'm', sessions }), store, 0);
  const decide = (format: number) => {
    const view: ReadView = new Proxy(store, {
      get(target, key) {
        const value = key === 'format' ? format : Reflect.get(target, key);
        return typeof value === 'function' ? value.bind(target) : value;
      },
    });
    const { changes } = liveness.decide(
      view,
      { heartbeatPeriodMs: 1_000, reconnectSpreadMs: 0 },
      1,
    );
    for (const node of changedNodes(store, changes))
      applyDirect(store, [updateAction('node', node)]);
    return [changes.length, isWrittenOn(store.get('node', 'w'), 'bind')];
  };
  t.deepEqual([2, 2, 3, 3].map(decide), [
    [1, false],
    [0, false],
    [1, true],
    [0, true],
  ]);
});
