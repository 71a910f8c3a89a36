import test from 'ava';
import {
  type Machine,
  type Outcome,
  type Probe,
  pathFindings,
  portProbes,
} from '../../../cli/provision/paths.ts';
import { nodePorts } from '../../../cli/provision/ports.ts';
import {
  assignPrivateNetworks,
  privateProbes,
  sharesNetworkWithManager,
} from '../../../cli/provision/private-network.ts';
import { EMPTY_SERVER } from './facts.ts';

const UFW = 'Status: active\nDefault: deny (incoming)\n22/tcp   ALLOW IN    Anywhere\n';
const MESH_PORT = { port: 4788, protocol: 'udp' } as const;

/** h1 is the cluster's manager, and the others are new. `own` is the address of the machine's interface. */
function machine(
  number: number,
  isManager: boolean,
  more: Partial<Machine> & { own?: string; ufw?: string; hasMesh?: boolean } = {},
): Machine {
  const { address = `203.0.113.${number}`, own = address, ufw = '', hasMesh = true } = more;
  return {
    name: `h${number}`,
    address,
    publicAddress: undefined,
    isManager,
    isNamed: number > 1,
    ports: nodePorts(isManager, hasMesh),
    facts: { ...EMPTY_SERVER, addresses: [own], ethernetAddresses: [own], routeSource: own, ufw },
    ...more,
  };
}

const label = ({ from, to, port }: Probe) => `${from.name}>${to.name}:${port.port}`;

function findings(
  machines: readonly Machine[],
  result: (label: string) => Partial<Outcome> | false,
  hasMesh = true,
) {
  const outcomes = portProbes(machines).map(
    (probe): Outcome => ({ ...probe, state: 'open', ...(result(label(probe)) || {}) }),
  );
  return pathFindings(outcomes, hasMesh);
}
const blocking = (pattern: RegExp) => (text: string) =>
  pattern.test(text) && ({ state: 'blocked' } as const);

test('portProbes() covers each port of the two roles in both directions', (t) => {
  const labels = (...machines: Machine[]) => portProbes(machines).map(label).join(' ');
  t.is(
    labels(machine(1, true), machine(2, true)),
    'h1>h2:2377 h1>h2:7946 h1>h2:4788 h2>h1:2377 h2>h1:7946 h2>h1:4788',
  );
  t.is(
    labels(machine(1, true, { hasMesh: false }), machine(2, false, { hasMesh: false })),
    'h1>h2:7947 h1>h2:4789 h2>h1:2377 h2>h1:7947 h2>h1:4789',
  );
  t.is(
    labels(machine(1, true), machine(2, false, { address: '192.168.1.2' })),
    'h2>h1:2377 h2>h1:4788',
  );
});

test('a blocked port of an existing manager is named once, with its senders', (t) => {
  const machines = [machine(1, true), machine(2, true), machine(3, true)];
  t.like(findings(machines, blocking(/>h1:4788/)), [
    {
      server: { name: 'h2' },
      level: 'problem',
      text: 'h2, h3 cannot reach h1 (203.0.113.1) on 4788/udp',
      remedy:
        'allow 4788/udp from 203.0.113.2, 203.0.113.3 in the firewalls of h1 and of its provider',
    },
  ]);
  t.deepEqual(
    findings(machines, () => false),
    [],
  );
});

test('the suggested rules allow only the nodes, at the addresses that their packets come from', (t) => {
  const worker = machine(2, false, { address: '192.168.1.2', publicAddress: '198.51.100.7' });
  const [finding] = findings([machine(1, true, { ufw: UFW }), worker], blocking(/./));
  t.regex(
    finding?.remedy ?? '',
    /^on h1, run "ufw allow from 198.51.100.7 to any port 2377 proto tcp && ufw allow from 198.51.100.7 to any port 4788 proto udp"/,
  );
});

for (const [hasMesh, source, expected] of [
  [true, '10.0.0.2', ['warning']],
  [true, '10.9.9.9', []],
  [false, '10.0.0.2', ['problem']],
  [false, '10.9.9.9', ['warning']],
] as const) {
  test(`closed ports of a worker whose packets come from ${source}, ${hasMesh ? 'with' : 'without'} the mesh`, (t) => {
    const machines = [1, 2].map((n) => machine(n, n === 1, { address: `10.0.0.${n}`, hasMesh }));
    const result = findings(machines, (text) => blocking(/>h2/)(text) || { source }, hasMesh);
    t.deepEqual(
      result.map(({ level }) => level),
      [...expected],
    );
  });
}

test('an untested path is a warning, unless the firewall certainly blocks it', (t) => {
  const untested = (ufw: string) =>
    findings(
      [machine(1, true), machine(2, true, { ufw })],
      (text) => />h2/.test(text) && { state: 'untested' },
    ).map(({ level, check }) => `${level} ${check}`);
  t.deepEqual(untested(''), ['warning network']);
  t.deepEqual(untested(UFW), ['problem firewall']);
});

/** Returns the results of the probes to private addresses, if only the machines in one of `networks` reach each other. */
function discover(machines: readonly Machine[], ...networks: string[]): Outcome[] {
  return privateProbes(machines, MESH_PORT).map((probe) =>
    networks.some((names) => names.includes(probe.from.name) && names.includes(probe.to.name))
      ? { ...probe, state: 'open', source: probe.from.facts?.routeSource }
      : { ...probe, state: 'blocked' },
  );
}

test('sharesNetworkWithManager() follows the probes instead of the prefixes', (t) => {
  const manager = machine(1, true, { address: '172.31.0.1' });
  const [far, lookalike] = [
    machine(2, false, { own: '172.31.47.2' }),
    machine(3, false, { own: '172.31.0.3' }),
  ];
  const outcomes = discover([manager, far, lookalike], 'h1 h2');
  t.true(sharesNetworkWithManager(far, outcomes));
  t.false(sharesNetworkWithManager(lookalike, outcomes));
  const translated = outcomes.map((one) => ({ ...one, source: one.source && '203.0.113.2' }));
  t.false(sharesNetworkWithManager(far, translated));
  t.is(sharesNetworkWithManager(far, []), undefined);
});

test('assignPrivateNetworks() separates networks with the same addresses, and extends a known one', (t) => {
  const machines = [1, 2, 1, 2, 5].map((host, index) =>
    machine(index + 1, true, { own: `10.0.0.${host}` }),
  );
  const outcomes = discover(machines, 'h1 h2', 'h3 h4');
  const assign = (known: Parameters<typeof assignPrivateNetworks>[2]) => {
    const names = ['a', 'b', 'c'];
    const links = assignPrivateNetworks(machines, outcomes, known, () => names.shift() ?? '');
    return [...links].map(([{ name }, { network, address }]) => `${name} ${network} ${address}`);
  };
  t.deepEqual(assign(new Map()), [
    'h1 a 10.0.0.1',
    'h2 a 10.0.0.2',
    'h4 b 10.0.0.2',
    'h3 b 10.0.0.1',
  ]);
  const known = new Map(
    machines.slice(0, 1).map((one) => [one, { network: 'old', address: '10.0.0.1' }]),
  );
  t.deepEqual(assign(known), ['h2 old 10.0.0.2', 'h4 a 10.0.0.2', 'h3 a 10.0.0.1']);
});

test('assignPrivateNetworks() needs both directions, and skips advertised private addresses', (t) => {
  const count = (machines: Machine[], change: (outcomes: Outcome[]) => Outcome[]) =>
    assignPrivateNetworks(machines, change(discover(machines, 'h1 h2')), new Map(), () => 'a').size;
  const behindNat = [1, 2].map((n) => machine(n, true, { own: `10.0.0.${n}` }));
  t.is(
    count(behindNat, (all) => all),
    2,
  );
  t.is(
    count(behindNat, (all) => all.slice(1)),
    0,
  );
  t.is(
    count(
      [1, 2].map((n) => machine(n, true, { address: `10.0.0.${n}` })),
      (all) => all,
    ),
    0,
  );
});
