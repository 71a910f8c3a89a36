import test from 'ava';
import { networkFindings } from '../../../../agent/api/doctor/network-findings.ts';
import { tcpPaths } from '../../../../agent/api/doctor/tcp-paths.ts';
import type { NetworkCheck } from '../../../../agent/api/doctor/types.ts';
import fc from '../../../support/properties.ts';

const PATH = { peer: '10.0.4.4', roundTripMs: 0.3, mtu: 1500, sent: 1_000, lost: 2 };
const HEALTHY: NetworkCheck = {
  forwarding: [
    { family: 'ip', state: 'restricted' },
    { family: 'ip6', state: 'router' },
  ],
  dnsServers: [{ address: '10.0.0.2' }],
  hosts: [{ hostname: 'h1', routes: ['10.0.1.0/24'], dnsServers: ['10.0.0.2'] }],
  networks: [{ name: 'app', subnets: ['10.0.9.0/24'] }],
  overlayMtu: 1450,
  paths: [PATH],
};

const faults = (check: Partial<NetworkCheck>) =>
  networkFindings({ ...HEALTHY, ...check })
    .filter(({ level }) => level !== 'ok')
    .map(({ level, text, remedy }) => `${level}: ${text} -> ${remedy}`);

test('a healthy network has no faults', (t) => {
  t.deepEqual(faults({}), []);
});

for (const [check, expected] of [
  [{ forwarding: [{ family: 'ip6', state: 'open' }] }, /^warning: .*IPv6.*ip6tables -P FORWARD/],
  [{ forwarding: [{ family: 'ip', state: 'disabled' }] }, /^problem: .*disabled.*sysctl/],
  [{ dnsServers: [{ address: '10.0.0.9', error: 'ETIMEOUT' }] }, /^warning: DNS server 10.0.0.9/],
  [{ networks: [{ name: 'a', subnets: ['10.0.1.128/25'] }] }, /route 10.0.1.0\/24 of node h1/],
  [{ networks: [{ name: 'a', subnets: ['10.0.0.0/24'] }] }, /DNS server 10.0.0.2 of node h1/],
  [
    { outwardOnly: { hostname: 'h5', address: '10.0.5.5', problem: 'refused' } },
    /^problem: node h5 .* outward/,
  ],
  [
    { ranges: { mesh: '10.9.0.0/18' }, collisions: ['it overlaps'] },
    /^warning: it overlaps -> .*task-address-pool/,
  ],
  [{ paths: [{ ...PATH, mtu: 1280 }] }, /^warning: .*MTU 1280.* 1500 bytes/],
  [{ paths: [{ ...PATH, roundTripMs: 80.4, lost: 12 }] }, /80 ms and has lost 1.2 %/],
] satisfies [Partial<NetworkCheck>, RegExp][]) {
  test(`the doctor reports ${expected.source}`, (t) => {
    const found = faults(check);
    t.is(found.length, 1);
    t.regex(found.join(), expected);
  });
}

const LISTING = `0      0      [::ffff:10.0.1.1]:2377  [::ffff:10.0.4.4]:48734 timer:(keepalive,9sec,0)
\t ts sack bbr rto:284 rtt:81.2/0.3 mss:1228 pmtu:1500 rcvmss:536 advmss:1448 data_segs_out:300 retrans:0/5 dsack_dups:1 minrtt:80.1
0      0      10.0.1.1:40000  10.0.4.4:7946
\t ts sack bbr rto:284 rtt:81.2/0.3 mss:1448 pmtu:1500 advmss:1448 data_segs_out:100 minrtt:80.6
0      0      10.0.1.1:22  10.0.1.200:50000
\t ts sack bbr rto:204 rtt:0.2/0.1 mss:1448 pmtu:1500 advmss:1448 data_segs_out:10 minrtt:0.1
`;

test('the connections to a node are summarized, and a clamped segment size counts as MTU', (t) => {
  t.deepEqual(tcpPaths(LISTING, ['10.0.4.4', '10.0.2.2']), [
    { peer: '10.0.4.4', roundTripMs: 80.1, mtu: 1280, sent: 400, lost: 4 },
  ]);
});

test('a corrupt listing yields only paths to the given peers', (t) => {
  const position = fc.nat(LISTING.length);
  const property = fc.property(position, fc.string(), position, (end, text, start) =>
    tcpPaths(LISTING.slice(0, end) + text + LISTING.slice(start), ['10.0.4.4']).every(
      ({ peer, sent }) => peer === '10.0.4.4' && sent > 0,
    ),
  );
  t.notThrows(() => fc.assert(property, { seed: 1 }));
});
