import test from 'ava';
import {
  peerCommands,
  planTunnel,
  unmetPeers,
  wireguardConfig,
} from '../../../../agent/network/model/encryption.ts';
import { decodeView } from '../support/views.ts';

const SETTINGS = { nodeId: 'a', hostAddress: '192.0.2.1', dataPathPort: 4789, mtu: 1450 };
const [KEY_A, KEY_B, KEY_C] = [key('A'), key('B'), key('C')] as const;
const { hosts } = decodeView(
  {
    revision: 1,
    networks: [],
    services: [],
    hosts: [
      { id: 'a', address: '192.0.2.1', key: KEY_A },
      { id: 'c', address: '192.0.2.3', key: KEY_C },
      { id: 'b', address: '192.0.2.2', key: KEY_B },
      { id: 'old', address: '192.0.2.4' },
      { id: 'odd', address: '192.0.2.5', key: `${KEY_B}\n[Peer]` },
      { id: 'a-before', address: '192.0.2.1', key: KEY_B },
    ],
  },
  'a',
);

test('planTunnel() uses the keys of other hosts and omits hosts without a valid key', (t) => {
  t.deepEqual(planTunnel(SETTINGS, hosts), {
    address: '192.0.2.1',
    port: 4790,
    mtu: 1440,
    peers: new Map([
      ['192.0.2.3', KEY_C],
      ['192.0.2.2', KEY_B],
    ]),
    announcedKey: KEY_A,
  });
});

test('wireguardConfig() ignores peer order and enables keepalives only for new peers', (t) => {
  const plan = planTunnel(SETTINGS, hosts);
  const turned = { ...plan, peers: new Map([...plan.peers].reverse()) };
  const config = wireguardConfig('OWN', plan);
  t.is(config, wireguardConfig('OWN', turned));
  t.deepEqual(config.match(/^(PublicKey|AllowedIPs|Endpoint) = .*/gm), [
    `PublicKey = ${KEY_B}`,
    'Endpoint = 192.0.2.2:4790',
    'AllowedIPs = 192.0.2.2/32',
    `PublicKey = ${KEY_C}`,
    'Endpoint = 192.0.2.3:4790',
    'AllowedIPs = 192.0.2.3/32',
  ]);
  const first = wireguardConfig('OWN', plan, new Set([KEY_C]));
  t.deepEqual(first.match(/^PersistentKeepalive = .*/gm), [
    'PersistentKeepalive = 0',
    'PersistentKeepalive = 25',
  ]);
});

test("unmetPeers() returns new peers, or all peers when the host's own key has changed", (t) => {
  const before = { own: 'A', peers: new Set(['B']) };
  t.deepEqual([...unmetPeers(before, { own: 'A', peers: new Set(['B', 'C']) })], ['C']);
  t.deepEqual([...unmetPeers(before, { own: 'D', peers: new Set(['B', 'C']) })], ['B', 'C']);
  t.deepEqual([...unmetPeers(undefined, before)], ['B']);
});

test('peerCommands() changes only the peers that differ', (t) => {
  const plan = planTunnel(SETTINGS, hosts);
  const to = (...peers: [string, string][]) =>
    peerCommands(plan, { ...plan, peers: new Map(peers) })?.map((args) => args.join(' '));
  const [b, c]: [[string, string], [string, string]] = [
    ['192.0.2.2', KEY_B],
    ['192.0.2.3', KEY_C],
  ];
  t.deepEqual(to(b, c), []);
  t.deepEqual(to(b), [`peer ${KEY_C} remove`]);
  t.deepEqual(to(b, ['192.0.2.3', KEY_A]), [
    `peer ${KEY_C} remove peer ${KEY_A} endpoint 192.0.2.3:4790 allowed-ips 192.0.2.3/32 persistent-keepalive 25`,
    `peer ${KEY_A} persistent-keepalive 0`,
  ]);
  t.is(to(b, c, ['192.0.2.9', KEY_C]), undefined, 'two addresses share a key');
  t.is(peerCommands(plan, { ...plan, port: 5000 }), undefined);
});

function key(letter: string): string {
  return `${letter.repeat(42)}A=`;
}
