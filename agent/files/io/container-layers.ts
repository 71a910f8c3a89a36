import { ShoalError } from '../../../shared/errors.ts';
import { ContainersService } from '../../../shared/gen/containerd/containers.ts';
import { SnapshotsService } from '../../../shared/gen/containerd/snapshots.ts';
import type { ContainerdClient } from '../../containerd/io/containerd.ts';
import { layerFolders } from '../../containerd/io/snapshot-files.ts';
import type { OciSpec } from '../../runtime/oci.ts';

/** What containerd knows of a container's files. */
export class ContainerLayers {
  readonly #client: ContainerdClient;
  readonly #snapshotter: string;

  constructor(client: ContainerdClient, snapshotter = 'overlayfs') {
    this.#client = client;
    this.#snapshotter = snapshotter;
  }

  /** Folders of its layers: its own first, then the image's from the top down. */
  async folders(id: string): Promise<readonly string[]> {
    const request = { snapshotter: this.#snapshotter, key: id };
    return layerFolders((await this.#client.call(SnapshotsService.mounts, request)).mounts);
  }

  /** Whom its first process runs as. */
  async user(id: string): Promise<{ uid: number; gid: number }> {
    const { container } = await this.#client.call(ContainersService.get, { id });
    if (container?.spec === undefined) {
      throw new ShoalError('not-found', `No such container: ${id}`);
    }
    const { uid, gid } = (JSON.parse(container.spec.value.toString()) as OciSpec).process.user;
    return { uid, gid };
  }
}
