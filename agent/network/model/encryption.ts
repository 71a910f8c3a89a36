import type { Host } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import { packetDestination } from './mesh.ts';
import { isIpv4 } from './names.ts';

// The VXLAN devices of encrypted networks are created in a namespace whose only link to other hosts is WireGuard. Their
// packets therefore cannot leave unencrypted, whatever the state of keys and peers.

/** WireGuard's overhead per packet over IPv4, which is 20 bytes for IP, 8 for UDP and 32 for WireGuard. */
export const WIREGUARD_OVERHEAD_BYTES = 60;
/** VXLAN's overhead per packet, which is the IPv4, UDP and VXLAN headers plus one Ethernet header. */
export const VXLAN_OVERHEAD_BYTES = 50;
export const KEEPALIVE_SECONDS = 25;

/** Matches a valid base64 key of 32 bytes. One invalid key would make `wg` reject the configuration for all peers. */
const KEY = /^[A-Za-z0-9+/]{42}[AEIMQUYcgkosw048]=$/;

export function isWireguardKey(text: string): boolean {
  return KEY.test(text);
}

export type KeyPair = Readonly<{ privateKey: string; publicKey: string }>;

/** The WireGuard public keys of this host and its peers. */
export type KnownKeys = Readonly<{ own: string; peers: ReadonlySet<string> }>;

/** The WireGuard configuration of a host, except for its private key. */
export type TunnelPlan = Readonly<{
  /** Underlay address of this host. */
  address: string;
  port: number;
  mtu: number;
  /** Public keys of the other hosts, by underlay address. */
  peers: ReadonlyMap<string, string>;
  /** The mesh addresses of the peers that are reached through the mesh, by underlay address. */
  detours?: ReadonlyMap<string, string>;
  /** The public key that the managers currently distribute for this host. */
  announcedKey: string;
}>;

export interface EncryptedTunnel {
  /**
   * Applies a WireGuard configuration, or throws. With `verify`, checks the kernel instead of trusting the cached
   * state.
   */
  apply(plan: TunnelPlan, verify: boolean): Promise<void>;
  /** Removes the WireGuard setup. Succeeds if there is none. */
  remove(): Promise<void>;
}

export function planTunnel(
  settings: Readonly<{ nodeId: string; hostAddress: string; dataPathPort: number; mtu: number }>,
  hosts: ReadonlyMap<string, Host>,
): TunnelPlan {
  const { nodeId, hostAddress, dataPathPort, mtu } = settings;
  const peers = new Map<string, string>();
  const detours = new Map<string, string>();
  const phase = hosts.get(nodeId)?.mesh?.phase;
  for (const host of hosts.values()) {
    const { dataPathAddress, wireguardKey = '' } = host;
    // Compare addresses rather than node IDs, because a former node on this host has the same address.
    if (
      dataPathAddress !== hostAddress &&
      isWireguardKey(wireguardKey) &&
      isIpv4(dataPathAddress)
    ) {
      peers.set(dataPathAddress, wireguardKey);
      const destination = packetDestination(phase, host) ?? dataPathAddress;
      if (destination !== dataPathAddress) detours.set(dataPathAddress, destination);
    }
  }
  return {
    address: hostAddress,
    port: dataPathPort + 1,
    mtu: mtu + VXLAN_OVERHEAD_BYTES - WIREGUARD_OVERHEAD_BYTES,
    peers,
    ...(detours.size > 0 && { detours }),
    announcedKey: hosts.get(nodeId)?.wireguardKey ?? '',
  };
}

/**
 * Returns the keys of the peers to start a WireGuard handshake with immediately. After either of two hosts changes its
 * key, the host that applies the new key last must start the handshake. The other host's earlier attempt was rejected,
 * and WireGuard retries it only after several seconds.
 */
export function unmetPeers(before: KnownKeys | undefined, { own, peers }: KnownKeys): Set<string> {
  if (before?.own !== own) return new Set(peers);
  return new Set([...peers].filter((key) => !before.peers.has(key)));
}

/** With more changed peers, `wg syncconf` replaces the whole configuration. This bounds the length of the command. */
const MAX_PEER_CHANGES = 100;

/**
 * Returns the arguments of the `wg set DEVICE` commands that change only the peers that differ. New peers briefly get a
 * keepalive, which starts a handshake immediately. Returns undefined if the whole configuration must be applied.
 */
export function peerCommands(before: TunnelPlan, now: TunnelPlan): string[][] | undefined {
  const removed = [...before.peers].filter(([address, key]) => now.peers.get(address) !== key);
  const added = [...now.peers].filter(([address, key]) => before.peers.get(address) !== key);
  const hasMoved = ([address, key]: [string, string]) =>
    before.peers.get(address) === key && endpointOf(before, address) !== endpointOf(now, address);
  if ([...now.peers].some(hasMoved)) return undefined;
  if (before.port !== now.port || removed.length + added.length > MAX_PEER_CHANGES)
    return undefined;
  if (removed.length + added.length === 0) return [];
  // Two nodes have the same key if a host has rejoined with another address. They are one WireGuard peer.
  if ([before, now].some(({ peers }) => new Set(peers.values()).size < peers.size))
    return undefined;
  const change = [
    ...removed.flatMap(([, key]) => ['peer', key, 'remove']),
    ...added.flatMap(([address, key]) => [
      ...['peer', key, 'endpoint', endpointOf(now, address)],
      ...['allowed-ips', `${address}/32`, 'persistent-keepalive', String(KEEPALIVE_SECONDS)],
    ]),
  ];
  const settle = added.flatMap(([, key]) => ['peer', key, 'persistent-keepalive', '0']);
  return added.length === 0 ? [change] : [change, settle];
}

/**
 * Returns the configuration for `wg syncconf`. The peers in `unmet` get a keepalive, which starts a handshake
 * immediately.
 */
export function wireguardConfig(
  privateKey: string,
  plan: Pick<TunnelPlan, 'port' | 'peers' | 'detours'>,
  unmet: ReadonlySet<string> = new Set(),
): string {
  const { port, peers } = plan;
  const sections = [...peers].sort(([a], [b]) => (a < b ? -1 : 1));
  return [
    '[Interface]',
    `PrivateKey = ${privateKey}`,
    `ListenPort = ${port}`,
    ...sections.flatMap(([address, publicKey]) => [
      '[Peer]',
      `PublicKey = ${publicKey}`,
      `Endpoint = ${endpointOf(plan, address)}`,
      `AllowedIPs = ${address}/32`,
      `PersistentKeepalive = ${unmet.has(publicKey) ? KEEPALIVE_SECONDS : 0}`,
    ]),
    '',
  ].join('\n');
}

function endpointOf(
  { port, detours }: Pick<TunnelPlan, 'port' | 'detours'>,
  address: string,
): string {
  return `${detours?.get(address) ?? address}:${port}`;
}
