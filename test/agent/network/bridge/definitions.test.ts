import test from 'ava';
import {
  DEFAULT_POOLS,
  freeAddress,
  freeSubnet,
  macOf,
} from '../../../../agent/network/bridge/addresses.ts';
import { defineNetwork, predefinedNetworks } from '../../../../agent/network/bridge/definitions.ts';
import type { AddressPool, HostNetworkSpec } from '../../../../agent/network/bridge/types.ts';
import {
  cidrContains,
  cidrsOverlap,
  parseCidr,
  parseIp,
} from '../../../../shared/model/network/cidr.ts';
import fc from '../../../support/properties.ts';

const pool = (subnet: string, more: Partial<AddressPool> = {}): AddressPool => ({
  subnet,
  gateway: '',
  range: '',
  auxAddresses: {},
  ...more,
});
const define = (spec: Partial<HostNetworkSpec>, used: string[] = []) =>
  defineNetwork(
    {
      name: 'net',
      driver: 'bridge',
      labels: {},
      options: {},
      internal: false,
      ipv6: false,
      pools: [],
      ...spec,
    },
    {
      id: 'abcdef0123'.padEnd(64, '0'),
      nowMs: 1,
      networks: predefinedNetworks('172.17.0.1/16'),
      pools: DEFAULT_POOLS,
      used,
      reserved: ['10.0.1.0/24'],
    },
  );

test('a network without a subnet gets one that is unused on the host', (t) => {
  t.deepEqual(define({}, ['172.18.4.0/24']).pools, [
    pool('172.19.0.0/16', { gateway: '172.19.0.1' }),
  ]);
  t.like(define({}, ['172.16.0.0/12']).pools[0], { subnet: '192.168.0.0/20' });
  t.throws(() => define({}, ['0.0.0.0/1', '128.0.0.0/1']), { message: /fully subnetted/ });
});

test('enabling IPv6 adds a subnet that is unique to the network', (t) => {
  const subnets = (spec: Partial<HostNetworkSpec>) =>
    define(spec).pools.map(({ subnet }) => subnet);
  t.deepEqual(subnets({ ipv6: true }), ['172.18.0.0/16', 'fdab:cdef:123::/64']);
  t.deepEqual(subnets({ ipv6: true, pools: [pool('fd00::/64')] }), ['fd00::/64', '172.18.0.0/16']);
});

const REFUSED: readonly (readonly [AddressPool, string])[] = [
  [pool('10.0.0'), 'invalid subnet 10.0.0: invalid CIDR block notation'],
  [pool('10.0.0.1/24'), 'invalid subnet 10.0.0.1/24: it should be 10.0.0.0/24'],
  [
    pool('10.0.0.0/24', { gateway: '10.0.1.1' }),
    "invalid gateway 10.0.1.1: parent subnet 10.0.0.0/24 doesn't contain this address",
  ],
  [
    pool('10.0.0.0/24', { gateway: 'fd00::1' }),
    'invalid gateway fd00::1: parent subnet is an IPv4 block',
  ],
  [
    pool('10.0.0.0/24', { range: '10.0.0.0/16' }),
    'invalid ip-range 10.0.0.0/16: CIDR block is bigger than its parent subnet 10.0.0.0/24',
  ],
  [
    pool('10.0.0.0/24', { range: '10.0.1.0/25' }),
    "invalid ip-range 10.0.1.0/25: parent subnet 10.0.0.0/24 doesn't contain ip-range",
  ],
  [
    pool('10.0.0.0/24', { auxAddresses: { a: 'x' } }),
    'invalid auxiliary address x: invalid address',
  ],
];
for (const [asked, message] of REFUSED) {
  test(`an invalid network config is rejected: ${message}`, (t) => {
    t.throws(() => define({ pools: [asked] }), { message: `invalid network config:\n${message}` });
  });
}

test('a subnet that another network uses is rejected', (t) => {
  t.throws(() => define({ pools: [pool('172.17.8.0/24')] }), {
    message: 'invalid pool request: Pool overlaps with other one on this address space',
  });
  t.throws(() => define({ pools: [pool('10.0.0.0/16')] }), { message: /Pool overlaps/ });
});

test('freeSubnet() never returns a subnet that overlaps a used one', (t) => {
  const subnet = fc
    .record({ value: fc.nat(0xffff), prefix: fc.integer({ min: 12, max: 28 }) })
    .map(({ value, prefix }) => `172.${16 + (value >> 12)}.${value & 0xff}.0/${prefix}`);
  let found = 0;
  fc.assert(
    fc.property(fc.array(subnet, { maxLength: 40 }), (used) => {
      const free = parseCidr(freeSubnet(DEFAULT_POOLS, used) ?? '');
      if (free !== undefined) found += 1;
      return (
        free === undefined ||
        used.every((each) => {
          const cidr = parseCidr(each);
          return cidr === undefined || !cidrsOverlap(cidr, free);
        })
      );
    }),
  );
  t.true(found > 0);
});

test('freeAddress() returns each address of the range once, except reserved ones', (t) => {
  fc.assert(
    fc.property(fc.integer({ min: 26, max: 30 }), fc.boolean(), (prefix, half) => {
      const subnet = `10.0.0.64/${prefix}`;
      const range = half ? `10.0.0.64/${prefix + 1}` : '';
      const asked = pool(subnet, { gateway: '10.0.0.65', range, auxAddresses: { a: '10.0.0.66' } });
      const taken = new Set<string>();
      for (;;) {
        const address = freeAddress(asked, taken);
        if (address === undefined) break;
        const ip = parseIp(address);
        const inside = parseCidr(range || subnet);
        if (ip === undefined || inside === undefined || !cidrContains(inside, ip)) return false;
        taken.add(address);
      }
      const size = 2 ** (32 - prefix);
      // Either half has three reserved addresses. The whole subnet has four: network, gateway, auxiliary and broadcast
      // address.
      const expected = half ? Math.max(0, size / 2 - 3) : size - 4;
      return taken.size === expected && !taken.has('10.0.0.65') && !taken.has('10.0.0.66');
    }),
  );
  t.is(macOf('172.17.0.2'), '02:42:ac:11:00:02');
});
