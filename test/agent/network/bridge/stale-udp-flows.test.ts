import test from 'ava';
import { bridgeTable, staleUdpFlows } from '../../../../agent/network/bridge/table.ts';

const leadingTo = (...addresses: string[]) =>
  bridgeTable(
    [],
    addresses.map((address) => ({
      protocol: 'udp',
      bridge: 'shoal0',
      published: 514,
      target: 5514,
      hostAddress: address.includes(':') ? '::' : '0.0.0.0',
      address,
    })),
  );

test('staleUdpFlows() returns the UDP flows of both families when a port moves', (t) => {
  t.deepEqual(
    staleUdpFlows(leadingTo('172.17.0.2', 'fd00::2'), leadingTo('172.17.0.3', 'fd00::3')),
    [
      { key: 'udp . 514', backend: '172.17.0.2 . 5514' },
      { key: 'udp . 514', backend: 'fd00::2 . 5514', isIpv6: true },
    ],
  );
});

test('staleUdpFlows() returns the flows that the host answered before a port was published', (t) => {
  t.deepEqual(staleUdpFlows(leadingTo(), leadingTo('fd00::2')), [
    { key: 'udp . 514', backend: '', isIpv6: true },
  ]);
});
