/**
 * Abilities that some hosts lack: those of earlier versions, or without support in their kernel. Each node lists its own, and
 * gets no task that needs another one.
 */
export const NETWORK_FEATURES = [
  'ipv6',
  'encrypted',
  'allow-from',
  'bridge',
  'node-local',
] as const;
export type NetworkFeature = (typeof NETWORK_FEATURES)[number];

/** What to do about a host that lacks one. */
export const FEATURE_MISSING: Readonly<Record<NetworkFeature, string>> = {
  ipv6: 'no networks with IPv6: update Shoal there, or enable IPv6 in its kernel',
  encrypted:
    'no encrypted networks: install wireguard-tools there, and wireguard-go where its kernel has no WireGuard',
  'allow-from': 'no policies between services: update Shoal there',
  'node-local': 'no services on bridge, macvlan and ipvlan networks: update Shoal there',
  bridge: 'no network bridge beside others: update Shoal there',
};
