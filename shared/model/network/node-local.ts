import type { NetworkSpec } from '../../gen/shoal/v1/objects.ts';

const LOCAL_DRIVERS = ['bridge', 'macvlan', 'ipvlan'] as const;
export type LocalDriver = (typeof LOCAL_DRIVERS)[number];

/**
 * Reports whether a swarm-scoped network is node-local. Only its name is cluster-wide, and each node has its own links
 * and addresses. The managers allocate nothing for it, so a task's attachment has no addresses.
 */
export function isNodeLocal(spec: NetworkSpec | undefined): boolean {
  return isLocalDriver(spec?.driver);
}

export function isLocalDriver(driver: string | undefined): driver is LocalDriver {
  return LOCAL_DRIVERS.some((each) => each === driver);
}

/** The prefix of the config-only networks in a node's list of plugins. The API does not show these entries. */
export const CONFIG_NETWORK_PREFIX = 'ConfigNetwork/';

/** Returns a host's entries for that list. The bare prefix distinguishes a node without such networks from one that does not report them. */
export function configNetworkEntries(
  networks: readonly Readonly<{ name: string; configOnly?: boolean }>[],
): string[] {
  const names = networks.flatMap(({ name, configOnly }) => (configOnly ? name : []));
  return ['', ...names.sort()].map((name) => CONFIG_NETWORK_PREFIX + name);
}
