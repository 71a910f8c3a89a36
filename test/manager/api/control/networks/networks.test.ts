import test from 'ava';
import {
  checkNetworkSpec,
  completeNetworkSpec,
} from '../../../../../manager/api/control/validation/network-spec.ts';
import { type ErrorCode, isShoalError } from '../../../../../shared/errors.ts';
import {
  type IpamConfig,
  NetworkSpec,
  TaskState,
} from '../../../../../shared/gen/shoal/v1/objects.ts';
import { controlFixture } from '../../../../support/control.ts';
import { networkFixture, taskFixture } from '../../../../support/objects.ts';
import type { MessageInitShape } from '../../../../support/types.ts';

const refused: [MessageInitShape<typeof NetworkSpec>, string, ErrorCode?][] = [
  [{ name: '' }, 'name must be provided'],
  [
    { name: 'a b' },
    'invalid network name "a b": use at most 64 characters from [a-zA-Z0-9_.-], starting with [a-zA-Z0-9]',
  ],
  [{ name: 'host' }, 'operation is not permitted on predefined host network', 'permission-denied'],
  [
    { driver: 'weave' },
    'network driver "weave" is not supported for cluster networks: use overlay, bridge, macvlan or ipvlan',
    'unimplemented',
  ],
  [
    { configFrom: 'c' },
    'an overlay network cannot have --config-from: use bridge, macvlan or ipvlan',
  ],
  [
    { driver: 'bridge', ingress: true },
    'a bridge network cannot be the ingress network: use --driver overlay',
  ],
  [
    { driver: 'macvlan', driverOptions: { encrypted: '' } },
    'a macvlan network cannot be encrypted: use --driver overlay',
  ],
  [
    { driver: 'bridge', labels: { 'shoal.allow-from': 'web' } },
    'a bridge network cannot enforce shoal.allow-from: use --driver overlay',
  ],
  ...['encrypt', 'encryption', 'Encrypted', 'encypted'].map((word): (typeof refused)[number] => [
    { driverOptions: { [word]: '' } },
    `unknown network option "${word}": did you mean "encrypted"?`,
  ]),
  [
    { ingress: true, driverOptions: { encrypted: '' } },
    'an encrypted ingress network is not supported yet: remove --opt encrypted',
    'unimplemented',
  ],
  [
    { driverOptions: { 'com.docker.network.driver.overlay.vxlanid_list': '77,78' } },
    'option com.docker.network.driver.overlay.vxlanid_list: "77,78" must be one number from 1 to 16777215: all subnets of a network share one VXLAN ID',
  ],
  [
    { driverOptions: { 'com.docker.network.driver.mtu': 'big' } },
    'option com.docker.network.driver.mtu: "big" must be a number from 576 to 65535',
  ],
  [
    { ipv6: true, driverOptions: { 'com.docker.network.driver.mtu': '1200' } },
    'option com.docker.network.driver.mtu: "1200" must be a number from 1280 to 65535',
  ],
  [
    { ipam: [{ subnet: 'fd00:9::/64' }] },
    'IPAM: subnet fd00:9::/64 is an IPv6 subnet: create the network with --ipv6',
  ],
  [
    { ipv6: true, ipam: [{ subnet: 'fd00:9::/127' }] },
    'IPAM: invalid subnet fd00:9::/127: the prefix length must be from /8 to /125',
  ],
  [{ ingress: true, attachable: true }, 'ingress network cannot be attachable'],
  [{ ingress: true, internal: true }, 'ingress network cannot be internal'],
];
for (const [spec, message, code = 'invalid-argument'] of refused) {
  test(`a network is rejected: ${message}`, (t) => {
    const full = completeNetworkSpec(NetworkSpec.fromPartial({ name: 'backend', ...spec }));
    t.true(
      isShoalError(
        t.throws(() => checkNetworkSpec(full), { message }),
        code,
      ),
    );
  });
}

const refusedIpam: [Partial<IpamConfig>[], string][] = [
  [
    [{ subnet: '10.0.0.0' }],
    'IPAM: invalid subnet "10.0.0.0": expected CIDR notation, like 10.10.0.0/24',
  ],
  [
    [{ subnet: '10.0.0.1/24' }],
    'IPAM: invalid subnet 10.0.0.1/24: it should be 10.0.0.0/24, without host bits',
  ],
  [
    [{ subnet: '10.0.0.0/30' }],
    'IPAM: invalid subnet 10.0.0.0/30: the prefix length must be from /8 to /29',
  ],
  [[{ gateway: '10.0.0.1' }], 'IPAM: an IP range or a gateway requires a subnet'],
  [
    [{ subnet: '10.0.0.0/24', gateway: '10.0.1.1' }],
    'IPAM: gateway 10.0.1.1 is not in subnet 10.0.0.0/24',
  ],
  [
    [{ subnet: '10.0.0.0/24', range: '10.0.0.0/16' }],
    'IPAM: range "10.0.0.0/16" is not within subnet 10.0.0.0/24',
  ],
  [
    [{ subnet: '10.0.0.0/24', auxAddresses: { router: 'x' } }],
    'IPAM: auxiliary address router "x" is not a valid IP address',
  ],
  [
    [{ subnet: '10.0.0.0/16' }, { subnet: '10.0.3.0/24' }],
    'IPAM: subnets 10.0.0.0/16 and 10.0.3.0/24 overlap',
  ],
];
for (const [ipam, message] of refusedIpam) {
  test(`a network is rejected: ${message}`, (t) => {
    const spec = NetworkSpec.fromPartial({ name: 'backend', ipam });
    t.throws(() => checkNetworkSpec(completeNetworkSpec(spec)), { message });
  });
}

test('a VXLAN ID can be used by only one network', async (t) => {
  const { createNetwork } = await controlFixture();
  const driverOptions = { 'com.docker.network.driver.overlay.vxlanid_list': '5000' };
  await createNetwork({ name: 'one', driverOptions });
  await t.throwsAsync(createNetwork({ name: 'two', driverOptions }), {
    message: 'VXLAN ID 5000 is in use by network one',
  });
});

test('a network is created as an overlay and left for the allocator to complete', async (t) => {
  const { createNetwork, store } = await controlFixture();
  const id = await createNetwork({
    name: 'backend',
    ipam: [{ subnet: '10.9.0.0/24', gateway: '10.9.0.1', range: '10.9.0.128/25' }],
    driverOptions: {
      'com.docker.network.driver.mtu': '1400',
      // Options of other drivers, and options that restate the default, are accepted.
      'com.docker.network.bridge.name': 'br0',
      parent: 'eth0',
      encrypted: 'false',
    },
  });
  t.like(store.get('network', id), { vni: 0, ipam: [], spec: { driver: 'overlay' } });
});

test('network names, subnets and the ingress network are unique', async (t) => {
  const given = networkFixture({
    spec: { name: 'given', driver: 'overlay' },
    ipam: [{ subnet: '10.0.7.0/24' }],
  });
  const { createNetwork } = await controlFixture({ network: [given] });
  await t.throwsAsync(createNetwork({ name: 'given' }), {
    message: 'network with name given already exists',
  });
  await t.throwsAsync(createNetwork({ name: 'wide', ipam: [{ subnet: '10.0.0.0/16' }] }), {
    message:
      'Pool overlaps with other one on this address space: 10.0.0.0/16 overlaps with 10.0.7.0/24 of network given',
  });
  await t.throwsAsync(createNetwork({ name: 'mesh', ingress: true }), {
    message: /^ingress network \(\w+\) is already present: remove it first$/,
  });
});

test('a network cannot be removed while a service references it', async (t) => {
  const { createNetwork, createService, remove, store } = await controlFixture();
  await createNetwork({ name: 'backend' });
  const container = { image: 'web' };
  await createService({ task: { container, networks: [{ target: 'backend' }] } });
  await t.throwsAsync(remove('network', 'backend'), {
    message: 'network backend is in use by service web',
  });
  await remove('service', 'web');
  await remove('network', 'backend');
  t.is(store.byName('network', 'backend'), undefined);
});

test('a network that a service dropped stays in use only while an old task runs on it', async (t) => {
  const { createNetwork, createService, remove, writer, store } = await controlFixture();
  const target = await createNetwork({ name: 'backend' });
  const serviceId = await createService();
  const task = taskFixture({
    serviceId,
    spec: { container: { image: 'web' }, networks: [{ target }] },
    status: { state: TaskState.RUNNING },
  });
  await writer.write([
    { action: { $case: 'create', value: { kind: { $case: 'task', value: task } } } },
  ]);
  await t.throwsAsync(remove('network', 'backend'), {
    message: `network backend is in use by task ${task.id}`,
  });
  const desiredState = TaskState.SHUTDOWN;
  await writer.write([
    { action: { $case: 'taskDesiredState', value: { taskId: task.id, desiredState } } },
  ]);
  await remove('network', 'backend');
  t.is(store.byName('network', 'backend'), undefined);
});

test('the ingress network can be removed only when no service publishes a port on it', async (t) => {
  const { createService, remove } = await controlFixture();
  const id = await createService({ endpoint: { ports: [{ targetPort: 80 }] } });
  await t.throwsAsync(remove('network', 'ingress'), {
    message: `ingress network cannot be removed because service web (${id}) depends on it`,
  });
  await remove('service', id);
  await t.notThrowsAsync(remove('network', 'ingress'));
});
