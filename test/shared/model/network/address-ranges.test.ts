import test from 'ava';
import {
  chooseClusterRanges,
  chooseNodeRanges,
  RANGE_NAMES,
  withDefaultRanges,
} from '../../../../shared/model/network/address-ranges.ts';
import { subnetsOverlap } from '../../../../shared/model/network/cidr.ts';

const host = (routes: string[] = [], dnsServers: string[] = []) => ({ routes, dnsServers });

test('the defaults are those of existing clusters', (t) => {
  const cloud = host(['10.0.0.0/16', '169.254.169.254/32', '172.31.1.1/32'], ['169.254.169.253']);
  t.deepEqual([chooseClusterRanges({}, [], cloud), chooseNodeRanges({}, cloud)], [{}, {}]);
  t.deepEqual(withDefaultRanges({}), {
    overlays: '10.0.0.0/8',
    bridges: '',
    tasks: '172.26.0.0/16',
    internal: '169.254.64.0/18',
    mesh: '169.254.192.0/18',
    replication: '169.254.128.0/19',
    ipv6: 'fd53:686f:6100::/40',
  });
});

test('every default that collides with the first node is replaced', (t) => {
  const routes = ['10.0.0.0/8', '172.16.0.0/12', '169.254.100.0/30', '169.254.130.0/30'];
  const crowded = host([...routes, 'fd53:686f:6100:1::/64'], ['169.254.200.53']);
  const ranges = chooseNodeRanges(chooseClusterRanges({}, [], crowded), crowded);
  t.deepEqual(Object.keys(ranges).sort(), RANGE_NAMES.filter((name) => name !== 'bridges').sort());
  const all = [...Object.values(ranges), ...crowded.routes, '169.254.200.53/32'];
  for (const range of Object.values(ranges))
    t.deepEqual(
      all.filter((other) => subnetsOverlap(range, other)),
      [range],
    );
  t.false('overlays' in chooseClusterRanges({}, ['10.9.0.0/16'], crowded));
});

test('a default makes way for a range that the user has set', (t) => {
  t.deepEqual(chooseClusterRanges({ mesh: '169.254.64.0/18' }, [], host()), {
    mesh: '169.254.64.0/18',
    internal: '198.19.0.0/18',
  });
});

test("a node replaces only its own range, and keeps the cluster's", (t) => {
  const cluster = { tasks: '10.201.0.0/16', mesh: '10.202.0.0/18' };
  t.deepEqual(chooseNodeRanges(cluster, host(['10.0.0.0/8', '10.202.0.0/24'])), cluster);
  t.deepEqual(chooseNodeRanges(cluster, host(['10.201.5.0/24'], ['172.26.0.2'])), {
    ...cluster,
    tasks: '172.27.0.0/16',
  });
});

for (const [given, message] of [
  [{ task: '10.9.0.0/16' }, /task=10.9.0.0\/16: the name must be one of overlays, /],
  [{ constructor: '10.9.0.0/16' }, /the name must be one of/],
  [{ tasks: '10.9.0.0' }, /expected an IPv4 subnet with a prefix length of \/8 to \/28$/],
  [{ mesh: '10.9.0.0/16' }, /prefix length of \/18$/],
  [{ ipv6: '10.9.0.0/16' }, /expected an IPv6 subnet/],
  [{ tasks: '10.9.0.1/16' }, /it should be 10.9.0.0\/16$/],
  [{ tasks: '169.254.169.0/24' }, /overlaps the reserved 169.254.160.0\/19$/],
  [{ tasks: '10.9.0.0/16', mesh: '10.9.64.0/18' }, /overlaps the range tasks=10.9.0.0\/16$/],
  [{ tasks: '10.1.0.0/16' }, /overlaps the route 10.1.2.0\/24 of this host$/],
  [{ mesh: '10.2.0.0/18' }, /overlaps the DNS server 10.2.0.2 of this host$/],
  [{ overlays: '10.9.0.0/16' }, /cannot be combined with a default address pool$/],
] satisfies [object, RegExp][]) {
  test(`chooseClusterRanges() rejects ${JSON.stringify(given)}`, (t) => {
    const ranges = Object.fromEntries(Object.entries(given));
    const first = host(['10.1.2.0/24'], ['10.2.0.2']);
    t.throws(() => chooseClusterRanges(ranges, ['10.8.0.0/16'], first), {
      code: 'invalid-argument',
      message,
    });
  });
}
