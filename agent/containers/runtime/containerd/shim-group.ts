import { hangableFileSystems } from '../mounts/io/container-root.ts';
import { clusterVolumesOf } from '../mounts/mounts.ts';
import type { ContainerConfig } from '../types.ts';

/**
 * Maximum number of containers per shim. They all die with the shim, so only containers of the same owner share one.
 */
const CONTAINERS_PER_SHIM = 16;
/**
 * Bounds for the number of shims over which an owner's new containers are spread, because a shim creates only one
 * container at a time. Within these bounds, there is one shim per core.
 */
const PARALLEL_SHIMS = { min: 2, max: 4 };
/**
 * Number of cores from which each of an owner's first containers gets its own shim. Starting a shim takes more CPU time
 * than creating a container, so on a smaller host it is faster to queue several containers at one shim.
 */
const AMPLE_CORES = 8;
/**
 * Maximum number of container owners, such as services, whose shim groups are tracked. The owner that has gone longest
 * without a new container is evicted.
 */
const MAX_OWNERS = 1024;

type Group = { readonly name: string; size: number };
/** The number of containers that an owner has created, and the groups that currently receive its new containers. */
type Owner = { created: number; readonly groups: Group[] };

/**
 * Returns a function that assigns containers to shim groups. A dedicated shim costs 2.4 MiB. A shim shared by 16
 * containers costs 0.3 MiB per container. `nonce` keeps group names unique across daemon restarts.
 */
export function shimGroups(
  ownerOf: (config: ContainerConfig) => string | undefined,
  nonce: string,
  cores: number,
): (config: ContainerConfig) => string | undefined {
  const maxParallel = Math.min(PARALLEL_SHIMS.max, Math.max(PARALLEL_SHIMS.min, cores));
  const queueLength = Math.ceil(AMPLE_CORES / cores);
  const owners = new Map<string, Owner>();
  let groupCount = 0;
  return (config) => {
    const name = ownerOf(config);
    // A shim serves none of its containers while it creates one, and a hung file system blocks that.
    if (name === undefined || clusterVolumesOf(config).length > 0) return undefined;
    const key = `${name}\0${hangableFileSystems(config)}`;
    const owner = owners.get(key) ?? { created: 0, groups: [] };
    owners.delete(key);
    owners.set(key, owner);
    const [oldest = ''] = owners.keys();
    if (owners.size > MAX_OWNERS) owners.delete(oldest);

    const parallel = Math.min(maxParallel, 1 + Math.floor(owner.created / queueLength));
    const index = owner.groups.length < parallel ? parallel - 1 : owner.created % parallel;
    let group = owner.groups[index];
    if (group === undefined || group.size === CONTAINERS_PER_SHIM) {
      groupCount += 1;
      group = { name: `${name}-${nonce}-${groupCount}`, size: 0 };
      owner.groups[index] = group;
    }
    owner.created += 1;
    group.size += 1;
    return group.name;
  };
}
