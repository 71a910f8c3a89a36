import test from 'ava';
import { Directory } from '../../../../agent/network/dns/directory.ts';
import { ViewIndex } from '../../../../agent/network/model/view-index.ts';
import { indexView, type PlainView } from '../support/views.ts';

const WEB = '10.0.1.2';
const plain = (): PlainView => ({
  revision: 1,
  networks: [
    { id: 'front', name: 'Front', vni: 4097, subnet: '10.0.1.0/24' },
    { id: 'back', name: 'back', vni: 4098, subnet: '10.0.2.0/24' },
    { id: 'ingress', name: 'ingress', vni: 4096, subnet: '10.0.0.0/24', ingress: true },
  ],
  hosts: [],
  services: [
    {
      id: 'web',
      name: 'web',
      network: 'front',
      vip: WEB,
      aliases: ['www'],
      tasks: [
        { id: 't1', node: 'n1', address: '10.0.1.11' },
        { id: 't2', node: 'n2', address: '10.0.1.12', hostNames: ['Broker-2', 'c0ffee123456'] },
        { id: 't3', node: 'n2', address: '10.0.1.13', ready: false },
      ],
    },
    {
      id: 'rr',
      name: 'rr',
      network: 'front',
      tasks: [
        { id: 't4', node: 'n1', address: '10.0.1.21' },
        { id: 't5', node: 'n1', address: '10.0.1.22' },
      ],
    },
    {
      id: 'peers',
      name: 'peers',
      network: 'front',
      vip: '10.0.1.5',
      tasks: [
        { id: 't8', node: 'n1', address: '10.0.1.31', ready: false, starting: true },
        { id: 't9', node: 'n1', address: '10.0.1.32', ready: false },
      ],
    },
    { id: 'idle', name: 'idle', network: 'front', tasks: [] },
    { id: 'none', name: 'none', network: 'front', vip: '10.0.1.4', tasks: [] },
    {
      id: 'db',
      name: 'db',
      network: 'back',
      vip: '10.0.2.2',
      tasks: [{ id: 't6', node: 'n1', address: '10.0.2.11' }],
    },
    {
      id: 'pub',
      name: 'pub',
      network: 'ingress',
      vip: '10.0.0.2',
      tasks: [{ id: 't7', node: 'n1', address: '10.0.0.11' }],
    },
  ],
});
const attached = (taskId: string, hostname: string, ...on: [string, string][]) => ({
  task: {
    nameservers: taskId === 'both' ? ['10.89.0.2'] : undefined,
    taskId,
    serviceId: '',
    hostname,
    hostPorts: [],
    attachments: on.map(([networkId, address]) => ({ networkId, address: `${address}/24` })),
  },
  addresses: on.map(([networkId, address]) => ({ networkId, address })),
});
const TASKS = [
  attached('t1', 'box1', ['front', '10.0.1.11'], ['ingress', '10.0.0.12']),
  attached('t6', 'box6', ['back', '10.0.2.11']),
  attached('both', 'BOTH', ['back', '10.0.2.30'], ['front', '10.0.1.30']),
  attached('alone', 'alone', ['bridge', '172.26.0.2']),
];
const directory = new Directory();
directory.update(indexView(plain(), 'n1'), TASKS);

const addresses = (list: string[], ttlSeconds: number) => ({
  kind: 'addresses',
  addresses: list,
  ttlSeconds,
});
const NO_DATA = { kind: 'no-data' };
const FORWARD = { kind: 'forward' };

for (const [client, name, type, answer] of [
  ['t1', 'web', 'A', addresses([WEB], 30)],
  ['t1', 'WEB.', 'A', addresses([WEB], 30)],
  ['t1', 'www', 'A', addresses([WEB], 30)],
  ['t1', 'web.front', 'A', addresses([WEB], 30)],
  ['t1', 'web.back', 'A', FORWARD],
  ['t1', 'web', 'AAAA', NO_DATA],
  ['t1', 'web', 'MX', NO_DATA],
  ['t1', 'tasks.web', 'A', addresses(['10.0.1.11', '10.0.1.12'], 3)],
  ['t1', 'tasks.www', 'A', addresses(['10.0.1.11', '10.0.1.12'], 3)],
  ['t1', 'rr', 'A', addresses(['10.0.1.21', '10.0.1.22'], 3)],
  ['t1', 'idle', 'A', NO_DATA],
  ['t1', 'none', 'A', addresses(['10.0.1.4'], 30)],
  ['t1', 'tasks.peers', 'A', addresses(['10.0.1.31'], 3)],
  ['t1', 'tasks.none', 'A', NO_DATA],
  ['t1', 'web.3.t3', 'A', addresses(['10.0.1.13'], 3)],
  ['t1', 'box1', 'A', addresses(['10.0.1.11'], 3)],
  ['t1', 'broker-2', 'A', addresses(['10.0.1.12'], 3)],
  ['t1', 'c0ffee123456.front', 'A', addresses(['10.0.1.12'], 3)],
  ['both', 'corp.example', 'A', { kind: 'forward', nameservers: ['10.89.0.2'] }],
  ['both', '8.8.8.8.in-addr.arpa', 'PTR', { kind: 'forward', nameservers: ['10.89.0.2'] }],
  ['t1', 'both', 'A', addresses(['10.0.1.30'], 3)],
  ['t1', 'db', 'A', FORWARD],
  ['t1', 'pub', 'A', FORWARD], // Sharing only the ingress network does not make a name resolvable.
  ['t1', 'example.com', 'A', FORWARD],
  ['both', 'db', 'A', addresses(['10.0.2.2'], 30)],
  ['both', 'web', 'A', addresses([WEB], 30)],
  ['alone', 'web', 'A', FORWARD],
  ['t1', '12.1.0.10.in-addr.arpa', 'PTR', { kind: 'name', name: 'web.2.t2.Front', ttlSeconds: 3 }],
  ['t1', '2.1.0.10.in-addr.arpa', 'PTR', { kind: 'name', name: 'web.Front', ttlSeconds: 3 }],
  ['t1', '200.1.0.10.in-addr.arpa', 'PTR', { kind: 'no-name' }],
  ['t1', '11.2.0.10.in-addr.arpa', 'PTR', FORWARD],
  ['t1', '8.8.8.8.in-addr.arpa', 'PTR', FORWARD],
  ['t1', '12.1.0.10.in-addr.arpa', 'A', NO_DATA],
] as const) {
  test(`lookup() answers a query from ${client} for ${type} ${name}`, (t) => {
    t.deepEqual(directory.lookup(client, { name, type }) as unknown, answer);
  });
}

test('names resolve to IPv4 or IPv6 addresses according to the query type', (t) => {
  const view = plain();
  const [front] = view.networks;
  const [web] = view.services;
  if (front === undefined || web === undefined) return t.fail();
  view.networks = [{ ...front, subnet6: 'fd01::/64' }];
  view.services = [
    {
      ...web,
      vip6: 'fd01::2',
      tasks: web.tasks.map((task, i) => ({ ...task, address6: `fd01::1${i}` })),
    },
  ];
  const dual = new Directory();
  dual.update(indexView(view, 'n1'), TASKS);
  const asked = (name: string, type: string) => dual.lookup('t1', { name, type }) as unknown;
  t.deepEqual(asked('web', 'A'), addresses([WEB], 30));
  t.deepEqual(asked('web', 'AAAA'), addresses(['fd01::2'], 30));
  t.deepEqual(asked('tasks.web', 'AAAA'), addresses(['fd01::10', 'fd01::11'], 3));
  t.deepEqual(asked('web', 'MX'), NO_DATA);
  const name = `${'2.0.0.0.'.padEnd(56, '0.')}1.0.d.f.ip6.arpa`;
  t.deepEqual(asked(name, 'PTR'), { kind: 'name', name: 'web.Front', ttlSeconds: 3 });
});

test('the DNS directory serves only the tasks of this host', (t) => {
  t.true(directory.hasClient('t1'));
  t.true(directory.hasClient('alone'));
  t.false(directory.hasClient('t2')); // A task on another host queries that host.
});

test('update() takes effect for the next query', (t) => {
  const changing = new Directory();
  const first = plain();
  changing.update(indexView(first, 'n1'), TASKS);
  t.is(changing.lookup('t1', { name: 'tasks.web', type: 'A' }).kind, 'addresses');
  for (const service of first.services) service.tasks = [];
  changing.update(indexView(first, 'n1'), TASKS);
  t.is(changing.lookup('t1', { name: 'tasks.web', type: 'A' }).kind, 'no-data');
  t.is(changing.lookup('both', { name: 'box1', type: 'A' }).kind, 'addresses');
  changing.update(indexView(first, 'n1'), TASKS.slice(1));
  t.is(changing.lookup('both', { name: 'box1', type: 'A' }).kind, 'forward');
  changing.update(new ViewIndex(), []);
  t.false(changing.hasClient('t1'));
});

test("a service name takes precedence over a container's hostname", (t) => {
  const other = new Directory();
  other.update(indexView(plain(), 'n1'), [attached('evil', 'web', ['front', '10.0.1.66'])]);
  t.deepEqual(other.lookup('evil', { name: 'web', type: 'A' }) as unknown, addresses([WEB], 30));
});

test('a task that is only on internal networks does not use the servers of the host', (t) => {
  const view = plain();
  view.networks = view.networks.map((network) => ({ ...network, internal: true }));
  const external = (taskId: string, hasLocalEgress = false) => {
    const isolated = new Directory(() => (hasLocalEgress ? { kind: 'forward' } : undefined));
    isolated.update(indexView(view, 'n1'), TASKS);
    return isolated.lookup(taskId, { name: 'example.com', type: 'A' });
  };
  t.deepEqual(external('t6'), { kind: 'no-name' });
  t.deepEqual(external('t6', true), { kind: 'forward' });
  t.deepEqual(external('both'), { kind: 'forward', nameservers: ['10.89.0.2'] });
});

test('tasks with the same address on different networks see their own names', (t) => {
  const twins = new Directory();
  const tasks = [
    attached('a', 'a', ['front', '10.0.9.9']),
    attached('b', 'b', ['back', '10.0.9.9']),
  ];
  twins.update(indexView(plain(), 'n1'), tasks);
  t.is(twins.lookup('a', { name: 'db', type: 'A' }).kind, 'forward');
  t.is(twins.lookup('b', { name: 'db', type: 'A' }).kind, 'addresses');
});

test('a Compose task resolves the names of its own service to itself', (t) => {
  const own = (serviceId: string, address: string) => {
    const { task, addresses } = attached(serviceId, 'box', ['front', address]);
    return { task: { ...task, serviceId, resolvesToItself: true }, addresses };
  };
  const names = new Directory();
  names.update(indexView(plain(), 'n1'), [own('web', '10.0.1.14'), own('rr', '10.0.1.23')]);
  const lookup = (client: string, name: string) => names.lookup(client, { name, type: 'A' });
  for (const name of ['web', 'www', 'web.front'])
    t.deepEqual(lookup('web', name), addresses(['10.0.1.14'], 3));
  t.deepEqual(lookup('web', 'tasks.web'), addresses(['10.0.1.11', '10.0.1.12'], 3));
  t.deepEqual(lookup('rr', 'web'), addresses([WEB], 30));
  t.deepEqual(lookup('rr', 'rr'), addresses(['10.0.1.23', '10.0.1.21', '10.0.1.22'], 3));
});

/** Returns the resolver of a task of `app_web`, which is on `front` with another stack, and then on `back`. */
function sharedNetwork(peers: string[] = []) {
  const service = (stack: string, key: string, network: string, host: number, more = {}) => {
    const prefix = network === 'front' ? '10.0.1' : '10.0.2';
    const id = `${stack}_${key}`;
    const tasks = [{ id, node: 'n2', address: `${prefix}.1${host}`, hostNames: [`${key}-host`] }];
    const names = {
      name: id,
      aliases: [`${key}-alias`, key],
      stack,
    };
    return { id, ...names, network, vip: `${prefix}.${host}`, tasks, ...more };
  };
  const services = [
    service('app', 'web', 'front', 10, { reservedNames: ['queue', 'cache'] }),
    service('app', 'db', 'front', 11),
    service('app', 'idle', 'front', 12, { tasks: [] }),
    service('app', 'rr', 'front', 13, { tasks: [], vip: '' }),
    service('app', 'cache', 'back', 14),
    ...['db', 'idle', 'rr', 'cache', 'queue', 'mail'].map((key, at) =>
      service('app_2', key, 'front', 20 + at),
    ),
  ];
  const { task, addresses } = attached('t', 'box', ['front', '10.0.1.9'], ['back', '10.0.2.9']);
  const names = new Directory(undefined, (_, peerId) => peers.push(peerId));
  const client = { task: { ...task, serviceId: 'app_web' }, addresses };
  names.update(indexView({ ...plain(), services }, 'n1'), [client]);
  return (name: string) => {
    const answer = names.lookup('t', { name, type: 'A' });
    return answer.kind === 'addresses' ? answer.addresses.join() : answer.kind;
  };
}

test("the names of a task's stack hide those of another stack", (t) => {
  const expected = {
    db: '10.0.1.11',
    'db-alias': '10.0.1.11',
    'db.front': '10.0.1.11',
    'tasks.db': '10.0.1.111',
    'db-host': '10.0.1.111',
    idle: '10.0.1.12',
    'tasks.idle': 'no-data',
    rr: 'no-data',
    cache: '10.0.2.14',
    'tasks.cache': '10.0.2.114',
    'cache.front': '10.0.1.23',
    app_2_db: '10.0.1.20',
    mail: '10.0.1.25',
    'tasks.mail': '10.0.1.125',
  };
  const ask = sharedNetwork();
  t.deepEqual(Object.fromEntries(Object.keys(expected).map((one) => [one, ask(one)])), expected);
});

test("a name that a task's stack has on none of the task's networks does not resolve to another stack", (t) => {
  const ask = sharedNetwork();
  t.deepEqual(['queue', 'tasks.queue'].map(ask), ['forward', 'forward']);
  t.deepEqual(['queue.front', 'app_2_queue'].map(ask), ['10.0.1.24', '10.0.1.24']);
});

test('only the names of another stack are reported as peers', (t) => {
  const peers: string[] = [];
  const ask = sharedNetwork(peers);
  for (const name of ['web', 'db', 'tasks.db', 'example.com', 'app_2_db', 'tasks.mail']) ask(name);
  t.deepEqual(peers, ['app_2_db', 'app_2_mail']);
});
