/**
 * Network capabilities that a node can lack because of its Shoal version or its kernel. Each node reports the
 * capabilities that it has, and is not assigned tasks that need others.
 */
export const NETWORK_FEATURES = [
  'ipv6',
  'encrypted',
  'allow-from',
  'bridge',
  'node-local',
] as const;
export type NetworkFeature = (typeof NETWORK_FEATURES)[number];

/** The explanation and remedy for each missing capability. */
export const FEATURE_MISSING: Readonly<Record<NetworkFeature, string>> = {
  ipv6: 'no networks with IPv6: update Shoal there, or enable IPv6 in its kernel',
  encrypted:
    'no encrypted networks: install wireguard-tools there, and wireguard-go where its kernel has no WireGuard',
  'allow-from': 'no policies between services: update Shoal there',
  'node-local': 'no services on bridge, macvlan and ipvlan networks: update Shoal there',
  bridge: 'no network bridge beside others: update Shoal there',
};
