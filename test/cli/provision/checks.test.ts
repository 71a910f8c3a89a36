import test from 'ava';
import { checkServer, type Intent } from '../../../cli/provision/checks.ts';
import type { Facts } from '../../../cli/provision/facts.ts';
import { nodePorts } from '../../../cli/provision/ports.ts';
import { EMPTY_SERVER } from './facts.ts';

const JOIN: Intent = {
  isManager: true,
  ports: nodePorts(true, true),
  managers: ['203.0.113.1'],
  hostnames: ['h1'],
  isOwn: ({ membership }) => membership?.NodeID === 'own',
};
const server = (change: Partial<Facts>) => {
  const facts = { ...EMPTY_SERVER, ...change };
  return { facts, advertise: facts.routeSource || undefined };
};
const summary = (...args: Parameters<typeof checkServer>) =>
  checkServer(...args).map(({ level, check }) => `${level} ${check}`);
const os = (ID: string, VERSION_ID?: string) => ({ os: { ID, ...(VERSION_ID && { VERSION_ID }) } });
const listens = (program: string, port: number, protocol = 'tcp') => ({
  listeners: [{ program, port, protocol }],
});
const daemon = (LocalNodeState: string, NodeID = ''): Partial<Facts> => ({
  shoal: 'installed',
  version: '99.0.0',
  membership: { NodeID, NodeAddr: '', LocalNodeState, ControlAvailable: false },
});
const UFW = 'Status: active\nDefault: deny (incoming)\n22/tcp   ALLOW IN    Anywhere\n';
const BEHIND_BRIDGE = { ssh: { ...EMPTY_SERVER.ssh, client: '172.17.4.4' } };

const CASES: readonly (readonly [string, Partial<Facts>, ...string[]])[] = [
  ['an empty Debian 12 server', {}],
  ['Debian testing', os('debian')],
  ['Ubuntu 24.04 on arm64', { ...os('ubuntu', '24.04'), architecture: 'arm64' }],
  ['Debian 11', os('debian', '11'), 'problem distribution'],
  ['Ubuntu 22.04', os('ubuntu', '22.04'), 'problem distribution'],
  ['Fedora', { ...os('fedora', '42'), architecture: 'x86_64' }, 'problem distribution'],
  ['a derivative', { os: { ID: 'pop', ID_LIKE: 'ubuntu debian' } }, 'warning distribution'],
  ['a server without systemd', { hasSystemd: false }, 'problem distribution'],
  ['a server without iproute2', { hasIproute: false }, 'problem distribution'],
  ['a 32-bit server', { architecture: 'armhf' }, 'problem architecture'],
  ['a user without sudo', { isRoot: false }, 'problem sudo'],
  ['a wrong clock', { clockOffsetMs: -90_000, isClockSynchronized: false }, 'problem clock'],
  ['a wrong clock on the client', { clockOffsetMs: 90_000 }, 'warning clock'],
  ['a clock without NTP', { isClockSynchronized: false }, 'warning clock'],
  ['a server of 512 MB', { memoryBytes: 460 * 2 ** 20 }, 'problem memory'],
  ['a server of 1 GB', { memoryBytes: 950 * 2 ** 20 }],
  ['a full disk', { freeBytes: 2 ** 30 }, 'problem disk'],
  ['Docker', { hasDocker: true }, 'warning docker'],
  ['Docker Swarm', listens('dockerd', 7946), 'problem docker', 'problem ports'],
  ['another VXLAN device', listens('', 4789, 'udp'), 'problem ports'],
  ['the same port number with another protocol', listens('app', 4789)],
  ['a web server', listens('nginx', 80), 'warning ports'],
  ['ufw that allows only SSH', { ufw: UFW }, 'warning firewall'],
  ['ufw that allows HTTP', { ufw: `${UFW}80,443/tcp  ALLOW IN  Anywhere` }],
  ['an own ruleset', { hasInputDropPolicy: true }, 'warning firewall'],
  ['unreachable managers', { reachableManagers: [] }, 'problem network'],
  ['a server without IPv4', { routeSource: '' }, 'problem network'],
  ['a manager behind masquerading NAT', { routeSource: '192.168.1.5' }, 'problem network'],
  ['an SSH client in the subnet of the bridge', BEHIND_BRIDGE, 'problem network'],
  ['such a client with a route', { ...BEHIND_BRIDGE, routes: ['172.17.4.4'] }],
  ['an interrupted installation', { shoal: 'partial' }],
  ['an old version', { ...daemon('inactive'), version: '0.0.1' }, 'problem cluster'],
  ['a running daemon on another system', { ...daemon('inactive'), ...os('arch') }],
  ['a worker of this cluster', { ...daemon('active', 'own'), ...listens('node', 7947) }],
  ['a node that serves routes', { ...daemon('active', 'own'), ...listens('haproxy', 80) }],
  [
    'a worker without a free Raft port',
    { ...daemon('active', 'own'), ...listens('serf', 7946) },
    'problem ports',
  ],
  [
    'the promotion of a worker behind NAT',
    { ...daemon('active', 'own'), routeSource: '192.168.1.5' },
    'problem network',
  ],
  [
    'a node with a wrong clock',
    { ...daemon('active', 'own'), clockOffsetMs: 90_000, isClockSynchronized: false },
    'problem clock',
  ],
  ['the listener of an interrupted command', listens('shoal-probe', 2377)],
  [
    'a node whose sudo needs a password',
    { isRoot: false, hostname: 'h1', ...listens('', 2377) },
    'problem sudo',
  ],
  ['a node of another cluster', daemon('active', 'other'), 'problem cluster'],
  ['a locked manager', daemon('locked'), 'problem cluster'],
  ['a stopped node', { hasClusterState: true }, 'problem cluster'],
  [
    'several faults',
    { isRoot: false, ...os('alpine'), architecture: 'riscv64', freeBytes: 0, ufw: UFW },
    'problem sudo',
    'problem distribution',
    'problem architecture',
    'problem disk',
  ],
];

for (const [title, change, ...expected] of CASES) {
  test(`checkServer() reports ${expected.join(', ') || 'nothing'} for ${title}`, (t) => {
    t.deepEqual(summary(server(change), [], JOIN), expected);
  });
}

test('checkServer() accepts a worker behind masquerading NAT', (t) => {
  t.deepEqual(summary(server({ routeSource: '10.0.5.4' }), [], { ...JOIN, isManager: false }), []);
});

test('checkServer() distinguishes a repeated server from a repeated host name', (t) => {
  t.deepEqual(summary(server({}), [server({})], JOIN), ['problem network']);
  const twin = server({ routeSource: '203.0.113.3' });
  t.deepEqual(summary(server({}), [twin], JOIN), ['warning network']);
  t.deepEqual(summary(server({ hostname: 'h1' }), [], JOIN), ['warning network']);
});

test('checkServer() suggests a context if "cluster init" finds an existing manager', (t) => {
  const membership = {
    NodeID: 'a',
    NodeAddr: '',
    LocalNodeState: 'active',
    ControlAvailable: true,
  };
  const manager = server({ ...daemon('active'), membership });
  t.regex(checkServer(manager, [], { ...JOIN, managers: [] })[0]?.remedy ?? '', /context create/);
  t.regex(checkServer(manager, [], JOIN)[0]?.text ?? '', /another cluster/);
});
