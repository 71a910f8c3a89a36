import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  rmdirSync,
} from 'node:fs';
import { dirname, join, relative } from 'node:path';
import type { Mount } from '../../../../../shared/gen/containerd/types.ts';
import { canHang, hangableMountOf, hangableMounts } from '../../../../../shared/io/file-systems.ts';
import { hasMountAt } from '../../../../../shared/linux/mountinfo.ts';
import { detach, runMount } from '../../../../host/disk/io/mount-commands.ts';
import type { FileTool } from '../../../../host/file-tool/io/file-tool.ts';
import type { OciMount } from '../../spec/oci.ts';
import type { ContainerConfig, ContainerMount } from '../../types.ts';
import { clusterVolumesOf } from '../mounts.ts';

/** Calls `use` with the root directory of a running container. The path stays valid if the container exits. */
export async function withRunningRoot<T>(
  pid: number,
  use: (root: string) => Promise<T>,
): Promise<T> {
  const directory = openSync(`/proc/${pid}/root`, 'r');
  try {
    // Use the PID rather than /proc/self, so that child processes can use the path too.
    return await use(`/proc/${process.pid}/fd/${directory}`);
  } finally {
    closeSync(directory);
  }
}

/** Temporarily mounts the file systems of stopped containers, each in its own directory. */
export class StoppedRoots {
  readonly #directory: string;
  readonly #tool: FileTool;
  readonly #cleaned: Promise<unknown>;

  /** Takes exclusive ownership of `directory` and unmounts anything that a crash left in it. */
  constructor(directory: string, tool: FileTool) {
    this.#directory = directory;
    this.#tool = tool;
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    // A leftover that cannot be removed affects only the container that it belongs to.
    this.#cleaned = Promise.allSettled(
      readdirSync(directory).map((name) => unmount(join(directory, name))),
    );
  }

  /** Mounts `root` and then `binds` in order, calls `use` with the result, and unmounts everything. */
  async withMounted<T>(
    root: readonly Mount[],
    binds: readonly OciMount[],
    options: Readonly<{ id: string; readOnly: boolean }>,
    use: (root: string) => Promise<T>,
  ): Promise<T> {
    const directory = join(this.#directory, options.id);
    await this.#cleaned;
    await unmount(directory);
    mkdirSync(directory);
    try {
      for (const mount of root) await mountLayers(mount, directory);
      for (const { source, destination, options } of binds) {
        // Mount through the helper binary in `native/file-tool`, which resolves the mount destination safely.
        // Running containers that share a volume with this container can insert symlinks into that path.
        const mode = options.includes('ro') ? 'ro' : 'rw';
        await this.#tool.readAt(source, ['mount', directory, source, destination, mode]);
      }
      if (options.readOnly) await runMount(['-o', 'remount,bind,ro', directory]);
      return await use(directory);
    } finally {
      await unmount(directory);
    }
  }
}

async function unmount(directory: string): Promise<void> {
  // A lazy unmount also detaches all submounts. `--recursive` would resolve each by its path, which may now contain a
  // symlink.
  if (isMounted(directory)) await detach(directory);
  if (existsSync(directory)) rmdirSync(directory);
}

/** Mounts a snapshot at `directory`. Layer paths are made relative because the kernel limits mount options to 4 KiB. */
export async function mountLayers(
  { type, source, options }: Mount,
  directory: string,
): Promise<void> {
  if (type === 'bind') {
    await runMount(['--bind', source, directory]);
    return;
  }
  const upper = options.find((option) => option.startsWith('upperdir='))?.slice('upperdir='.length);
  const base = dirname(dirname(upper ?? source));
  const short = options.map((option) => {
    const [, name, paths] = /^(upperdir|workdir|lowerdir)=(.*)$/.exec(option) ?? [];
    if (name === undefined || paths === undefined) return option;
    return `${name}=${paths
      .split(':')
      .map((path) => relative(base, path))
      .join(':')}`;
  });
  await runMount(['-t', type, source, '-o', short.join(','), directory], { cwd: base });
}

/** Reports whether the file system of a mount can stop responding. `root` is its source or a parent of that. */
export function canFreeze(mount: ContainerMount, root: string): boolean {
  return (mount.type === 'volume' && mount.clusterVolume !== undefined) || canHang(root);
}

/** Returns the host paths of a container's bind mounts and volumes. */
export function hostSources({ mounts }: Pick<ContainerConfig, 'mounts'>): string[] {
  return mounts.flatMap((mount) =>
    mount.type === 'bind' || mount.type === 'volume' ? mount.source : [],
  );
}

/**
 * Returns a key for the file systems that the start of a container can hang on, or an empty string if there are none.
 * Only containers with the same key may wait for each other.
 */
export function hangableFileSystems(config: Pick<ContainerConfig, 'mounts'>): string {
  const sources = hostSources(config);
  const table = sources.length === 0 ? [] : hangableMounts();
  const points = sources.flatMap((source) => hangableMountOf(source, table)?.point ?? []);
  return [...new Set([...points, ...clusterVolumesOf(config).map(({ id }) => id)])]
    .sort()
    .join('\0');
}

export function isMounted(directory: string): boolean {
  return hasMountAt(readFileSync('/proc/self/mountinfo', 'utf8'), directory);
}
