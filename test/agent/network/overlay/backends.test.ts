import test from 'ava';
import { IPV4 } from '../../../../agent/network/model/family.ts';
import { NetworkSlice } from '../../../../agent/network/model/slice.ts';
import { backendsOf } from '../../../../agent/network/overlay/backends.ts';
import { Endpoint, ServiceVip } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { networkFixture } from '../../../support/objects.ts';

for (const [reachesStarting, states, expected] of [
  [true, ['starting', 'draining'], ['starting']],
  [true, ['starting', 'ready'], ['ready']],
  [false, ['starting'], []],
] as const) {
  test(`the backends among [${states}] are [${expected}] if reachesStarting is ${reachesStarting}`, (t) => {
    const slice = new NetworkSlice(networkFixture());
    slice.addVip(ServiceVip.fromPartial({ serviceId: 'db', reachesStarting }));
    for (const [index, taskId] of states.entries()) {
      const state = { ready: taskId === 'ready', starting: taskId === 'starting' };
      const address = `10.0.0.${index + 2}`;
      slice.addEndpoint(Endpoint.fromPartial({ serviceId: 'db', taskId, address, ...state }));
    }
    t.deepEqual(
      backendsOf(slice, 'db', IPV4).map(({ taskId }) => taskId),
      [...expected],
    );
  });
}
