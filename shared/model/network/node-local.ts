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
