import test from 'ava';
import {
  type AddressUsage,
  addressCollisions,
} from '../../../../agent/network/host-routes/collisions.ts';
import { Network } from '../../../../shared/gen/shoal/v1/objects.ts';
import { DEFAULT_RANGES } from '../../../../shared/model/network/address-ranges.ts';

const found = (usage: Partial<AddressUsage>, routes: string[], dnsServers: string[] = []) =>
  addressCollisions(
    { ranges: DEFAULT_RANGES, links: new Map(), overlays: [], ...usage },
    { routes, dnsServers },
  );

test('a range collides only on a node that uses it', (t) => {
  t.deepEqual(found({}, ['169.254.200.0/30'], ['172.26.0.2']), [
    'the address range tasks=172.26.0.0/16 overlaps the DNS server 172.26.0.2',
  ]);
  t.deepEqual(found({ links: new Map([['wg-shoal-mesh', []]]) }, ['169.254.200.0/30']), [
    'the address range mesh=169.254.192.0/18 overlaps the route 169.254.200.0/30',
  ]);
  t.deepEqual(found({ ranges: undefined }, ['172.26.0.0/20']), []);
});

test('a bridge collides with a route, but not with a DNS server on its own address', (t) => {
  const usage = { ranges: undefined, links: new Map([['shoal0', ['172.17.0.1/16']]]) };
  t.deepEqual(found(usage, ['172.16.0.0/12'], ['172.17.0.1']), []);
  t.deepEqual(found(usage, ['172.17.8.0/24']), [
    'the bridge at 172.17.0.1/16 overlaps the route 172.17.8.0/24',
  ]);
});

test('only the overlay subnets that Shoal has chosen collide', (t) => {
  const ipam = (third: number) => [{ subnet: `10.0.${third}.0/24` }];
  const overlays = [
    { spec: { ingress: true }, ipam: ipam(0) },
    { spec: {}, ipam: ipam(1) },
    { spec: { ipam: ipam(2) }, ipam: ipam(2) },
  ].map((network) => Network.fromPartial(network));
  t.deepEqual(found({ overlays }, ['10.0.0.0/16']), [
    'the overlay subnet 10.0.1.0/24 overlaps the route 10.0.0.0/16',
  ]);
});

test('a range collides with the advertised address of a node behind NAT', (t) => {
  const usage = { ranges: DEFAULT_RANGES, links: new Map(), overlays: [] };
  t.deepEqual(
    addressCollisions(usage, { routes: [], dnsServers: [], advertised: ['172.26.4.1'] }),
    ['the address range tasks=172.26.0.0/16 overlaps the advertised address 172.26.4.1'],
  );
});
