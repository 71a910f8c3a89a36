import { clusterVolumesOf } from '../runtime/mounts/mounts.ts';
import type { Container } from '../runtime/types.ts';

export type ClusterMount = Readonly<{ id: string; name: string; path: string }>;

export type VolumeSpace = Readonly<{ sizeBytes: number; usedBytes: number; freeBytes: number }>;

export function isAlive({ state }: Container): boolean {
  return state.status === 'running' || state.status === 'paused';
}

/** Returns the cluster volumes that live containers use, by id. Only these are certain to be mounted. */
export function mountedClusterVolumes(containers: readonly Container[]): Map<string, ClusterMount> {
  return new Map(
    containers
      .filter(isAlive)
      .flatMap(({ config }) => clusterVolumesOf(config))
      .map((mount) => [mount.id, mount]),
  );
}
