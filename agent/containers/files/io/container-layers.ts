import { ShoalError } from '../../../../shared/errors.ts';
import { ContainersService } from '../../../../shared/gen/containerd/containers.ts';
import { SnapshotsService } from '../../../../shared/gen/containerd/snapshots.ts';
import { runProgram } from '../../../../shared/io/run-program.ts';
import type { ContainerdClient } from '../../../host/containerd/io/containerd.ts';
import { layerDirectories } from '../../../host/containerd/io/snapshot-files.ts';
import type { OciSpec } from '../../runtime/spec/oci.ts';

const COPY_TIMEOUT_MS = 3_600_000;

/** Accesses a container's layers and user in containerd. */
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

  /** Copies a container's writable layer into that of another, with the whiteouts and attributes of the overlay file system. */
  async copyWritable(fromId: string, toId: string, signal: AbortSignal): Promise<void> {
    const [[from], [to]] = await Promise.all([this.directories(fromId), this.directories(toId)]);
    if (from === undefined || to === undefined)
      throw new ShoalError('internal', 'a container has no writable layer');
    const flags = ['-aT', '--preserve=xattr', '--reflink=auto', '--remove-destination'];
    const options = { signal, timeoutMs: COPY_TIMEOUT_MS };
    const { status, stderr } = await runProgram('cp', [...flags, from, to], options);
    if (status !== 0)
      throw new ShoalError(
        'failed-precondition',
        `cannot copy the files of container ${fromId}: ${stderr.trim()}`,
      );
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
