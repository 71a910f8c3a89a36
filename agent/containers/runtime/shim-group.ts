import type { ContainerConfig } from './types.ts';

/**
 * Maximum number of containers per shim. They all die with the shim, so only containers of the same owner share one.
 */
const CONTAINERS_PER_SHIM = 16;
/**
 * Number of shims over which new containers are spread in parallel, because a shim creates only one container at a
 * time.
 */
const PARALLEL_GROUPS = 4;
const BLOCK = CONTAINERS_PER_SHIM * PARALLEL_GROUPS;
/**
 * Maximum number of container owners, such as services, whose shim groups are tracked. The owner that has gone longest
 * without a new container is evicted.
 */
const MAX_OWNERS = 1024;

/**
 * Returns a function that assigns containers to shim groups. A dedicated shim costs 2.4 MiB and about 8 ms of CPU at
 * start. A shim shared by 16 containers costs 0.3 MiB per container. `nonce` keeps group names unique across daemon
 * restarts.
 */
export function shimGroups(
  ownerOf: (config: ContainerConfig) => string | undefined,
  nonce: string,
): (config: ContainerConfig) => string | undefined {
  const created = new Map<string, number>();
  let forgotten = 0;
  return (config) => {
    const owner = ownerOf(config);
    if (owner === undefined) return undefined;
    // Number the containers of each owner, such as a service. If an owner was evicted from `created` and comes back,
    // its numbering restarts above all of its earlier shim groups, so that no group is filled twice.
    const number = created.get(owner) ?? forgotten;
    created.delete(owner);
    created.set(owner, number + 1);
    const [oldest] = created;
    if (created.size > MAX_OWNERS && oldest !== undefined) {
      created.delete(oldest[0]);
      forgotten = Math.max(forgotten, roundUpToBlock(oldest[1]));
    }
    const block = Math.floor(number / BLOCK);
    return `${owner}-${nonce}-${block * PARALLEL_GROUPS + (number % PARALLEL_GROUPS)}`;
  };
}

/** Rounds a container's sequence number up to the start of the next block of `PARALLEL_GROUPS` shim groups. */
function roundUpToBlock(number: number): number {
  return Math.ceil(number / BLOCK) * BLOCK;
}
