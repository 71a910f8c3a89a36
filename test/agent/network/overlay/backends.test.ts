import test from 'ava';
import { IPV4 } from '../../../../agent/network/model/family.ts';
import { NetworkSlice } from '../../../../agent/network/model/slice.ts';
import { backendsOf, portTargets } from '../../../../agent/network/overlay/backends.ts';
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

for (const [title, taskIds, targetPort, expected] of [
  ['keeps the target of an old task', ['old'], 3000, ['old . 3000', 'new . 4000']],
  ['omits a task that does not serve the port', ['old'], 0, ['new . 4000']],
  ['uses all tasks if none serves the port', ['old', 'new'], 0, ['old . 4000', 'new . 4000']],
] as const) {
  test(`portTargets() ${title}`, (t) => {
    const groups = [{ taskIds: [...taskIds], ports: [{ publishedPort: 8080, targetPort }] }];
    const backends = ['old', 'new'].map((taskId) => ({ taskId, address: taskId }));
    const targetsOf = portTargets(
      ServiceVip.fromPartial({ previousTargets: { groups } }),
      backends,
    );
    const addresses = (key: string) =>
      targetsOf({ key, targetPort: 4000 }).map((one) => one.address);
    t.deepEqual(addresses('tcp . 8080'), [...expected]);
    t.deepEqual(addresses('udp . 8080'), ['old . 4000', 'new . 4000']);
  });
}
