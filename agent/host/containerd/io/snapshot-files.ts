import { dirname } from 'node:path';
import type { Mount } from '../../../../shared/gen/containerd/types.ts';
import { syncDirectory } from '../../../../shared/io/disk-sync.ts';
import { syncTree } from '../../disk/io/tree-sync.ts';

/** Returns the overlay directories of a snapshot, topmost first. */
export function layerDirectories(mounts: readonly Mount[]): string[] {
  return mounts.flatMap((mount) => {
    if (mount.type === 'bind') return [mount.source];
    const option = (name: string) =>
      mount.options.find((each) => each.startsWith(`${name}=`))?.slice(name.length + 1);
    const upper = option('upperdir');
    return [...(upper === undefined ? [] : [upper]), ...(option('lowerdir')?.split(':') ?? [])];
  });
}

/**
 * Makes the files of a layer survive a power loss. containerd syncs its record of a snapshot but neither the snapshot's directory
 * nor its files, so call this before the snapshot is committed.
 */
export async function syncLayer(directory: string | undefined): Promise<void> {
  if (directory === undefined) return;
  await Promise.all([syncTree(directory), syncParents(directory)]);
}

/** Makes the writable layer of a running container survive a power loss. The container's process syncs its own files. */
export async function syncLayerDirectory(directory: string | undefined): Promise<void> {
  if (directory === undefined) return;
  await Promise.all([syncDirectory(directory), syncParents(directory)]);
}

async function syncParents(directory: string): Promise<void> {
  const snapshot = dirname(directory);
  await Promise.all([syncDirectory(snapshot), syncDirectory(dirname(snapshot))]);
}
