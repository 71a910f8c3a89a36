import test from 'ava';
import { checkServer } from '../../../cli/provision/checks.ts';
import { parseFacts } from '../../../cli/provision/facts.ts';
import { nodePorts } from '../../../cli/provision/ports.ts';

const OUTPUT = `@@ time
100.000999999
@@ os
PRETTY_NAME="Debian GNU/Linux 12 (bookworm)"
ID=debian
@@ uid
0
@@ free
1024
@@ listeners
udp UNCONN 0      0            0.0.0.0:4789 0.0.0.0:*
tcp LISTEN 0      511             [::]:80      [::]:* users:(("nginx",pid=7,fd=6),("nginx",pid=8,fd=6))
@@ wireguard
/usr/bin/wg
@@ package
unpacked
@@ shoal
/usr/bin/shoal
@@ info
{"Swarm":{"LocalNodeState":"inactive"}}
200
@@ ssh
198.51.100.9 50000 10.0.3.1 22
@@ addresses
10.0.3.1/24
fd00::1/64
@@ source
192.0.2.1 via 10.0.3.254 dev eth0 src 10.0.3.1 uid 0
    cache`;

test('parseFacts() reads the output of the tools', (t) => {
  t.like(parseFacts(OUTPUT, 0, 0), {
    os: { ID: 'debian', PRETTY_NAME: 'Debian GNU/Linux 12 (bookworm)' },
    isRoot: true,
    freeBytes: 2 ** 20,
    listeners: [
      { protocol: 'udp', port: 4789, program: '' },
      { protocol: 'tcp', port: 80, program: 'nginx' },
    ],
    hasWireguardTools: true,
    shoal: 'partial',
    membership: { LocalNodeState: 'inactive' },
    ssh: { client: '198.51.100.9', server: '10.0.3.1', port: 22 },
    addresses: ['10.0.3.1', 'fd00::1'],
    routeSource: '10.0.3.1',
  });
});

test('parseFacts() does not count the duration of the script as a clock offset', (t) => {
  t.is(parseFacts(OUTPUT, 40_000, 160_000).clockOffsetMs, 0);
  t.is(parseFacts(OUTPUT, 40_000, 41_000).clockOffsetMs, 59_000);
  t.is(parseFacts(OUTPUT, 160_000, 161_000).clockOffsetMs, -60_000);
});

test('output that is cut at any position can be checked, and never passes', (t) => {
  const intent = {
    isManager: true,
    ports: nodePorts(true, true),
    managers: [],
    hostnames: [],
    isOwn: () => false,
  };
  for (let at = 0; at < OUTPUT.length; at += 1) {
    for (const output of [OUTPUT.slice(0, at), OUTPUT.slice(at)]) {
      const server = { facts: parseFacts(output, 0, 0), advertise: '10.0.3.1' };
      t.true(checkServer(server, [], intent).some(({ level }) => level === 'problem'));
    }
  }
});
