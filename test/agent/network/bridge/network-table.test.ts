import test from 'ava';
import { NO_NETWORK_SETTINGS } from '../../../../agent/network/bridge/definitions.ts';
import type { HostState } from '../../../../agent/network/bridge/links.ts';
import { NetworkTable } from '../../../../agent/network/bridge/network-table.ts';
import type { HostNetwork } from '../../../../agent/network/bridge/types.ts';
import { withDefaultRanges } from '../../../../shared/model/network/address-ranges.ts';

const BRIDGE = 'b1'.repeat(32);
const EMPTY: HostState = {
  bridges: new Map(),
  links: [],
  vlans: new Map(),
  devices: new Set(),
  subnets: [],
  mtu: 1500,
  table: undefined,
};
const bridged = (address: string, more: Partial<HostState> = {}): HostState => ({
  ...EMPTY,
  bridges: new Map([
    [
      'shoal0',
      { networkId: BRIDGE, up: true, mtu: 1500, addresses: [address, 'fe80::1/64'], subnets: [] },
    ],
  ]),
  ...more,
});
const LINK = {
  name: 'veth1',
  containerId: 'c',
  networkId: BRIDGE.slice(0, 12),
  endpointId: 'e',
  interfaceName: 'eth0',
  macAddress: '',
  address: '',
  address6: '',
  bridge: 'shoal0',
  up: true,
};

async function gatewayWith(state: HostState, bridgeAddress = '') {
  const store = { load: async () => [], save: async () => undefined };
  const table = new NetworkTable(store, { ...NO_NETWORK_SETTINGS, bridgeAddress });
  await table.load(state);
  const [pool] = table.get('bridge').pools;
  return `${pool?.gateway} in ${pool?.subnet}`;
}

test('the default bridge gets the first subnet that the host does not use', async (t) => {
  t.is(await gatewayWith(EMPTY), '172.17.0.1 in 172.17.0.0/16');
  t.is(await gatewayWith({ ...EMPTY, subnets: ['172.17.3.0/24'] }), '172.18.0.1 in 172.18.0.0/16');
});

test('the default bridge keeps its address while in use, and otherwise follows the settings', async (t) => {
  const found = bridged('172.20.0.1/16');
  t.is(await gatewayWith(found), '172.20.0.1 in 172.20.0.0/16');
  t.is(await gatewayWith(found, '10.1.0.9/24'), '10.1.0.9 in 10.1.0.0/24');
  const used = { ...found, links: [LINK] };
  t.is(await gatewayWith(used, '10.1.0.9/24'), '172.20.0.1 in 172.20.0.0/16');
});

test("an unused default bridge moves into the cluster's range, and avoids the other ranges", async (t) => {
  const store = { load: async () => [], save: async () => undefined };
  const ranges = withDefaultRanges({ bridges: '10.9.0.0/16', tasks: '10.9.0.0/23' });
  const table = new NetworkTable(store, NO_NETWORK_SETTINGS, () => ranges);
  const subnetWith = async (state: HostState) => {
    await table.load(state);
    return table.get('bridge').pools[0]?.subnet;
  };
  t.is(await subnetWith(bridged('172.17.0.1/16')), '10.9.2.0/24');
  t.is(await subnetWith(bridged('10.9.7.1/24')), '10.9.7.0/24');
  t.is(await subnetWith(bridged('172.17.0.1/16', { links: [LINK] })), '172.17.0.0/16');
});

test('a network is visible only after it is saved to disk', async (t) => {
  const saved: HostNetwork[][] = [];
  let isFull = false;
  const store = {
    load: async () => saved.at(-1) ?? [],
    save: async (networks: readonly HostNetwork[]) => {
      if (isFull) throw new Error('no space left');
      saved.push([...networks]);
    },
  };
  const table = new NetworkTable(store, {
    ...NO_NETWORK_SETTINGS,
    defaultOptions: { a: '1', b: '1' },
  });
  await table.load(EMPTY);
  const spec = { driver: 'bridge', labels: {}, internal: false, ipv6: false, pools: [] } as const;
  const context = { nowMs: 1, state: EMPTY };
  const one = await table.add(
    { ...spec, name: 'one', options: { b: '2' } },
    { ...context, id: '1'.repeat(64) },
  );
  t.deepEqual(one.options, { a: '1', b: '2' });
  isFull = true;
  const two = table.add({ ...spec, name: 'two', options: {} }, { ...context, id: '2'.repeat(64) });
  await t.throwsAsync(two, { message: 'no space left' });
  t.deepEqual(
    table.all.map(({ name }) => name),
    ['bridge', 'host', 'none', 'one'],
  );
  const again = new NetworkTable(store, NO_NETWORK_SETTINGS);
  await again.load(EMPTY);
  t.deepEqual(again.get('one'), one);
});
