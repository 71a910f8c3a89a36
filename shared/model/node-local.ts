import type { NetworkSpec } from '../gen/shoal/v1/objects.ts';

const LOCAL_DRIVERS = ['bridge', 'macvlan', 'ipvlan'] as const;
export type LocalDriver = (typeof LOCAL_DRIVERS)[number];

/**
 * A node-local network (`--scope swarm`) has its name in the cluster, and its links and addresses on each host. The managers
 * allocate nothing on it: a task's attachment to it has no addresses.
 */
export function isNodeLocal(spec: NetworkSpec | undefined): boolean {
  return isLocalDriver(spec?.driver);
}

export function isLocalDriver(driver: string | undefined): driver is LocalDriver {
  return LOCAL_DRIVERS.some((each) => each === driver);
}
