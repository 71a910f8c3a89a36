import test from 'ava';
import { endpointOf, hostOf, vipOf } from '../../../manager/model/nodes/items.ts';
import { networkNeeds } from '../../../manager/model/services/network-needs.ts';
import { TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { missingCapability } from '../../../shared/model/network/capabilities.ts';
import {
  networkFixture,
  nodeFixture,
  serviceFixture,
  taskFixture,
  taskSpecFixture,
} from '../../support/objects.ts';
import { storeFixture } from '../../support/store.ts';

const network = networkFixture({
  spec: { name: 'app', ipv6: true, driverOptions: { encrypted: '' } },
});
const service = serviceFixture({
  spec: {
    name: 'db',
    labels: { 'shoal.allow-from': 'web' },
    task: taskSpecFixture({ networks: [{ target: network.id, aliases: ['sql'] }] }),
  },
  endpoint: {
    virtualIps: ['10.0.1.2/24', 'fd00::2/64'].map((address) => ({
      networkId: network.id,
      address,
    })),
  },
});
const task = taskFixture({
  serviceId: service.id,
  nodeId: 'n1',
  status: { state: TaskState.RUNNING, healthy: true },
  networks: [{ networkId: network.id, addresses: ['10.0.1.3/24', 'fd00::3/64'] }],
});

test('network items include both address families, the WireGuard key and the allow list', (t) => {
  t.like(vipOf(service, network), {
    address: '10.0.1.2',
    address6: 'fd00::2',
    aliases: ['sql'],
    allowFrom: { services: ['web'] },
  });
  t.like(endpointOf(task, network.id, true), { address: '10.0.1.3', address6: 'fd00::3' });
  const node = nodeFixture({
    description: { dataPathAddress: '192.0.2.1', wireguardKey: 'KEY' },
  });
  t.is(hostOf(node)?.wireguardKey, 'KEY');
});

test('a task requires hosts that support all features of its networks', async (t) => {
  const { store } = await storeFixture({ network: [network], service: [service] });
  const needs = networkNeeds(store, task);
  t.deepEqual(needs, ['ipv6', 'encrypted']);
  const able = (networkFeatures: string[]) => nodeFixture({ description: { networkFeatures } });
  t.is(missingCapability(able(['ipv6', 'encrypted']), needs), undefined);
  t.regex(missingCapability(able(['ipv6']), needs) ?? '', /install wireguard-tools/);
  t.regex(missingCapability(able([]), needs) ?? '', /enable IPv6 in its kernel$/);
  const joining = { ...able([]), description: undefined };
  t.regex(missingCapability(joining, needs) ?? '', /has not connected yet/);
  t.is(missingCapability(joining, []), undefined);
});

test('a loopback port is not among the ports that older agents publish on all addresses', (t) => {
  const ingress = networkFixture({ spec: { name: 'ingress', ingress: true } });
  const ports = [{ publishedPort: 80 }, { publishedPort: 5432, name: 'shoal:host-ip=127.0.0.1' }];
  const virtualIps = [{ networkId: ingress.id, address: '10.0.0.2/24' }];
  const vip = vipOf(serviceFixture({ endpoint: { ports, virtualIps } }), ingress);
  const numbers = [vip?.ports, vip?.loopback?.ports].map((list) =>
    list?.map(({ publishedPort }) => publishedPort),
  );
  t.deepEqual(numbers, [[80], [5432]]);
});

test('the hostname that the tasks of a Compose slot share leads only to the current task', (t) => {
  const namesOf = (desiredState: TaskState, isOnline: boolean) => {
    const status = { state: TaskState.RUNNING, container: { hostname: 'shop-db-1' } };
    const serviceLabels = { 'shoal.lifecycle': 'compose' };
    const own = taskFixture({ ...task, status, serviceLabels, desiredState });
    return endpointOf(own, network.id, isOnline)?.hostNames;
  };
  t.deepEqual(namesOf(TaskState.RUNNING, true), ['shop-db-1']);
  t.deepEqual(namesOf(TaskState.RUNNING, false), []);
  t.deepEqual(namesOf(TaskState.SHUTDOWN, true), []);
});

test("only a group's member and a Compose task are announced before their health check passes", (t) => {
  const status = task.status && { ...task.status, state: TaskState.STARTING, healthy: false };
  const endpointWith = (serviceLabels: Record<string, string>) =>
    endpointOf({ ...task, status, serviceLabels }, network.id, true);
  t.like(endpointWith({ 'shoal.availability-group': 'db' }), { ready: false, starting: true });
  t.like(endpointWith({ 'shoal.lifecycle': 'compose' }), { ready: false, starting: true });
  t.like(endpointWith({}), { ready: false, starting: undefined });
});

test('only the virtual IP of a Compose service reaches starting tasks, and not for visitors', (t) => {
  const spec = service.spec && { ...service.spec, labels: { 'shoal.lifecycle': 'compose' } };
  const ingress = { ...network, spec: network.spec && { ...network.spec, ingress: true } };
  t.true(vipOf({ ...service, spec }, network)?.reachesStarting);
  t.is(vipOf({ ...service, spec }, ingress)?.reachesStarting, undefined);
  t.is(vipOf(service, network)?.reachesStarting, undefined);
});
