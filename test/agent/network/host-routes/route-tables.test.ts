import test from 'ava';
import { parseRoutes } from '../../../../agent/network/host-routes/route-tables.ts';
import { parseCidr } from '../../../../shared/model/network/cidr.ts';
import fc from '../../../support/properties.ts';

const ipv4 = (link: string, destination: string, mask: string, metric = 0) =>
  `${link}\t${destination}\t00000000\t0001\t0\t0\t${metric}\t${mask}\t0\t0\t0\n`;
const ZERO = '0'.repeat(32);
const ipv6 = (link: string, destination: string, prefix: string) =>
  `${destination.padEnd(32, '0')} ${prefix} ${ZERO} 00 ${ZERO} 00000100 00000001 00000000 00000001 ${link.padStart(8)}\n`;

const IPV4 = [
  'Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n',
  ipv4('eth0', '00000000', '00000000'),
  ipv4('tun0', '00000080', '00000080'),
  ipv4('eth0', '0001000A', '00FFFFFF'),
  ipv4('*', '0000000A', '0000FFFF'),
  ipv4('eth0', 'FEA9FEA9', 'FFFFFFFF'),
  ipv4('eth0', '0000FEA9', '0000FFFF'),
  ipv4('wg-shoal-mesh', '000013C6', '00C0FFFF'),
  ipv4('*', '000013C6', '00C0FFFF', 4096),
  ipv4('shoal0', '000011AC', '0000FFFF'),
  ipv4('sw-g1', '02001AAC', 'FFFFFFFF'),
].join('');
const IPV6 = [
  ipv6('eth0', 'fd00000500000001', '40'),
  ipv6('eth0', 'fd000005000000010000000000000001', '80'),
  ipv6('eth0', 'fe80', '40'),
  ipv6('eth0', 'ff00', '08'),
  ipv6('lo', '', '00'),
].join('');

test('only routes to the networks around the host are reported', (t) => {
  t.deepEqual(parseRoutes(IPV4, IPV6), [
    '10.0.1.0/24',
    '10.0.0.0/16',
    '169.254.169.254/32',
    'fd00:5:0:1::/64',
  ]);
});

test('truncated and damaged tables give only valid subnets', (t) => {
  const damaged = (table: string) =>
    fc
      .tuple(fc.nat(table.length), fc.string(), fc.nat(table.length))
      .map(([end, text, start]) => table.slice(0, end) + text + table.slice(start));
  const isValid = (a: string, b: string) => parseRoutes(a, b).every((route) => parseCidr(route));
  t.notThrows(() => fc.assert(fc.property(damaged(IPV4), damaged(IPV6), isValid), { seed: 1 }));
});
