import assert from 'node:assert/strict';
import test from 'ava';
import { diff } from '../../../../agent/network/kernel/diff.ts';
import { tableTransactions } from '../../../../agent/network/kernel/render.ts';
import { LARGE_RANGE } from '../../../../agent/network/kernel/slots.ts';
import { EMPTY_NAMESPACE, type NamespaceState } from '../../../../agent/network/kernel/state.ts';
import {
  hostTable,
  networkTable,
  type TableShape,
} from '../../../../agent/network/kernel/tables.ts';
import { IPV4, IPV6 } from '../../../../agent/network/model/family.ts';
import fc from '../../../support/properties.ts';
import { ModelNamespace } from '../support/model-kernel.ts';
import { planHost, planNetwork } from '../support/plans.ts';
import { indexView, type PlainView } from '../support/views.ts';

const SETTINGS = {
  nodeId: 'node1',
  hostAddress: '192.0.2.1',
  dataPathPort: 4789,
  mtu: 1450,
  families: [IPV4, IPV6] as const,
};
const INGRESS = 'netingress';
const NAT_INDEXES = new Map([[INGRESS, 0]]);
const HOST_SHAPE = hostTable(SETTINGS);
const INGRESS_KIND = { internal: false, ingress: true, maxHashRange: LARGE_RANGE };
const INGRESS_SHAPE = networkTable(INGRESS_KIND);
type Shapes = readonly [TableShape, TableShape];

/**
 * Generates views of one ingress network with up to six services on up to four hosts, with some tasks attached locally.
 */
const worlds = fc
  .record({
    services: fc.array(
      fc.record({
        tasks: fc.array(fc.record({ node: fc.integer({ min: 1, max: 4 }), ready: fc.boolean() }), {
          maxLength: 12,
        }),
        udp: fc.boolean(),
        hold: fc.boolean(),
      }),
      { maxLength: 6 },
    ),
    hosts: fc.integer({ min: 1, max: 4 }),
    wired: fc.integer({ min: 0, max: 20 }),
    mtu: fc.constantFrom(1400, 1450),
  })
  .map(({ services, hosts, wired, mtu }) => {
    let last = 10;
    const plain: PlainView = {
      revision: 1,
      networks: [
        {
          id: INGRESS,
          name: 'ingress',
          vni: 4096,
          subnet: '10.80.0.0/16',
          subnet6: 'fd00::/64',
          ingress: true,
        },
      ],
      hosts: Array.from({ length: hosts }, (_, i) => ({
        id: `node${i + 1}`,
        address: `192.0.2.${i + 1}`,
      })),
      services: services.map(({ tasks, udp, hold }, s) => ({
        hold,
        id: `svc${s}`,
        name: `svc${s}`,
        network: INGRESS,
        vip: `10.80.1.${s}`,
        vip6: `fd00::1:${s + 1}`,
        ports: [[8000 + s, 80, udp ? 'udp' : 'tcp']],
        tasks: tasks.map(({ node, ready }) => {
          last += 1;
          const addresses = { address: `10.80.2.${last}`, address6: `fd00::2:${last}` };
          return { id: `task${last}`, node: `node${node}`, ...addresses, ready };
        }),
      })),
    };
    const view = indexView(plain, 'node1');
    const settings = { ...SETTINGS, mtu };
    const slice = view.slices.get(INGRESS);
    if (slice === undefined) throw new Error('no slice');
    const locals = plain.services
      .flatMap((service) => service.tasks)
      .filter(({ node }) => node === 'node1')
      .slice(0, wired)
      .map(({ id, address, address6 }, i) => ({
        taskId: id,
        address,
        address6,
        link: `c${id}`,
        counted: (i + wired) % 2 === 0,
      }));
    const hostPorts = locals.map(({ address, address6 }, i) => ({
      networkId: INGRESS,
      protocol: 'tcp',
      published: 9000 + i,
      address,
      address6,
      target: 80,
    }));
    return {
      network: planNetwork(settings, { slice, hosts: view.hosts, locals, hostPorts, natIndex: 0 }),
      host: planHost(settings, {
        networks: [slice.network],
        hosts: view.hosts,
        ingress: slice,
        egressLinks: locals.map(({ taskId, counted }, i) => ({
          taskId,
          address: `172.26.0.${i + 2}`,
          counted,
        })),
        egressPool: '172.26.0.0/16',
        hostPorts,
        natIndexes: NAT_INDEXES,
      }),
    };
  });

/** Returns the kernel state after applying the changes from `actual` to `desired`. */
function carriedOut(
  actual: NamespaceState,
  desired: NamespaceState,
  [shape, shape6]: Shapes,
): NamespaceState {
  const changes = diff(actual, desired, 'vx');
  const model = ModelNamespace.from(actual);
  for (const [name, link] of changes.createLinks) {
    if (model.links.has(name)) model.dropLink(name);
    model.links.set(name, { ...link, up: false });
  }
  for (const line of changes.before) model.ip(line);
  for (const line of changes.forwarding) model.bridge(line);
  if (desired.table === undefined) throw new Error('a plan has a table');
  for (const text of tableTransactions(shape, desired.table, changes.table, 7)) model.nft(text);
  for (const line of changes.after) model.ip(line);
  // Model the IPv6 table as a separate namespace.
  const other = ModelNamespace.from({ ...EMPTY_NAMESPACE, table: actual.table6 });
  if (desired.table6 !== undefined && changes.table6 !== undefined) {
    for (const text of tableTransactions(shape6, desired.table6, changes.table6, 7))
      other.nft(text);
  }
  return { ...model.state(), table6: other.state().table };
}

/**
 * Normalizes a state for comparison. Ignores empty sets, and the links of removed containers, which are only set down
 * and disappear with their namespaces.
 */
function normal(state: NamespaceState, wanted: NamespaceState): unknown {
  return {
    links: sorted([...state.links].filter(([name, { up }]) => up || wanted.links.has(name))),
    addresses: [...state.addresses].sort(),
    routes: sorted(state.routes),
    neighbours: sorted(state.neighbours),
    forwarding: sorted(state.forwarding),
    rules: [...state.rules].sort(),
    tables: [state.table, state.table6].map((table) => ({
      fingerprint: table?.fingerprint,
      sets: sorted([...(table?.sets ?? [])].map(([name, set]) => [name, sorted(set)])).filter(
        ([, set]) => set.length > 0,
      ),
      slots: sorted(table?.slots ?? []),
    })),
  };
}

function sorted<T>(entries: Iterable<readonly [string, T]>): (readonly [string, T])[] {
  return [...entries].sort(([a], [b]) => (a < b ? -1 : 1));
}

for (const [kind, shape] of [
  ['network', [INGRESS_SHAPE, networkTable({ ...INGRESS_KIND, family: IPV6 })]],
  ['host', [HOST_SHAPE, hostTable({ ...SETTINGS, family: IPV6 })]],
] as const) {
  test(`applying diff() of two ${kind} plans to the first gives the second`, (t) => {
    t.notThrows(() =>
      fc.assert(
        fc.property(worlds, worlds, ({ [kind]: a }, { [kind]: b }) => {
          assert.deepEqual(normal(carriedOut(a, b, shape), b), normal(b, b));
        }),
      ),
    );
  });

  test(`diff() from an empty state builds a whole ${kind} plan`, (t) => {
    t.notThrows(() =>
      fc.assert(
        fc.property(worlds, ({ [kind]: plan }) => {
          assert.deepEqual(
            normal(carriedOut(EMPTY_NAMESPACE, plan, shape), plan),
            normal(plan, plan),
          );
        }),
      ),
    );
  });

  test(`diff() of a ${kind} plan with itself is empty`, (t) => {
    t.notThrows(() =>
      fc.assert(
        fc.property(worlds, ({ [kind]: plan }) => {
          const changes = diff(ModelNamespace.from(plan).state(), plan, 'vx');
          assert.deepEqual(
            [
              changes.createLinks.size,
              changes.before,
              changes.forwarding,
              changes.table,
              changes.after,
            ],
            [0, [], [], { kind: 'none' }, []],
          );
        }),
      ),
    );
  });
}

const base = (): PlainView => ({
  revision: 1,
  networks: [{ id: INGRESS, name: 'ingress', vni: 4096, subnet: '10.80.0.0/16', ingress: true }],
  hosts: [1, 2].map((i) => ({ id: `node${i}`, address: `192.0.2.${i}` })),
  services: [
    {
      id: 'web',
      name: 'web',
      network: INGRESS,
      vip: '10.80.1.1',
      ports: [[53, 5353, 'udp']],
      tasks: [1, 2].map((i) => ({ id: `task${i}`, node: 'node2', address: `10.80.2.${i}` })),
    },
  ],
});
const plans = (plain: PlainView) => {
  const view = indexView(plain, 'node1');
  const slice = view.slices.get(INGRESS);
  if (slice === undefined) throw new Error('no slice');
  const common = { hosts: view.hosts, egressLinks: [], egressPool: '172.26.0.0/16', hostPorts: [] };
  return {
    network: planNetwork(SETTINGS, {
      slice,
      hosts: view.hosts,
      locals: [],
      hostPorts: [],
      natIndex: 0,
    }),
    host: planHost(SETTINGS, {
      ...common,
      networks: [slice.network],
      ingress: slice,
      natIndexes: NAT_INDEXES,
    }),
  };
};

test('diff() flushes the UDP flows of a removed backend on the VIP and the published port', (t) => {
  const before = plans(base());
  const less = base();
  for (const service of less.services) service.tasks = service.tasks.slice(1);
  const after = plans(less);
  t.deepEqual(diff(before.network, after.network, 'vx').cut, [
    { key: '10.80.1.1', backend: '10.80.2.1' },
    { key: 'udp . 53', backend: '10.80.2.1 . 5353' },
  ]);
  t.deepEqual(diff(before.host, after.host, 'vx').cut, []);
});

test('diff() flushes flows that the host answered when a UDP port gets its first backend', (t) => {
  const none = base();
  for (const service of none.services) service.tasks = [];
  t.deepEqual(diff(plans(none).host, plans(base()).host, 'vx').cut, [
    { key: 'udp . 53', backend: '' },
  ]);
  t.deepEqual(diff(plans(none).network, plans(base()).network, 'vx').cut, [
    { key: 'udp . 53', backend: '' },
  ]);
});

test('diff() flushes the UDP flows of a host-mode port that is added, moved or removed', (t) => {
  const leadingTo = (...targets: string[]): NamespaceState => {
    const ports = new Map(targets.map((target) => ['udp . 514', target]));
    const table = { fingerprint: 1, sets: new Map([['ports', ports]]), slots: new Map() };
    return { ...EMPTY_NAMESPACE, table };
  };
  const [none, first, second] = [leadingTo(), leadingTo('10.0.0.5 . 1'), leadingTo('10.0.0.6 . 1')];
  t.deepEqual(diff(none, first, 'vx').cut, [{ key: 'udp . 514', backend: '' }]);
  t.deepEqual(diff(first, second, 'vx').cut, [{ key: 'udp . 514', backend: '10.0.0.5 . 1' }]);
  t.deepEqual(diff(second, none, 'vx').cut, [{ key: 'udp . 514', backend: '10.0.0.6 . 1' }]);
  t.deepEqual(diff(first, first, 'vx').cut, []);
});

test('diff() flushes the UDP flows of a port that gets a host address, or loses its backend there', (t) => {
  const backend = '10.0.0.5 . 1';
  const forwarding = (map: string, key: string): NamespaceState => {
    const sets = new Map([[map, new Map([[key, backend]])]]);
    return { ...EMPTY_NAMESPACE, table: { fingerprint: 1, sets, slots: new Map() } };
  };
  const restricted = forwarding('addrports', 'udp . 514 . 127.0.0.1');
  const cut = [{ key: 'udp . 514', backend }];
  t.deepEqual(diff(forwarding('ports', 'udp . 514'), restricted, 'vx').cut, cut);
  t.deepEqual(diff(restricted, forwarding('ports', 'tcp . 1'), 'vx').cut, cut);
  t.deepEqual(diff(restricted, restricted, 'vx').cut, []);
});

test('diff() flushes exactly the backends that are in no slot any more', (t) => {
  const slots = fc.array(fc.constantFrom('a', 'b', 'c', 'd'), { maxLength: 6 });
  const stateOf = (backends: string[]): NamespaceState => {
    const table = {
      fingerprint: 1,
      sets: new Map(),
      slots: new Map([['slots vip', backends]]),
    };
    return { ...EMPTY_NAMESPACE, table };
  };
  fc.assert(
    fc.property(slots, slots, (before, after) => {
      const { cut } = diff(stateOf(before), stateOf(after), 'vx');
      const removed = [...new Set(before)].filter((backend) => !after.includes(backend));
      t.deepEqual(cut.map(({ backend }) => backend).sort(), removed.sort());
    }),
  );
});

test('diff() adds routes before the maps that refer to them, and removes them afterwards', (t) => {
  const before = plans(base());
  const moved = base();
  for (const service of moved.services) {
    service.tasks = [{ id: 'task9', node: 'node2', address: '10.80.2.9' }];
  }
  const changes = diff(before.network, plans(moved).network, 'vx');
  t.deepEqual(changes.before, ['route replace 10.80.2.9 via 192.0.2.2 dev vx onlink']);
  t.deepEqual(changes.after, [
    'route del 10.80.2.1 via 192.0.2.2 dev vx onlink',
    'route del 10.80.2.2 via 192.0.2.2 dev vx onlink',
  ]);
  t.is(changes.table.kind, 'update');
});

test('diff() recreates a VXLAN device and its dependents when the underlay address changes', (t) => {
  const { network } = plans(base());
  const links = new Map(network.links);
  const vx = links.get('vx');
  links.set('vx', {
    kind: 'vxlan',
    up: true,
    ...vx,
    vxlan: { vni: 4096, port: 4789, local: '192.0.2.9' },
  });
  const changes = diff({ ...network, links }, network, 'vx');
  t.deepEqual([...changes.createLinks.keys()], ['vx']);
  t.true(changes.before.includes('route replace 10.80.2.1 via 192.0.2.2 dev vx onlink'));
  t.deepEqual(changes.forwarding, [
    'fdb replace 02:44:c0:00:02:02 dev vx dst 192.0.2.2 self permanent',
  ]);
});

test('diff() replaces the whole table when its chains differ from the expected ones', (t) => {
  const { network } = plans(base());
  const table = network.table === undefined ? undefined : { ...network.table, fingerprint: 1 };
  t.deepEqual(diff({ ...network, table }, network, 'vx').table, { kind: 'replace', isInUse: true });
  t.deepEqual(diff({ ...network, table: undefined }, network, 'vx').table, { kind: 'replace' });
});
