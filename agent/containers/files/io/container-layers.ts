import { ShoalError } from '../../../../shared/errors.ts';
import { ContainersService } from '../../../../shared/gen/containerd/containers.ts';
import { SnapshotsService } from '../../../../shared/gen/containerd/snapshots.ts';
import type { ContainerdClient } from '../../../host/containerd/io/containerd.ts';
import { layerDirectories } from '../../../host/containerd/io/snapshot-files.ts';
import type { OciSpec } from '../../runtime/spec/oci.ts';

/** Looks up a container's layers and user in containerd. */
export class ContainerLayers {
  readonly #client: ContainerdClient;
  readonly #snapshotter: string;

  constructor(client: ContainerdClient, snapshotter = 'overlayfs') {
    this.#client = client;
    this.#snapshotter = snapshotter;
  }

  /** Returns the container's layer directories, topmost first, starting with its writable layer. */
  async directories(id: string): Promise<readonly string[]> {
    const request = { snapshotter: this.#snapshotter, key: id };
    return layerDirectories((await this.#client.call(SnapshotsService.mounts, request)).mounts);
  }

  /** Returns the user and group of the container's main process. */
  async user(id: string): Promise<{ uid: number; gid: number }> {
    const { container } = await this.#client.call(ContainersService.get, { id });
    if (container?.spec === undefined) {
      throw new ShoalError('not-found', `No such container: ${id}`);
    }
    const { uid, gid } = (JSON.parse(container.spec.value.toString()) as OciSpec).process.user;
    return { uid, gid };
  }
}
