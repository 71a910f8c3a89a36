import test from 'ava';
import { hostsFile, resolvConf } from '../../../agent/container/name-files.ts';
import type { Wiring } from '../../../agent/network/types.ts';
import { ownNameservers } from '../../../agent/task/name-files.ts';
import { DnsConfig } from '../../../shared/gen/shoal/v1/objects.ts';
import { taskFixture } from '../../support/objects.ts';

const HOST = {
  resolvConf: '# by dhcp\ndomain old\nnameserver 10.0.0.1\nsearch corp.example\noptions edns0\n',
  hosts: '127.0.0.1 localhost\n192.0.2.7 printer\n',
};
const link = (address: string, isIngress = false) => ({
  networkId: address,
  address,
  gateway: '169.254.1.1',
  macAddress: '',
  name: '',
  isIngress,
});
const wiring = (...interfaces: Wiring['interfaces'][number][]): Wiring => ({
  netnsPath: '/run/netns/x',
  nameservers: ['127.0.0.11'],
  sysctls: {},
  hostPorts: [],
  interfaces,
});
const task = (dns: Partial<DnsConfig> = {}) =>
  taskFixture({
    spec: { container: { image: 'web:1', dns: DnsConfig.fromPartial(dns) } },
    networks: [{ networkId: 'n', addresses: ['10.80.1.11/24'] }],
  });

for (const [title, dns, hasWiring, text] of [
  [
    'the built-in server and the suffixes of the host',
    {},
    true,
    'nameserver 127.0.0.11\nsearch corp.example\noptions edns0 ndots:0\n',
  ],
  [
    'the built-in server only, where the service names others',
    { nameservers: ['10.89.0.2'], search: ['a.example', 'b.example'], options: ['ndots:2'] },
    true,
    'nameserver 127.0.0.11\nsearch a.example b.example\noptions ndots:2\n',
  ],
  [
    'also a server on its own network, which the host cannot ask',
    { nameservers: ['10.80.1.53'], search: ['.'] },
    true,
    'nameserver 127.0.0.11\nnameserver 10.80.1.53\noptions edns0 ndots:0\n',
  ],
  ['the file of the host, in its network', {}, false, HOST.resolvConf],
  [
    'the servers of the service, in the network of the host',
    { nameservers: ['10.89.0.2'] },
    false,
    'nameserver 10.89.0.2\nsearch corp.example\noptions edns0\n',
  ],
] as const) {
  test(`a container has in resolv.conf ${title}`, (t) => {
    const own = task({ ...dns } as Partial<DnsConfig>);
    const { direct } = ownNameservers(own);
    const asked = own.spec?.container?.dns ?? {};
    t.is(resolvConf(asked, hasWiring ? wiring() : undefined, HOST, direct), text);
  });
}

test('servers of a service are asked by the host, but for those on its own networks', (t) => {
  const nameservers = ['10.80.1.53', '10.89.0.2', 'fd00::1'];
  t.deepEqual(ownNameservers(task({ nameservers })), {
    viaHost: ['10.89.0.2', 'fd00::1'],
    direct: ['10.80.1.53'],
  });
  t.is(ownNameservers(task()).viaHost, undefined);
});

test('a host name stands for the addresses that peers can reach', (t) => {
  const extra = ['192.0.2.1  db  d'];
  const both = wiring(link('10.0.0.9/24', true), link('10.80.1.11/24'), link('10.80.2.11/24'));
  const own = (text: string) => text.split('\n').filter((line) => line.endsWith('\tme'));
  t.deepEqual(own(hostsFile(extra, 'me', '', both, undefined)), [
    '10.80.1.11\tme',
    '10.80.2.11\tme',
  ]);
  const published = wiring(link('10.0.0.9/24', true));
  t.deepEqual(own(hostsFile(extra, 'me', '', published, undefined)), ['10.0.0.9\tme']);
  const dual = wiring({ ...link('10.80.1.11/24'), address6: 'fd00::11/64' });
  t.deepEqual(own(hostsFile([], 'me', '', dual, undefined)), ['10.80.1.11\tme', 'fd00::11\tme']);
  t.is(hostsFile(extra, 'me', '', undefined, HOST), `${HOST.hosts}192.0.2.1\tdb d\n`);
});

test('host-gateway stands for the address of the host', (t) => {
  const hosts = ['host-gateway host.docker.internal gateway', '192.0.2.1 db'];
  const text = hostsFile(hosts, 'me', '10.9.0.1', wiring(link('10.80.1.11/24')), undefined);
  t.deepEqual(text.split('\n').slice(-4), [
    '10.9.0.1\thost.docker.internal gateway',
    '192.0.2.1\tdb',
    '10.80.1.11\tme',
    '',
  ]);
});
