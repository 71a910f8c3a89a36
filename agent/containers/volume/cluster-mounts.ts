import type { Container } from '../runtime/types.ts';

export type ClusterMount = Readonly<{ id: string; name: string; path: string }>;

export function clusterMountsOf({ config }: Container): ClusterMount[] {
  return config.mounts.flatMap((mount) => (mount.type === 'volume' && mount.clusterVolume) || []);
}

export function isAlive({ state }: Container): boolean {
  return state.status === 'running' || state.status === 'paused';
}

/** Returns the cluster volumes that live containers use, by id. Only these are certain to be mounted. */
export function mountedClusterVolumes(containers: readonly Container[]): Map<string, ClusterMount> {
  return new Map(
    containers
      .filter(isAlive)
      .flatMap(clusterMountsOf)
      .map((mount) => [mount.id, mount]),
  );
}
