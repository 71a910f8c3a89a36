import test from 'ava';
import { checkMeshSwitch } from '../../../manager/api/control/cluster/mesh-switch.ts';
import { portConflict } from '../../../manager/problems/host-ports.ts';
import { ClusterSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import { clusterFixture, serviceFixture } from '../../support/objects.ts';
import { storeOf } from '../safety/support.ts';

function publishing(protocol: string, publishedPort: number) {
  const endpoint = { ports: [{ protocol, publishedPort, targetPort: 80, publishMode: 'ingress' }] };
  return serviceFixture({ spec: { name: 'old', endpoint }, endpoint });
}

for (const [protocol, port, fields, isProblem] of [
  ['tcp', 2377, {}, true],
  ['tcp', 7946, {}, true],
  ['udp', 7946, {}, false],
  ['udp', 4789, {}, true],
  ['udp', 4789, { dataPathPort: 7789 }, false],
  ['udp', 4788, {}, false],
  ['udp', 4788, { spec: { mesh: true } }, true],
] as const) {
  test(`a stored service on ${port}/${protocol} is ${isProblem ? 'a' : 'no'} problem in the cluster ${JSON.stringify(fields)}`, (t) => {
    const view = storeOf({ cluster: [clusterFixture(fields)] });
    const { cause = '' } = portConflict(view, publishing(protocol, port));
    t.is(cause.includes('is reserved for Shoal'), isProblem);
  });
}

test('the mesh cannot be turned on while a service publishes its port', (t) => {
  const turnOn = (protocol: string) => () =>
    checkMeshSwitch(
      storeOf({ node: [], service: [publishing(protocol, 4788)] }),
      ClusterSpec.fromPartial({ mesh: true }),
      ClusterSpec.create(),
    );
  t.throws(turnOn('udp'), { message: /UDP port 4788, which service old publishes/ });
  t.notThrows(turnOn('tcp'));
});
