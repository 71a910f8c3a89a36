import test from 'ava';
import { IPV4, IPV6 } from '../../../../agent/network/model/family.ts';
import type { NetworkSlice } from '../../../../agent/network/model/slice.ts';
import { planNetwork } from '../support/plans.ts';
import { indexView } from '../support/views.ts';

const slice = (allowFrom?: string[]) => {
  const view = indexView(
    {
      revision: 1,
      networks: [
        { id: 'app', name: 'app', vni: 4097, subnet: '10.0.1.0/24', subnet6: 'fd01::/64' },
      ],
      hosts: [],
      services: ['db', 'web', 'other'].map((name, i) => ({
        id: name,
        name,
        network: 'app',
        ...(name === 'db' && allowFrom && { allowFrom }),
        tasks: [
          { id: `${name}1`, node: 'a', address: `10.0.1.1${i}`, address6: `fd01::1${i}` },
          { id: `${name}2`, node: 'b', address: `10.0.1.2${i}`, ready: false },
        ],
      })),
    },
    'a',
  );
  const found = view.slices.get('app');
  if (found === undefined) throw new Error('no slice');
  return found;
};

function policyElements(
  slice: NetworkSlice,
  { version }: typeof IPV4,
  tasks: readonly Readonly<{ address: string; address6?: string; serviceId: string }>[],
) {
  const settings = { nodeId: 'a', hostAddress: '192.0.2.1', dataPathPort: 4789, mtu: 1450 };
  const locals = tasks.map((task, i) => ({
    ...task,
    taskId: `t${i}`,
    link: `c${i}`,
    counted: false,
  }));
  const plan = planNetwork(
    { ...settings, families: [IPV4, IPV6] },
    {
      slice,
      hosts: new Map(),
      locals,
      hostPorts: [],
      natIndex: 0,
    },
  );
  const set = (name: string) =>
    (version === 4 ? plan.table : plan.table6)?.sets.get(name) ?? new Map();
  return { guarded: set('guarded'), allowed: set('allowed'), peers: set('peers') };
}

test("a task accepts connections from its own and the allowed services' tasks, ready or not", (t) => {
  t.false(slice().isGuarded);
  const guarded = slice(['web', 'gone']);
  t.true(guarded.isGuarded);
  const locals = [
    { address: '10.0.1.10', serviceId: 'db' },
    { address: '10.0.1.12', serviceId: 'other' },
  ];
  const found = policyElements(guarded, IPV4, locals);
  const [[address, mark] = []] = found.guarded;
  t.is(found.guarded.size, 1);
  t.is(address, '10.0.1.10');
  t.deepEqual(
    [...found.allowed.keys()].sort(),
    ['10.0.1.10', '10.0.1.11', '10.0.1.20', '10.0.1.21'].map((one) => `${mark} . ${one}`),
  );
  t.is(found.peers.size, 6);
  t.is(
    policyElements(guarded, IPV6, [{ address: '', address6: 'fd01::10', serviceId: 'db' }]).allowed
      .size,
    2,
  );
  t.is(policyElements(guarded, IPV4, locals.slice(1)).allowed.size, 0, 'none of its tasks is here');
});
