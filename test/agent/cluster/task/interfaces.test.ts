import test from 'ava';
import { interfaceNames, interfaceSysctls } from '../../../../agent/cluster/task/interfaces.ts';
import type { TaskNetworking } from '../../../../agent/network/model/types.ts';
import { taskFixture, taskSpecFixture } from '../../../support/objects.ts';
import { partialFake } from '../../../support/partial-fake.ts';

const NAME = 'com.docker.network.endpoint.ifname';
const SYSCTLS = 'com.docker.network.endpoint.sysctls';

/** `lan` is node-local, and the task publishes a port. */
const taskOn = (options: Record<string, Record<string, string>>) =>
  taskFixture({
    spec: taskSpecFixture({
      networks: Object.entries(options).map(([target, driverOptions]) => ({
        target,
        driverOptions,
      })),
    }),
    networks: ['ingress', ...Object.keys(options)]
      .filter((networkId) => networkId !== 'bridge')
      .map((networkId) => ({ networkId, addresses: networkId === 'lan' ? [] : ['10.0.0.2/24'] })),
  });

test('unnamed interfaces get the free names in attachment order', (t) => {
  t.is(interfaceNames(taskOn({ app: {}, db: {} })), undefined);
  t.deepEqual(interfaceNames(taskOn({ lan: {}, bridge: {}, app: {}, db: { [NAME]: 'eth0' } })), {
    db: 'eth0',
    ingress: 'eth1',
    app: 'eth2',
    bridge: 'eth3',
    lan: 'eth4',
  });
  t.deepEqual(interfaceNames(taskOn({ lan: { [NAME]: 'wire' } })), {
    ingress: 'eth0',
    lan: 'wire',
  });
});

test('sysctls of a network are set on its interface', (t) => {
  const task = taskOn({
    app: {},
    db: { [SYSCTLS]: 'net.ipv4.conf.ifname.log_martians=1,net.ipv4.conf.IFNAME.forwarding=0' },
  });
  const interfaces = [
    { networkId: 'app', name: 'eth0' },
    { networkId: 'db', name: 'eth1' },
  ].map(partialFake<TaskNetworking['interfaces'][number]>);
  t.deepEqual(interfaceSysctls(task, partialFake<TaskNetworking>({ interfaces })), {
    'net.ipv4.conf.eth1.log_martians': '1',
    'net.ipv4.conf.eth1.forwarding': '0',
  });
});
