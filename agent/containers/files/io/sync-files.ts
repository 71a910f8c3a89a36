import { syncFileSystem, syncUserPath } from '../../../host/disk/io/tree-sync.ts';
import type { ContainerMount } from '../../runtime/types.ts';

/**
 * Flushes files that were copied into a container so that they survive a power loss. It syncs every writable mount,
 * because an archive can reach any of them through symlinks.
 */
export async function syncContainerFiles(
  root: string,
  mounts: readonly ContainerMount[],
): Promise<void> {
  const syncMount = async (mount: ContainerMount) => {
    if ((mount.type !== 'bind' && mount.type !== 'volume') || mount.readOnly) return;
    await syncUserPath((mount.type === 'volume' && mount.clusterVolume?.path) || mount.source);
  };
  await Promise.all([syncFileSystem(root), ...mounts.map(syncMount)]);
}
