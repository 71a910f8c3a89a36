import { existsSync, mkdirSync, readdirSync, rmdirSync } from 'node:fs';
import { join } from 'node:path';
import { finishAll } from '../../../../../shared/async/finish-all.ts';
import { isShoalError } from '../../../../../shared/errors.ts';
import { SnapshotsService } from '../../../../../shared/gen/containerd/snapshots.ts';
import type { ContainerdClient } from '../../../../host/containerd/io/containerd.ts';
import { detach } from '../../../../host/disk/io/mount-commands.ts';
import type { ContainerConfig, ContainerMount } from '../../types.ts';
import { isMounted, mountLayers } from './container-root.ts';

/**
 * Manages mounts of type `image`. Each is a read-only snapshot view that stays mounted on the host until the container
 * is removed.
 */
export class ImageMounts {
  readonly #client: ContainerdClient;
  readonly #snapshotter: string;
  readonly #directory: string;

  /** Takes exclusive ownership of `directory`. */
  constructor(client: ContainerdClient, snapshotter: string, directory: string) {
    this.#client = client;
    this.#snapshotter = snapshotter;
    this.#directory = directory;
  }

  /**
   * Mounts the images and returns the container's mounts, with each image mount's `source` set to the image's root on
   * the host.
   */
  async mount({ id, mounts }: ContainerConfig): Promise<readonly ContainerMount[]> {
    return finishAll(
      mounts.map(async (mount, index) => {
        if (mount.type !== 'image') return mount;
        const mountPoint = join(this.#directory, id, String(index));
        if (!isMounted(mountPoint)) {
          mkdirSync(mountPoint, { recursive: true, mode: 0o700 });
          for (const layers of await this.#view(keyOf(id, index), mount.chainId)) {
            await mountLayers(layers, mountPoint);
          }
        }
        return { ...mount, source: mountPoint };
      }),
    );
  }

  async remove(id: string): Promise<void> {
    const directory = join(this.#directory, id);
    if (!existsSync(directory)) return;
    for (const index of readdirSync(directory)) {
      const mountPoint = join(directory, index);
      if (isMounted(mountPoint)) await detach(mountPoint);
      rmdirSync(mountPoint);
      const view = { snapshotter: this.#snapshotter, key: keyOf(id, Number(index)) };
      await this.#client.call(SnapshotsService.remove, view).catch((error: unknown) => {
        if (!isShoalError(error, 'not-found')) throw error;
      });
    }
    rmdirSync(directory);
  }

  async #view(key: string, parent: string) {
    const snapshotter = this.#snapshotter;
    // No container in containerd refers to this snapshot view of the image, so protect it from garbage collection.
    const labels = { 'containerd.io/gc.root': 'mounted into a container' };
    try {
      const view = { snapshotter, key, parent, labels };
      return (await this.#client.call(SnapshotsService.view, view)).mounts;
    } catch (error) {
      // The snapshot view still exists from a container start before the last reboot.
      if (!isShoalError(error, 'already-exists')) throw error;
      return (await this.#client.call(SnapshotsService.mounts, { snapshotter, key })).mounts;
    }
  }
}

function keyOf(id: string, index: number): string {
  return `shoal-image ${id} ${index}`;
}
