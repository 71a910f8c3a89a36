import { existsSync, mkdirSync, rmdirSync } from 'node:fs';
import { join } from 'node:path';
import { detach, runMount } from '../../../../host/disk/io/mount-commands.ts';
import type { ContainerConfig } from '../../types.ts';
import { isMounted } from './container-root.ts';

const HOST_SHM = '/dev/shm';
const DEFAULT_BYTES = 64 * 1024 * 1024;

/** Manages shared /dev/shm mounts. Each container with a shareable IPC namespace gets a tmpfs on the host. */
export class SharedMemory {
  readonly #directory: string;

  /** Takes exclusive ownership of `directory`. */
  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Returns the host directory to mount as /dev/shm, or undefined if the container has a private one. */
  source({ id, namespaces: { ipc } = {} }: Pick<ContainerConfig, 'id' | 'namespaces'>) {
    if (ipc === 'host') return HOST_SHM;
    const owner = ipc === 'shareable' ? id : /^container:(.+)$/.exec(ipc ?? '')?.[1];
    if (owner === undefined) return undefined;
    const mountPoint = join(this.#directory, owner);
    // If the other container has no tmpfs, it uses the host's IPC namespace.
    return owner === id || existsSync(mountPoint) ? mountPoint : HOST_SHM;
  }

  /** Mounts a new tmpfs and discards the contents of the previous run. Call this before each start. */
  async mount(
    { id, shmBytes }: Pick<ContainerConfig, 'id' | 'shmBytes'>,
    defaultBytes = DEFAULT_BYTES,
  ): Promise<void> {
    await this.remove(id);
    const mountPoint = join(this.#directory, id);
    mkdirSync(mountPoint, { recursive: true, mode: 0o700 });
    const options = `noexec,nosuid,nodev,mode=1777,size=${shmBytes ?? defaultBytes}`;
    await runMount(['-t', 'tmpfs', 'shm', mountPoint, '-o', options]);
  }

  /** Unmounts a container's tmpfs from the host. Containers that share it keep their mounts. */
  async remove(id: string): Promise<void> {
    const mountPoint = join(this.#directory, id);
    if (!existsSync(mountPoint)) return;
    if (isMounted(mountPoint)) {
      await detach(mountPoint);
    }
    rmdirSync(mountPoint);
  }
}
