import test from 'ava';
import {
  hostsFile,
  resolvConf,
  withEmbeddedServer,
} from '../../../../agent/containers/common/name-files.ts';
import type { TaskNetworking } from '../../../../agent/network/model/types.ts';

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
const networking = (...interfaces: TaskNetworking['interfaces'][number][]): TaskNetworking => ({
  netnsPath: '/run/netns/x',
  nameservers: ['127.0.0.11'],
  sysctls: {},
  hostPorts: [],
  interfaces,
});

for (const [title, dns, hasWiring, text] of [
  [
    'the embedded server and the search domains of the host',
    {},
    true,
    'nameserver 127.0.0.11\nsearch corp.example\noptions edns0 ndots:0\n',
  ],
  [
    'only the embedded server if the service sets other servers',
    { nameservers: ['10.89.0.2'], search: ['a.example', 'b.example'], options: ['ndots:2'] },
    true,
    'nameserver 127.0.0.11\nsearch a.example b.example\noptions ndots:2\n',
  ],
  [
    'no search domain if the service sets the root domain',
    { nameservers: ['10.80.1.53'], search: ['.'] },
    true,
    'nameserver 127.0.0.11\noptions edns0 ndots:0\n',
  ],
  ['the content of the host file in the host network', {}, false, HOST.resolvConf],
  [
    'the servers of the service in the host network',
    { nameservers: ['10.89.0.2'] },
    false,
    'nameserver 10.89.0.2\nsearch corp.example\noptions edns0\n',
  ],
] as const) {
  test(`a container's resolv.conf has ${title}`, (t) => {
    t.is(resolvConf(dns, hasWiring ? networking() : undefined, HOST), text);
  });
}

const BRIDGE = { ...link('172.17.0.2/16'), networkId: 'bridge' };
const EMBEDDED = 'nameserver 127.0.0.11\noptions ndots:0\n';
const servers = (...addresses: string[]) => addresses.map((one) => `nameserver ${one}\n`).join('');
const MIXED = servers('127.0.0.1', '::1', 'fe80::1%eth0', 'fd00::53', '10.0.0.2');

for (const [title, own, interfaces, files, text] of [
  ['the reachable servers of the host', {}, [BRIDGE], { resolvConf: MIXED }, servers('10.0.0.2')],
  [
    'IPv6 servers if the bridge has IPv6',
    {},
    [{ ...BRIDGE, address6: 'fd01::2/64' }],
    { resolvConf: MIXED },
    servers('fd00::53', '10.0.0.2'),
  ],
  [
    'the servers of --dns, unfiltered',
    { nameservers: ['192.0.2.53', '127.0.0.1'] },
    [BRIDGE],
    { resolvConf: MIXED },
    servers('192.0.2.53', '127.0.0.1'),
  ],
  [
    'the servers behind systemd-resolved',
    {},
    [BRIDGE],
    { resolvConf: servers('127.0.0.53'), upstreamResolvConf: servers('10.0.0.3') },
    servers('10.0.0.3'),
  ],
  [
    'the embedded server if no other is reachable',
    {},
    [BRIDGE],
    { resolvConf: servers('127.0.0.1') },
    EMBEDDED,
  ],
  [
    'the embedded server with --link',
    { hasLinks: true },
    [BRIDGE],
    { resolvConf: MIXED },
    EMBEDDED,
  ],
  [
    'the embedded server with a second network',
    {},
    [BRIDGE, link('10.1.0.2/24')],
    { resolvConf: MIXED },
    EMBEDDED,
  ],
] as const) {
  test(`on the default bridge, resolv.conf lists ${title}`, (t) => {
    t.is(resolvConf(own, networking(...interfaces), { hosts: '', ...files }), text);
  });
}

test('withEmbeddedServer() replaces the servers and keeps the other settings', (t) => {
  const embedded = resolvConf({}, networking(), HOST);
  t.is(withEmbeddedServer(resolvConf({}, networking(BRIDGE), HOST)), embedded);
  t.is(withEmbeddedServer(embedded), embedded);
});

test("a container's hostname resolves to the addresses that peers can reach", (t) => {
  const extra = ['192.0.2.1  db  d'];
  const both = networking(link('10.0.0.9/24', true), link('10.80.1.11/24'), link('10.80.2.11/24'));
  const own = (text: string) => text.split('\n').filter((line) => line.endsWith('\tme'));
  t.deepEqual(own(hostsFile(extra, 'me', '', both, undefined)), [
    '10.80.1.11\tme',
    '10.80.2.11\tme',
  ]);
  const published = networking(link('10.0.0.9/24', true));
  t.deepEqual(own(hostsFile(extra, 'me', '', published, undefined)), ['10.0.0.9\tme']);
  const dual = networking({ ...link('10.80.1.11/24'), address6: 'fd00::11/64' });
  t.deepEqual(own(hostsFile([], 'me', '', dual, undefined)), ['10.80.1.11\tme', 'fd00::11\tme']);
  t.is(hostsFile(extra, 'me', '', undefined, HOST), `${HOST.hosts}192.0.2.1\tdb d\n`);
});

test('host-gateway resolves to the address of the host', (t) => {
  const hosts = ['host-gateway host.docker.internal gateway', '192.0.2.1 db'];
  const text = hostsFile(hosts, 'me', '10.9.0.1', networking(link('10.80.1.11/24')), undefined);
  t.deepEqual(text.split('\n').slice(-4), [
    '10.9.0.1\thost.docker.internal gateway',
    '192.0.2.1\tdb',
    '10.80.1.11\tme',
    '',
  ]);
});
