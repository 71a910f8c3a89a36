import test from 'ava';
import { VXLAN_OPTION } from '../../../../shared/model/network/network-options.ts';
import type { NetworkBody } from '../../../../shared/project/compose/stack.ts';
import { networkDifferences } from '../../../../shared/project/resolve/existing-networks.ts';
import { stackOf } from '../../../support/compose.ts';

function networkOf(settings: string, stack = 'shop'): NetworkBody {
  const file = `services: {a: {image: x}}\nnetworks: {default: {name: back, ${settings}}}`;
  return stackOf(file, stack).networks[0] as NetworkBody;
}

/** Returns a network as the managers show it, with a VXLAN ID, gateways and a subnet by which it has grown. */
function created(network: NetworkBody) {
  const pools = (network.IPAM?.Config ?? []).map((pool) => ({ Gateway: '10.5.0.1', ...pool }));
  return {
    ...network,
    Options: { [VXLAN_OPTION]: '4097', ...network.Options },
    IPAM: { Config: [...pools, { Subnet: '10.0.9.0/24', Gateway: '10.0.9.1' }] },
  };
}

const compare = (before: string, after: string, creator = 'shop') =>
  networkDifferences([networkOf(after)], [created(networkOf(before, creator))]);

const pool = (keys: string) => `ipam: {config: [{${keys}}]}`;
const SUBNET = pool('subnet: 10.5.0.0/24');
const allowing = (callers: string) => `labels: {shoal.allow-from: "${callers}"}`;
const MTU = 'com.docker.network.driver.mtu';

for (const [before, after, changed] of [
  ['', 'internal: true', 'internal'],
  ['internal: true', '', 'internal'],
  ['attachable: true', 'enable_ipv6: true', 'enable_ipv6, attachable'],
  ['', 'driver: macvlan', 'driver'],
  ['', 'driver: bridge'],
  ['', 'driver_opts: {encrypted: ""}', 'driver_opts.encrypted'],
  ['driver_opts: {encrypted: ""}', 'driver_opts: {encrypted: "false"}', 'driver_opts.encrypted'],
  ['driver_opts: {encrypted: ""}', 'driver_opts: {encrypted: "true"}'],
  ['', 'driver_opts: {encrypted: "false", com.docker.network.bridge.name: br0}'],
  ['', `driver_opts: {${MTU}: 1400}`, `driver_opts.${MTU}`],
  ['', `driver_opts: {${VXLAN_OPTION}: 5000}`, `driver_opts.${VXLAN_OPTION}`],
  ['', allowing('web'), 'labels.shoal.allow-from'],
  [allowing('web,api'), allowing('web'), 'labels.shoal.allow-from'],
  [allowing('web,api'), allowing('api, web')],
  ['', SUBNET, 'ipam'],
  [SUBNET, SUBNET],
  [SUBNET, ''],
  [SUBNET, pool('subnet: 10.5.0.0/24, gateway: 10.5.0.254'), 'ipam'],
  [SUBNET, pool('subnet: 10.5.0.0/24, ip_range: 10.5.0.128/25'), 'ipam'],
  [
    `enable_ipv6: true, ${pool('subnet: "fd00::/64"')}`,
    `enable_ipv6: true, ${pool('subnet: "FD00:0::/64"')}`,
  ],
  [
    'driver: macvlan, driver_opts: {parent: eth0}',
    'driver: macvlan, driver_opts: {parent: eth1}',
    'driver_opts.parent',
  ],
] satisfies [string, string, string?][]) {
  test(`a change of a network from {${before}} to {${after}} is ${changed ? 'refused' : 'accepted'}`, (t) => {
    const { refusals, notes } = compare(before, after);
    t.deepEqual(
      refusals.map((text) => /^cannot change (.*) of the existing network back: /.exec(text)?.[1]),
      changed ? [changed] : [],
    );
    t.deepEqual(notes, []);
  });
}

test('a label without an effect gets a note, and a new network gets nothing', (t) => {
  t.deepEqual(compare('', 'labels: {team: shop}'), {
    refusals: [],
    notes: ['network back keeps its labels, because a network cannot be changed'],
  });
  t.deepEqual(networkDifferences([networkOf('internal: true')], []), { refusals: [], notes: [] });
});

test('a network of another stack must have only the settings that the file sets', (t) => {
  t.deepEqual(compare('attachable: true', '', 'proxy'), { refusals: [], notes: [] });
  t.regex(compare('', 'internal: true', 'proxy').refusals.join(), /"external: true"/);
});

test('the remedy has an unused name, and mentions a subnet that the old network occupies', (t) => {
  const existing = [created(networkOf(SUBNET)), { ...created(networkOf('')), Name: 'back-2' }];
  const remedy = (settings: string) =>
    networkDifferences([networkOf(settings)], existing).refusals.join();
  t.regex(remedy('internal: true'), /"name: back-3" in the file/);
  t.regex(remedy(`internal: true, ${SUBNET}`), /"name: back-3" and another subnet/);
});
