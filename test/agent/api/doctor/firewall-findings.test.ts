import test from 'ava';
import { problem } from '../../../../agent/api/doctor/finding.ts';
import {
  failedFlows,
  withFirewallFindings,
} from '../../../../agent/api/doctor/firewall-findings.ts';
import type { HostCheck, NetworkCheck } from '../../../../agent/api/doctor/types.ts';

type Cluster = NonNullable<HostCheck['cluster']>;

const PEER = { relay: undefined, handshakeAgeMs: undefined, mtu: undefined };

function flowsOf(cluster: Partial<Cluster>, network: Partial<NetworkCheck> = {}): string[] {
  const empty = { forwarding: [], dnsServers: [], hosts: [], networks: [], paths: [] };
  const check = {
    cluster: { isLocked: false, managers: [], overlay: [], nodes: undefined, ...cluster },
    network: { ...empty, overlayMtu: 0, ...network },
  };
  const flows = failedFlows(check, { dataPath: 5000, image: 7947 });
  return flows.map(({ outbound, inbound }) => outbound ?? inbound ?? '');
}

test('only the traffic of failed checks is traced', (t) => {
  const managers = [
    { address: '10.0.0.1:2377' },
    { address: '[fd00::2]:2400', error: 'timeout' },
    { address: 'name.example:2377', error: 'timeout' },
  ];
  const overlay = [
    { host: '10.0.0.1', isOpen: true },
    { host: '10.0.0.3', isOpen: false, isEncrypted: true },
  ];
  t.deepEqual(flowsOf({ managers, overlay }), [
    'ip6 daddr fd00::2 tcp dport 2400',
    'ip daddr 10.0.0.3 udp dport 5001',
  ]);
  const outwardOnly = { hostname: 'h1', address: '10.0.0.1', problem: 'closed' };
  t.deepEqual(flowsOf({}, { outwardOnly }), ['tcp dport 7947']);
});

test('a relayed path of the mesh is traced to its relay', (t) => {
  const mesh = [
    { ...PEER, hostname: 'h2', endpoint: '10.0.0.2', state: 'up' },
    { ...PEER, hostname: 'h3', endpoint: '10.0.0.3', state: 'down', relay: 'h2' },
    { ...PEER, hostname: 'h4', endpoint: '10.0.0.4', state: 'node-down' },
  ] as const;
  t.deepEqual(flowsOf({}, { mesh }), [
    'oifname "wg-shoal-mesh" meta l4proto tcp',
    'ip daddr 10.0.0.2 udp dport 4788',
  ]);
});

for (const [sent, received, expected, keepsRemedy] of [
  [[3, 0], [0, 0], /^a rule on this host blocks outbound UDP port 4788 to h2 -> .*output/, false],
  [[3, 3], [2, 0], /^a rule on this host blocks inbound UDP port 4788 from h2 -> .*input/, false],
  [[3, 3], [0, 0], /not a rule on this host -> .*your provider's firewall/, true],
  [[3, 3], [2, 2], /^$/, true],
  [[0, 0], [0, 0], /^$/, true],
] as const) {
  test(`the firewall finding for ${sent} sent and ${received} received packets`, (t) => {
    const flow = {
      name: 'UDP port 4788',
      peer: 'h2',
      sent: { before: sent[0], after: sent[1] },
      received: { before: received[0], after: received[1] },
    };
    const found = withFirewallFindings([problem('mesh', 'no answer', 'open the port')], [flow]);
    const ofFirewall = found.filter(({ check }) => check === 'firewall');
    t.regex(ofFirewall.map(({ text, remedy }) => `${text} -> ${remedy}`).join('\n'), expected);
    t.is(
      found.some(({ remedy }) => remedy === 'open the port'),
      keepsRemedy,
    );
  });
}
